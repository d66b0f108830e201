package netio

import (
	"syscall"
	"unsafe"
)

// roomFor is what any socket takes at once when no earlier data is waiting; its buffer is
// larger than that.
const roomFor = 16 << 10

// hasRoom reports whether a write of n bytes is certain not to wait for the client.
func (c *Conn) hasRoom(n int) bool {
	if n > roomFor {
		return false
	}
	unsent := int32(1)
	c.control(func(fd int) {
		syscall.RawSyscall(syscall.SYS_IOCTL, uintptr(fd), syscall.TIOCOUTQ, uintptr(unsafe.Pointer(&unsent)))
	})
	return unsent == 0
}
