//go:build unix && !linux

package disk

import "syscall"

// FreeBytes returns the space that is available to an ordinary user.
func FreeBytes(fs *syscall.Statfs_t) int64 { return int64(fs.Bavail) * int64(fs.Bsize) }

// InMemory reports whether a file system is known to keep its files in memory.
func InMemory(*syscall.Statfs_t) bool { return false }
