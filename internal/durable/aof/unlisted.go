package aof

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"

	"github.com/skeindb/skein/internal/base/disk"
)

// keepUnlisted moves the log's files into a new subdirectory if the manifest is missing or lists no file.
// A new log numbers its files from 1, and would overwrite them. They are no reason to refuse the start,
// because a crash before the first manifest was written leaves such files too.
func (a *AOF) keepUnlisted(dir string) error {
	if m, err := a.manifestIn(dir); err != nil || (m != nil && len(m.Live()) > 0) {
		return nil // the caller reports a manifest that cannot be read
	}
	all, err := a.o.FS.ReadDir(dir)
	if err != nil {
		return err
	}
	ofLog := regexp.MustCompile(`^` + regexp.QuoteMeta(a.o.Name) + `\.\d+\.(base\.rdb|base\.aof|incr\.aof)$`)
	names := slices.DeleteFunc(slices.Clone(all), func(name string) bool {
		size, err := a.o.FS.Stat(filepath.Join(dir, name))
		return !ofLog.MatchString(name) || errors.Is(err, fs.ErrNotExist) || err == nil && size == 0
	})
	// Every start that fails to load the RDB file leaves a copy of it. Keeping those would fill the disk.
	if len(names) == 0 || len(names) == 1 && sameBytes(a.o.FS, filepath.Join(dir, names[0]), a.o.Saver.Path()) {
		return nil
	}
	var sub string
	for n := 1; sub == "" || slices.Contains(all, sub); n++ {
		sub = a.o.Name + ".unlisted-" + strconv.Itoa(n)
	}
	to := filepath.Join(dir, sub)
	if err := disk.MakeDir(a.o.FS, to); err != nil {
		return err
	}
	for _, name := range names {
		if err := a.o.FS.Rename(filepath.Join(dir, name), filepath.Join(to, name)); err != nil {
			return err
		}
	}
	a.o.Log.Warn(fmt.Sprintf("The manifest %s is missing or lists no file, so the existing append-only files are not loaded. They were moved to %s. "+
		"To use them, see \"A missing manifest\" in the recovery guide", manifestName(a.o.Name), to))
	return errors.Join(a.o.FS.SyncDir(to), a.o.FS.SyncDir(dir))
}

// sameBytes reports whether both files can be read and have the same content.
func sameBytes(fsys disk.FS, a, b string) bool {
	var sums [2]string
	for i, path := range []string{a, b} {
		f, err := disk.Open(fsys, path)
		if err != nil {
			return false
		}
		h := sha256.New()
		_, err = io.Copy(h, f)
		if f.Close(); err != nil {
			return false
		}
		sums[i] = string(h.Sum(nil))
	}
	return sums[0] == sums[1]
}
