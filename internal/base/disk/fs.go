// Package disk writes what must survive a crash. It has the interface to the file system
// (FS), files that are replaced as a whole (Replacement), and the lock that keeps two
// servers from using the same files (Lock).
//
// Other packages decide what is in the files: rdb for snapshots, cluster for nodes.conf,
// config for the configuration. Tests use disktest.FS, which loses what a crash would
// lose, and fails when told to.
//
// Read fs.go, replace.go, lock_unix.go, keep_unix.go (a locked file that can be replaced on a
// full disk), wait.go, scratch.go (a file that need not survive). An FS may be used by any goroutine, a
// File by one at a time, except that Sync may run beside its other methods.
package disk

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// FS holds the operations of a file system that are used here. Paths are those of the
// operating system. Errors contain operation and path, as *fs.PathError does, and work
// with errors.Is(err, fs.ErrNotExist).
type FS interface {
	// OpenFile opens a file. flag and, for a new file, perm are those of os.OpenFile.
	OpenFile(path string, flag int, perm fs.FileMode) (File, error)
	// Rename renames a file, replacing any file of the new name. The change is durable
	// only after SyncDir.
	Rename(from, to string) error
	// Exchange swaps the names of two files in one step, as durably as Rename. It returns
	// errors.ErrUnsupported where that is impossible.
	Exchange(a, b string) error
	Remove(path string) error
	// MkdirAll creates a directory and its missing parents. MakeDir also makes them
	// durable.
	MkdirAll(path string, perm fs.FileMode) error
	// ReadDir returns the names in a directory, sorted.
	ReadDir(path string) ([]string, error)
	// Stat returns the size of a file.
	Stat(path string) (size int64, err error)
	// SyncDir makes durable what was created, renamed and removed in a directory.
	SyncDir(path string) error
}

// File is an open file. Write returns an error if it writes only a part.
type File interface {
	io.ReadWriteCloser
	io.ReaderAt
	io.Seeker
	// Sync makes everything written so far durable.
	Sync() error
	// Truncate sets the length. The position of Write does not change.
	Truncate(size int64) error
	Name() string
}

// OS is the real file system.
type OS struct {
	// Unsynced is called each time that a directory's file system cannot sync
	// directories. Nothing better can be done there. May be nil.
	Unsynced func(dir string, err error)
	// MakeRoom is called when the disk is full. May be nil.
	MakeRoom MakeRoom
}

var _ FS = OS{}

func (o OS) OpenFile(path string, flag int, perm fs.FileMode) (File, error) {
	var f *os.File
	err := o.MakeRoom.Retry(func() (err error) {
		f, err = os.OpenFile(path, flag, perm)
		return err
	})
	if err != nil {
		return nil, err // not a File that holds a nil *os.File
	}
	return osFile{f, &o.MakeRoom}, nil
}

func (OS) Remove(path string) error {
	expectLong()
	return wait(func() error { return os.Remove(path) })
}

func (o OS) Rename(from, to string) error {
	return o.MakeRoom.Retry(func() error {
		return wait(func() error { return os.Rename(from, to) })
	})
}

func (o OS) MkdirAll(path string, perm fs.FileMode) error {
	return o.MakeRoom.Retry(func() error { return os.MkdirAll(path, perm) })
}

func (OS) ReadDir(path string) ([]string, error) {
	entries, err := os.ReadDir(path)
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name()
	}
	return names, err
}

func (OS) Stat(path string) (int64, error) {
	info, err := os.Stat(path)
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func (o OS) SyncDir(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	err = wait(d.Sync)
	// fsync(2) returns these for what cannot be synced: EINVAL for shared folders of
	// virtual machines and some network file systems, EBADF for a few others.
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, syscall.EBADF) || errors.Is(err, errors.ErrUnsupported) {
		if o.Unsynced != nil {
			o.Unsynced(path, err)
		}
		err = nil
	}
	if e := d.Close(); err == nil {
		err = e
	}
	return err
}

// MakeDir creates a directory and its missing parents, durably. A directory that exists
// is made durable too, since the process that created it may have died before doing so.
func MakeDir(fsys FS, path string) error {
	parent := dirOf(path)
	if _, err := fsys.ReadDir(path); err != nil {
		if _, err := fsys.ReadDir(parent); err != nil && parent != path {
			if err := MakeDir(fsys, parent); err != nil {
				return err
			}
		}
		if err := fsys.MkdirAll(path, 0o755); err != nil {
			return err
		}
	}
	return fsys.SyncDir(parent)
}

// Open opens a file for reading.
func Open(fsys FS, path string) (File, error) { return fsys.OpenFile(path, os.O_RDONLY, 0) }

// OpenAppend opens a file for reading and for writing at its end. It creates the file if
// it is missing.
func OpenAppend(fsys FS, path string) (File, error) {
	return fsys.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o644)
}

// ReadFile returns a file's content.
func ReadFile(fsys FS, path string) ([]byte, error) {
	f, err := Open(fsys, path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

// dirOf returns the directory of path, "." for a bare name.
func dirOf(path string) string { return filepath.Dir(path) }
