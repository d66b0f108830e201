//go:build !linux || race

package rawio

import "syscall"

func Read(fd int, p []byte) (int, error)  { return syscall.Read(fd, p) }
func Write(fd int, p []byte) (int, error) { return syscall.Write(fd, p) }
func Close(fd int) error                  { return syscall.Close(fd) }

func WriteParts(fd int, parts [][]byte) (total int, err error) {
	for _, p := range parts {
		n, err := Write(fd, p)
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
