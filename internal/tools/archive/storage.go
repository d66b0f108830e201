package archive

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"strings"
	"syscall"
)

// Storage keeps files under names with slashes. Any goroutine may use it.
type Storage interface {
	// Create begins a file, which appears or replaces an older one when it is committed.
	Create(ctx context.Context, name string) (Upload, error)
	// PutNew writes a file at once. If the name is taken, the error wraps fs.ErrExist. Some S3 servers
	// cannot check that, and replace the file.
	PutNew(ctx context.Context, name string, content []byte) error
	// Open returns an error that wraps fs.ErrNotExist if there is no such file.
	Open(ctx context.Context, name string) (io.ReadCloser, error)
	// List returns the sorted names of the files and folders in dir that pass the filter.
	List(ctx context.Context, dir string, filter Filter) ([]string, error)
	// Remove succeeds if there is no such file.
	Remove(ctx context.Context, name string) error
}

// Upload is a file that is being written. Either Commit or Abort ends it.
type Upload interface {
	io.Writer
	Commit() error
	Abort()
}

// SizedUpload is an Upload that must know, before the first write, if the file may be very large.
type SizedUpload interface{ Expect(maxBytes int64) }

// Remote opens the storage at "bucket/prefix". The program passes it in, so that this package and
// its users can be compiled without the AWS SDK.
type Remote func(location, endpoint string) (Storage, error)

// Filter selects names. Its empty fields select all.
type Filter struct {
	Prefix, After, Before string
	// Enough allows the storage to return only that many names, the lowest. A list of any other length is complete.
	Enough int
}

// Passes reports whether the filter selects a name.
func (f Filter) Passes(name string) bool {
	return strings.HasPrefix(name, f.Prefix) && name > f.After && (f.Before == "" || name < f.Before)
}

// WriteError is a failure of the storage while a file was written, as opposed to one of its source.
type WriteError struct{ Err error }

func (e WriteError) Error() string { return e.Err.Error() }
func (e WriteError) Unwrap() error { return e.Err }

// IsFull reports whether an error says that the storage has no room.
func IsFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// IsLost reports whether an error says that a file is missing or damaged. Trying again will not help.
func IsLost(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrDamaged) }

// ErrArchived says that a file is in a storage class from which it must be retrieved before it can be read.
var ErrArchived = errors.New("the file is in an archive storage class")

// isUnreadable reports whether an error concerns only one file, while the storage works.
func isUnreadable(err error) bool {
	return IsLost(err) || errors.Is(err, errTooNew) || errors.Is(err, fs.ErrPermission) || errors.Is(err, ErrArchived)
}
