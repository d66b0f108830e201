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
