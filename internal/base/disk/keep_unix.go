//go:build unix

package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// SpareSuffix ends the name of the file that will get a locked file's next content.
const SpareSuffix = ".spare"

// The size of a spare file is rounded up to a multiple of spareRoom.
const spareRoom = 16 << 10

// Replace replaces the whole content of the locked file, even when the disk is full. It
// writes content over a spare file in the same directory, and then swaps the names of the
// two. So it needs disk space only for what content has grown by since both were created.
// After a crash at any time the old file or the new one is there, complete; if durable is
// set and Replace has returned nil, it is the new one. After an error either may be
// there.
//
// Where the system cannot swap names, the spare file replaces the other, and the next
// spare file needs space again.
func (l *Lock) Replace(fsys FS, content []byte, durable bool) error {
	if err := l.settle(fsys); err != nil {
		return err
	}
	spare := l.path + SpareSuffix
	if l.spareFailed {
		if err := fsys.Remove(spare); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("disk: spare file: %w", err)
		}
		l.spareFailed = false
	}
	f, err := openSpare(fsys, spare)
	if err != nil {
		return fmt.Errorf("disk: spare file: %w", err)
	}
	if err := fill(f, content); err != nil {
		f.Close() // the spare file keeps its disk space
		return err
	}
	if err := f.Sync(); err != nil {
		f.Close()
		l.spareFailed = fsys.Remove(spare) != nil // a later fsync of this file may report success and write nothing
		return fmt.Errorf("disk: fsync: %w", err)
	}
	l.settled = false
	if err = fsys.Exchange(spare, l.path); errors.Is(err, errors.ErrUnsupported) || errors.Is(err, fs.ErrNotExist) {
		err = fsys.Rename(spare, l.path)
	}
	if err != nil {
		f.Close()
		return fmt.Errorf("disk: rename: %w", err)
	}
	if l.f != nil {
		allocate(l.f, (2*int64(len(content))+spareRoom-1)/spareRoom*spareRoom) // this is the spare file now
	}
	if real, ok := f.(osFile); ok {
		l.f.Close()
		l.f = real.File
	} else {
		f.Close() // a file of a test: the lock stays where it is
	}
	if durable {
		return l.settle(fsys)
	}
	return nil
}

// settle makes the names durable. Until then, a crash could bring back the old names, and
// with them the file that is now the spare one.
func (l *Lock) settle(fsys FS) error {
	if l.settled {
		return nil
	}
	if err := fsys.SyncDir(dirOf(l.path)); err != nil {
		return fmt.Errorf("disk: fsync directory: %w", err)
	}
	l.settled = true
	return nil
}

// openSpare opens the spare file and locks it. A starting server may have just locked
// that file, when it still had the other name. Then openSpare leaves it to the server and
// creates another.
func openSpare(fsys FS, path string) (File, error) {
	for {
		f, err := fsys.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o644)
		if err != nil {
			return nil, err
		}
		of, ok := f.(osFile)
		if !ok {
			return f, nil
		}
		if err = flock(of.File); err == nil {
			return f, nil
		}
		f.Close()
		if err != ErrLocked {
			return nil, err
		}
		if err = fsys.Remove(path); err != nil {
			return nil, err
		}
	}
}

// fill makes content the whole of f, in the disk space that f has.
func fill(f File, content []byte) error {
	_, err := f.Write(content)
	if err == nil {
		err = f.Truncate(int64(len(content)))
	}
	if err != nil {
		return fmt.Errorf("disk: write: %w", err)
	}
	return nil
}
