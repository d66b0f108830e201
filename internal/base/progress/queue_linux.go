package progress

import "golang.org/x/sys/unix"

// QueuedInSocket is Queued for a file descriptor.
func QueuedInSocket(fd int) int {
	bytes, err := unix.IoctlGetInt(fd, unix.SIOCOUTQ)
	if err != nil {
		return 0
	}
	return bytes
}

// unreadInSocket returns how many bytes have arrived that nobody has read, or 0 if that is unknown.
func unreadInSocket(fd int) int {
	bytes, err := unix.IoctlGetInt(fd, unix.SIOCINQ)
	if err != nil {
		return 0
	}
	return bytes
}
