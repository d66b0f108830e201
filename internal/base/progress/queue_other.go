//go:build !linux && !darwin

package progress

// QueuedInSocket is Queued for a file descriptor. The number is unknown on this system.
func QueuedInSocket(int) int { return 0 }

func unreadInSocket(int) int { return 0 }
