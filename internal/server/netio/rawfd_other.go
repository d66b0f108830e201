//go:build !linux || race

package netio

import "syscall"

func readFD(fd int, p []byte) (int, error)  { return syscall.Read(fd, p) }
func writeFD(fd int, p []byte) (int, error) { return syscall.Write(fd, p) }
func closeFD(fd int) error                  { return syscall.Close(fd) }

func writeParts(fd int, parts [][]byte) (total int, err error) {
	for _, p := range parts {
		n, err := writeFD(fd, p)
		if err == syscall.EAGAIN || err == syscall.EINTR {
			return total, nil
		}
		if err != nil {
			return total, err
		}
		if total += n; n < len(p) {
			break
		}
	}
	return total, nil
}
