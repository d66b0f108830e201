package disk

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// MakeRoom is told of an error that says that a disk is full. It returns nil if the operation is worth repeating,
// and otherwise the error to report. Any goroutine may call it, under any lock. A nil MakeRoom makes none.
type MakeRoom func(full error) error

// IsFull reports whether err says that a file system or a quota is full.
func IsFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// IsElsewhere reports whether err is about a file that is known to be on another file system than the directory dir.
func IsElsewhere(err error, dir string) bool {
	var path string
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		path = e.Path
	} else if e, ok := errors.AsType[*os.LinkError](err); ok {
		path = e.New
	} else {
		return false
	}

	var theirs, ours syscall.Stat_t // of directories, because the file may be gone or was never made
	return syscall.Stat(filepath.Dir(path), &theirs) == nil && syscall.Stat(dir, &ours) == nil && theirs.Dev != ours.Dev
}

// Retry repeats op while it finds the disk full and room is made.
func (m MakeRoom) Retry(op func() error) error {
	for {
		err := op()
		if err == nil || m == nil || !IsFull(err) {
			return err
		}
		if err := m(err); err != nil {
			return err
		}
	}
}

// Write writes b to w. If the disk is full and room is made, it goes on with the rest.
func (m MakeRoom) Write(w io.Writer, b []byte) (n int, err error) {
	err = m.Retry(func() error {
		written, err := w.Write(b[n:])
		n += written
		return err
	})
	return n, err
}

// once makes room after an operation that must not be repeated, so that the next one succeeds. It returns its error.
func (m MakeRoom) once(err error) error {
	if m != nil && IsFull(err) {
		if explained := m(err); explained != nil {
			return explained
		}
	}
	return err
}
