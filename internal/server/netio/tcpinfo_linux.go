package netio

import (
	"time"

	"golang.org/x/sys/unix"
)

// sinceLastSend returns how long ago a TCP socket has sent data or, if it never has, was connected.
func sinceLastSend(fd int) (time.Duration, bool) {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0, false
	}
	return time.Duration(info.Last_data_sent) * time.Millisecond, true
}

// fionread is the ioctl that returns the number of unread bytes.
const fionread = unix.SIOCINQ
