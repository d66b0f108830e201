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

// atRisk returns the pattern of the files that a start would overwrite with its new ones. It returns nil if the manifest
// lists an increment, because a start then creates no file. m is nil if there is no manifest.
func (a *AOF) atRisk(m *Manifest) *regexp.Regexp {
	kinds := `base\.rdb|base\.aof|incr\.aof`
	switch {
	case m == nil:
	case len(m.Incr) > 0:
		return nil
	case m.Base != nil:
		kinds = `incr\.aof`
	}
	return regexp.MustCompile(`^` + regexp.QuoteMeta(a.o.Name) + `\.\d+\.(` + kinds + `)$`)
}

// keepUnlisted moves the files that are at risk into a new subdirectory. They are no reason to refuse
// the start, because a crash before the first manifest was written leaves such files too.
func (a *AOF) keepUnlisted(dir string, m *Manifest) error {
	atRisk := a.atRisk(m)
	if atRisk == nil {
		return nil
	}
	all, err := a.o.FS.ReadDir(dir)
	if err != nil {
		return err
	}
	names := slices.DeleteFunc(slices.Clone(all), func(name string) bool {
		size, err := a.o.FS.Stat(filepath.Join(dir, name))
		return !atRisk.MatchString(name) || m.accountsFor(name) || errors.Is(err, fs.ErrNotExist) || (err == nil && size == 0)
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
	a.o.Log.Warn(fmt.Sprintf("The manifest %s is missing or incomplete, so some append-only files are not loaded. They were moved to %s. "+
		"To use them, see \"A missing manifest\" in the recovery guide", manifestName(a.o.Name), to))
	return errors.Join(a.o.FS.SyncDir(to), a.o.FS.SyncDir(dir))
}

// accountsFor reports whether a file is the base, or history that the base has replaced. m may be nil.
func (m *Manifest) accountsFor(name string) bool {
	if m == nil || m.Base == nil {
		return false
	}
	return m.Base.Name == name || slices.ContainsFunc(m.History, func(f FileInfo) bool { return f.Name == name })
}

// sameBytes reports whether both files can be read and have the same content.
func sameBytes(fsys disk.FS, a, b string) bool {
	sizeA, _ := fsys.Stat(a) // Open fails too
	sizeB, _ := fsys.Stat(b)
	if sizeA != sizeB {
		return false
	}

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
