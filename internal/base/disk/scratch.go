package disk

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"
)

// Scratch is a file without a name, which ends with the process. Nothing in it is durable. Any goroutine may use it.
type Scratch interface {
	// Read fills b, and waits for the disk if it must.
	Read(b []byte, at int64) error
	// ReadCached fills b if that needs no wait for the disk.
	ReadCached(b []byte, at int64) bool
	// Prefetch begins to read a range into the system's cache, and reports whether the system can do that.
	Prefetch(at, n int64) bool
	// Forget drops a range from that cache.
	Forget(at, n int64)
	// Write returns when the disk has taken b, so that no error can come later.
	Write(b []byte, at int64) error
	// Discard gives a range back to the file system.
	Discard(at, n int64) error
	Close() error
}

// OpenScratch makes a Scratch in a directory of the real file system.
func OpenScratch(dir string) (Scratch, error) {
	f, err := os.OpenFile(filepath.Join(dir, "temp-values-"+rand.Text()), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}

	s := &scratch{file: f, fd: int(f.Fd())}
	s.expectRandomReads()
	return s, nil
}

type scratch struct {
	file *os.File
	fd   int
	slow atomic.Bool // the last read was
}

// Read goes through wait only while reads are slow, because quick ones would make that expect a quick fsync.
func (s *scratch) Read(b []byte, at int64) error {
	read := func() error {
		began := time.Now()
		_, err := s.file.ReadAt(b, at)
		s.slow.Store(time.Since(began) >= worthSecond)
		return err
	}
	if !s.slow.Load() {
		return read()
	}
	expectLong()
	return wait(read)
}

func (s *scratch) Write(b []byte, at int64) error {
	expectLong()
	return wait(func() error {
		if _, err := s.file.WriteAt(b, at); err != nil {
			return err
		}
		return s.flush(at, int64(len(b)))
	})
}

func (s *scratch) Close() error { return s.file.Close() }
