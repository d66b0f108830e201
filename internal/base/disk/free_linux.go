package disk

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// FreeBytes returns the space that is available to an ordinary user. Linux counts blocks in units of Frsize.
// Bsize is only the preferred size of a transfer, and can be far larger on a shared folder.
func FreeBytes(fs *syscall.Statfs_t) int64 { return int64(fs.Bavail) * int64(fs.Frsize) }

// InMemory reports whether a file system is known to keep its files in memory.
func InMemory(fs *syscall.Statfs_t) bool {
	return uint32(fs.Type) == unix.TMPFS_MAGIC || uint32(fs.Type) == unix.RAMFS_MAGIC
}
