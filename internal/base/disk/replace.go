package disk

import (
	"bufio"
	"fmt"
	"io"
	"os"
)

// Replacement is new content for a file, written to a temporary file beside it. The file
// at the path is the old one until Commit succeeds, and the new one from then on. A crash
// at any time leaves one of the two, complete:
//
//	write temp | fsync temp | rename temp -> path | fsync directory
//
// Without sync there are no fsyncs, and a crash of the machine (not of the process) may
// leave anything.
type Replacement struct {
	fs   FS
	f    File
	path string
	temp string
	sync bool
}

// TempSuffix ends the names of files that are being written. The next attempt overwrites
// what a crash has left of them.
const TempSuffix = ".tmp"

// Create begins to replace path. The temporary file is temp, in the same directory, or
// path + TempSuffix if temp is empty. If another server in the same directory is using
// that name, Create takes another one. End with Commit or Abort.
func Create(fsys FS, path, temp string, sync bool) (*Replacement, error) {
	if temp == "" {
		temp = path + TempSuffix
	}
	f, temp, err := openTemp(fsys, temp)
	if err != nil {
		return nil, fmt.Errorf("disk: create: %w", err)
	}
	return &Replacement{fs: fsys, f: f, path: path, temp: temp, sync: sync}, nil
}

// openTemp opens an empty file of that name, or with a number appended if another process
// is writing to the first. The file stays locked until it is closed, which is after it
// got its final name, since otherwise the other process would empty it.
func openTemp(fsys FS, name string) (File, string, error) {
	if _, ok := fsys.(OS); !ok {
		f, err := fsys.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
		return f, name, err
	}
	for n, try := 1, name; ; {
		f, err := fsys.OpenFile(try, os.O_WRONLY|os.O_CREATE, 0o644)
		if err != nil {
			return nil, "", err
		}
		held := f.(osFile).File
		if flock(held) == ErrLocked {
			f.Close()
			n++
			try = fmt.Sprint(name, n)
			continue
		}
		// Where locks do not work, going on is the best that can be done.
		if same, err := sameFile(held, try); err == nil && same {
			if err = f.Truncate(0); err != nil {
				f.Close()
				return nil, "", err
			}
			return f, try, nil
		}
		f.Close() // it has got its final name meanwhile
	}
}

// Write appends to the new content, unbuffered.
func (r *Replacement) Write(p []byte) (int, error) {
	n, err := r.f.Write(p)
	if err != nil {
		err = fmt.Errorf("disk: write: %w", err)
	}
	return n, err
}

// Sync makes durable what has been written so far, so that little is left for Commit.
func (r *Replacement) Sync() error {
	expectLong()
	err := r.f.Sync()
	if err != nil {
		err = fmt.Errorf("disk: fsync: %w", err)
	}
	return err
}

// autoSync is how much Syncing writes between two fsyncs. This keeps the last fsync
// short, and those of others on the same disk too. Redis uses the same figure.
const autoSync = 4 << 20

// Syncing returns a writer of the new content that calls fsync now and then.
func (r *Replacement) Syncing() io.Writer { return &syncing{r: r} }

type syncing struct {
	r *Replacement
	n int
}

func (s *syncing) Write(p []byte) (int, error) {
	n, err := s.r.Write(p)
	if s.n += n; err == nil && s.n >= autoSync {
		s.n = 0
		err = s.r.Sync()
	}
	return n, err
}

// Commit puts the new content in place. After an error either the old or the new file may
// be there; the file at the path is complete in both cases.
func (r *Replacement) Commit() error {
	if r.sync {
		if err := r.Sync(); err != nil {
			r.Abort()
			return err
		}
	}
	expectLong() // the old file is freed
	if err := r.fs.Rename(r.temp, r.path); err != nil {
		r.Abort()
		return fmt.Errorf("disk: rename: %w", err)
	}
	if err := r.f.Close(); err != nil {
		return fmt.Errorf("disk: close: %w", err)
	}
	if r.sync {
		if err := r.fs.SyncDir(dirOf(r.path)); err != nil {
			return fmt.Errorf("disk: fsync directory: %w", err)
		}
	}
	return nil
}

// Abort discards the new content.
func (r *Replacement) Abort() {
	r.fs.Remove(r.temp)
	r.f.Close()
}

// Unlink removes the temporary file for a process that ends without waiting for the writer.
// Unlike the other methods it may be called beside them.
func (r *Replacement) Unlink() { r.fs.Remove(r.temp) }

// AtomicReplace replaces the file at path by what write writes, through a buffer. With
// sync it is durable when AtomicReplace returns without an error. If write fails, the old
// file stays, and AtomicReplace returns the error unchanged.
func AtomicReplace(fsys FS, path string, write func(io.Writer) error, sync bool) error {
	r, err := Create(fsys, path, "", sync)
	if err != nil {
		return err
	}
	b := bufio.NewWriterSize(r, 64<<10)
	if err = write(b); err == nil {
		err = b.Flush()
	}
	if err != nil {
		r.Abort()
		return err
	}
	return r.Commit()
}

// AtomicWrite replaces the file at path by content, like AtomicReplace.
func AtomicWrite(fsys FS, path string, content []byte, sync bool) error {
	return AtomicReplace(fsys, path, func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	}, sync)
}
