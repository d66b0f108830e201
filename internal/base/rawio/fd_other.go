//go:build !linux || race

package rawio

import "syscall"

func Read(fd int, p []byte) (int, error)  { return syscall.Read(fd, p) }
func Write(fd int, p []byte) (int, error) { return syscall.Write(fd, p) }
func Close(fd int) error                  { return syscall.Close(fd) }

func Peek(fd int) (int, error) {
	n, _, err := syscall.Recvfrom(fd, make([]byte, 1), syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
	return n, err
}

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
