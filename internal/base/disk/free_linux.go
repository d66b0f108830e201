package disk

import "syscall"

// FreeBytes returns the space that is available to an ordinary user. Linux counts blocks in units of Frsize.
// Bsize is only the preferred size of a transfer, and can be far larger on a shared folder.
func FreeBytes(fs *syscall.Statfs_t) int64 { return int64(fs.Bavail) * int64(fs.Frsize) }
