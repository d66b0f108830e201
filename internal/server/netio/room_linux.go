package netio

import (
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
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

// sinceLastSend returns how long ago a TCP socket has sent data or, if it never has, was connected.
func sinceLastSend(fd int) (time.Duration, bool) {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0, false
	}
	return time.Duration(info.Last_data_sent) * time.Millisecond, true
}
