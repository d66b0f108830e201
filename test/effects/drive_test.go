package effects

import (
	"io"
	"io/fs"
	"os"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/base/disk/disktest"
)

// drive is a disk in memory that counts syncs and can be full.
type drive struct {
	*disktest.FS
	syncs atomic.Int64
	full  atomic.Bool
}

func newDrive() *drive { return &drive{FS: disktest.New()} }

func (d *drive) OpenFile(path string, flag int, perm fs.FileMode) (disk.File, error) {
	f, err := d.FS.OpenFile(path, flag, perm)
	if err != nil {
		return nil, err
	}
	return driveFile{f, d}, nil
}

type driveFile struct {
	disk.File
	d *drive
}

func (f driveFile) Write(p []byte) (int, error) {
	if f.d.full.Load() {
		return 0, syscall.ENOSPC
	}
	return f.File.Write(p)
}

func (f driveFile) Sync() error {
	f.d.syncs.Add(1)
	return f.File.Sync()
}

// edit replaces the content of a file by what change makes of it.
func (d *drive) edit(t *testing.T, path string, change func([]byte) []byte) {
	t.Helper()
	content := change(d.read(t, path))
	f, err := d.OpenFile(path, os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.Write(content); err != nil {
		t.Fatal(err)
	}
}

func (d *drive) read(t *testing.T, path string) []byte {
	t.Helper()
	f, err := d.OpenFile(path, os.O_RDONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	content, err := io.ReadAll(f)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

// list returns the files in a folder, and none if that is missing.
func (d *drive) list(dir string) []string {
	names, _ := d.ReadDir(dir)
	return names
}
