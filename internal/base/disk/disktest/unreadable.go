package disktest

import (
	"io/fs"
	"sync/atomic"
	"syscall"

	"github.com/skeindb/skein/internal/base/disk"
)

// Unreadable is a file system on which one attempt to open, read or stat a file fails with EIO.
type Unreadable struct {
	disk.FS
	left atomic.Int64
}

// FailRead returns a view of f on which the nth such attempt fails (1 is the next).
func FailRead(f disk.FS, n int) *Unreadable {
	u := &Unreadable{FS: f}
	u.left.Store(int64(n))
	return u
}

// Repair prevents the failure from now on, and reports whether it has happened.
func (u *Unreadable) Repair() (failed bool) { return u.left.Swap(0) <= 0 }

func (u *Unreadable) step(op, path string) error {
	if u.left.Add(-1) == 0 {
		return &fs.PathError{Op: op, Path: path, Err: syscall.EIO}
	}
	return nil
}

func (u *Unreadable) Stat(path string) (int64, error) {
	if err := u.step("stat", path); err != nil {
		return 0, err
	}
	return u.FS.Stat(path)
}

func (u *Unreadable) OpenFile(path string, flag int, perm fs.FileMode) (disk.File, error) {
	if err := u.step("open", path); err != nil {
		return nil, err
	}
	f, err := u.FS.OpenFile(path, flag, perm)
	if err != nil {
		return nil, err
	}
	return unreadableFile{f, u}, nil
}

type unreadableFile struct {
	disk.File
	u *Unreadable
}

func (f unreadableFile) Read(p []byte) (int, error) {
	if err := f.u.step("read", f.Name()); err != nil {
		return 0, err
	}
	return f.File.Read(p)
}

func (f unreadableFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.u.step("read", f.Name()); err != nil {
		return 0, err
	}
	return f.File.ReadAt(p, off)
}
