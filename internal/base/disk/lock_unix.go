//go:build unix

package disk

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// ErrLocked means that another open file holds the lock, in this process or in another
// one.
var ErrLocked = errors.New("locked by another server")

// Lock is an advisory lock (flock) on a file of its own. The system releases it when the
// process ends, in whatever way.
//
// A lock belongs to the file, not to its name. So LockFile checks after locking that the
// name still refers to the locked file, and Replace locks the new file before it gets the
// name. At no moment could another server take the lock.
type Lock struct {
	path        string
	f           *os.File
	settled     bool // the present names are on disk (Replace)
	spareFailed bool // an fsync of the spare file has failed, and the file is still there
}

// LockFile locks the file at path, which it creates if it is missing. It does not wait:
// if another holds the lock, errors.Is(err, ErrLocked) is true.
func LockFile(path string) (*Lock, error) {
	for {
		f, err := lockOpen(path)
		if err != nil {
			return nil, err
		}
		same, err := sameFile(f, path)
		if err == nil && same {
			return &Lock{path: path, f: f}, nil
		}
		f.Close() // replaced or removed meanwhile: lock the file that has the name now
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, fmt.Errorf("disk: lock: %w", err)
		}
	}
}

// NoLock returns a Lock that locks nothing and serves only for Replace, on an FS other than OS.
func NoLock(path string) *Lock { return &Lock{path: path} }

// LockMark locks a file that is there only to be locked, and is made if it is missing.
// Where the system cannot lock it returns a nil Lock, as on some network file systems.
func LockMark(path string) (*Lock, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, fmt.Errorf("disk: lock: %w", err)
	}
	if err = flock(f); err == nil {
		return &Lock{path: path, f: f}, nil
	}
	f.Close()
	if err == ErrLocked {
		return nil, fmt.Errorf("disk: lock %s: %w", path, err)
	}
	return nil, nil
}

func lockOpen(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, fmt.Errorf("disk: lock: %w", err)
	}
	if err = flock(f); err != nil {
		f.Close()
		return nil, fmt.Errorf("disk: lock %s: %w", path, err)
	}
	return f, nil
}

// flock locks an open file without waiting.
func flock(f *os.File) error {
	for {
		switch err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err {
		case unix.EINTR:
		case unix.EWOULDBLOCK:
			return ErrLocked
		default:
			return err
		}
	}
}

func sameFile(f *os.File, path string) (bool, error) {
	held, err := f.Stat()
	if err != nil {
		return false, err
	}
	named, err := os.Stat(path)
	if err != nil {
		return false, err
	}
	return os.SameFile(held, named), nil
}

// Unlock releases the lock, if there is one. The file stays.
func (l *Lock) Unlock() error {
	if l == nil || l.f == nil {
		return nil
	}
	return l.f.Close()
}
