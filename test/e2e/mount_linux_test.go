package e2e

import "syscall"

// mountSmall mounts a file system of 2 MB in memory.
func mountSmall(dir string) error { return mountSized(dir, "2m") }

func mountSized(dir, size string) error { return syscall.Mount("tmpfs", dir, "tmpfs", 0, "size="+size) }
