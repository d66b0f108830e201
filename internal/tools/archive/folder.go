package archive

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// Folder is storage in a directory. Only its owner can read what is written there.
type Folder string

func (d Folder) path(name string) string { return filepath.Join(string(d), name) }

// Create implements Storage.
func (d Folder) Create(_ context.Context, name string) (Upload, error) {
	path := d.path(name)
	if err := makeDir(filepath.Dir(path)); err != nil {
		return nil, err
	}
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.tmp")
	if err != nil {
		return nil, err
	}
	return &tempFile{f, path}, nil
}

// PutNew implements Storage.
func (d Folder) PutNew(ctx context.Context, name string, content []byte) error {
	up, err := d.Create(ctx, name)
	if err != nil {
		return err
	}
	if _, err := up.Write(content); err != nil {
		up.Abort()
		return err
	}
	return up.(*tempFile).commit(renameIfNew)
}

// renameIfNew never replaces a file. That is atomic only on file systems with hard links.
func renameIfNew(from, to string) error {
	err := os.Link(from, to)
	if err == nil {
		os.Remove(from) // if this fails, the file stays until the backup is deleted
		return nil
	}
	if _, statErr := os.Lstat(to); statErr == nil || errors.Is(err, fs.ErrExist) {
		return fs.ErrExist
	}
	return os.Rename(from, to)
}

// makeDir creates a directory and its missing parents, durably.
func makeDir(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir) {
		return err
	}
	if err := makeDir(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return syncDir(filepath.Dir(dir))
}

func syncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Sync(); !errors.Is(err, syscall.EINVAL) { // some network file systems cannot
		return err
	}
	return nil
}

type tempFile struct {
	*os.File
	path string
}

func (f *tempFile) Commit() error { return f.commit(os.Rename) }

func (f *tempFile) commit(rename func(from, to string) error) error {
	err := errors.Join(f.Sync(), f.Close())
	if err == nil {
		err = rename(f.Name(), f.path)
	}
	if err != nil {
		os.Remove(f.Name())
		return err
	}
	return syncDir(filepath.Dir(f.path))
}

func (f *tempFile) Abort() {
	f.Close()
	os.Remove(f.Name())
}

// Open implements Storage.
func (d Folder) Open(_ context.Context, name string) (io.ReadCloser, error) {
	return os.Open(d.path(name))
}

// List implements Storage.
func (d Folder) List(_ context.Context, dir string, filter Filter) (names []string, err error) {
	f, err := os.Open(d.path(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer f.Close()
	for {
		batch, err := f.Readdirnames(1024)
		names = append(names, slices.DeleteFunc(batch, func(name string) bool { return !filter.Passes(name) })...)
		if err == io.EOF {
			slices.Sort(names)
			return names, nil
		} else if err != nil {
			return nil, err
		}
	}
}

// Remove implements Storage.
func (d Folder) Remove(_ context.Context, name string) error {
	if err := os.Remove(d.path(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
