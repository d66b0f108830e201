package aof

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"

	"github.com/skeindb/skein/internal/base/disk"
)

// Files are the files of a log on disk.
type Files struct {
	Dir   string
	Names []string // in the order in which they are read, and then the manifest; none if there is no log
}

// Guard may keep the files of a log before they are replaced.
type Guard interface {
	// BeforeReplace is called before a log that does not continue the one on disk takes its place.
	// own says that the node has loaded or written the old one. After an error that log stays.
	BeforeReplace(old Files, own bool) error
	// BeforeRebase is called before that, if the new log is only a copy of a saved snapshot. After an error the old log stays.
	BeforeRebase(old Files) error
	// BeforeReload is called before the data of a log that is in use is replaced from another file. A rewrite follows.
	BeforeReload(log Files)
	// Closed is called when the node has written a log, and does not append to it. appended says that it did until now.
	Closed(log Files, appended bool)
}

// OnDisk returns the files that the manifest on disk lists.
func (a *AOF) OnDisk() Files {
	m, _ := a.manifestIn(a.path("")) // Open reports a manifest that cannot be read
	return a.filesOf(a.path(""), m)
}

// filesOf leaves out files that do not exist. m may be nil.
func (a *AOF) filesOf(dir string, m *Manifest) Files {
	files := Files{Dir: dir}
	if m == nil {
		return files
	}
	for _, f := range m.Live() {
		if _, err := a.o.FS.Stat(filepath.Join(dir, f.Name)); !errors.Is(err, os.ErrNotExist) {
			files.Names = append(files.Names, f.Name)
		}
	}
	if len(files.Names) > 0 {
		files.Names = append(files.Names, manifestName(a.o.Name))
	}
	return files
}

// beforeReplace asks the Guard. The caller owns the manifest, and does not hold mu.
func (a *AOF) beforeReplace(dir string, old *Manifest) error {
	if a.o.Guard == nil {
		return nil
	}
	a.mu.Lock()
	own := a.age.own
	a.mu.Unlock()
	return a.o.Guard.BeforeReplace(a.filesOf(dir, old), own)
}

// tellClosed tells the Guard that the node has left the log on disk as it is now. The caller owns the manifest, and does not hold mu.
func (a *AOF) tellClosed(appended bool) {
	if a.o.Guard != nil {
		a.o.Guard.Closed(a.OnDisk(), appended)
	}
}

// Current reports whether the log has the data set, and takes its changes.
func (a *AOF) Current() bool { return a.is(on) && !a.Failing() }

// cutUnsynced cuts the increment to what is certainly in it, after its fsync has failed. The rest may
// have holes, but also acknowledged writes, so it is copied first. Only the holder of the flusher's role calls it.
func (a *AOF) cutUnsynced() {
	if a.is(on) && (Fsync(a.fsync.Load()) != Always || a.size-a.syncedSize > smallTail) {
		switch kept, err := a.copyUnsynced(); {
		case err == nil:
			a.o.Log.Warn(fmt.Sprintf(keptText, a.size-a.syncedSize, kept))
		case a.size-a.syncedSize > smallTail:
			a.o.Log.Warn("The end of the append-only file may be damaged, but stays in place because it cannot be copied", "offset", a.syncedSize, "err", err)
			return
		}
	}
	a.f.Truncate(a.syncedSize)
}

// maxUnsyncedCopy keeps the copy from taking the time and the room that the new log needs.
const maxUnsyncedCopy = 64 << 20

func (a *AOF) copyUnsynced() (kept string, err error) {
	if a.size-a.syncedSize > maxUnsyncedCopy {
		return "", errors.New("it is larger than 64 MB")
	}
	path := a.at(a.manifest.Incr[len(a.manifest.Incr)-1].Name)
	from, err := disk.Open(a.o.FS, path)
	if err != nil {
		return "", err
	}
	defer from.Close()
	return copyTail(a.o.FS, from, path, a.syncedSize, a.size, false) // the disk may refuse every fsync
}

// keepTail is copyTail with fsync.
func keepTail(fsys disk.FS, from io.ReaderAt, path string, at, size int64) (kept string, err error) {
	return copyTail(fsys, from, path, at, size, true)
}

// copyTail copies the end of a file, from offset at on, to a new file beside it, whose path it
// returns. If the name is taken, it adds a number.
func copyTail(fsys disk.FS, from io.ReaderAt, path string, at, size int64, sync bool) (kept string, err error) {
	name := path + ".cut-" + strconv.FormatInt(at, 10)
	var f disk.File
	for n := 1; ; n++ {
		if kept = name; n > 1 {
			kept += "." + strconv.Itoa(n)
		}
		if f, err = fsys.OpenFile(kept, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600); err == nil {
			break
		} else if !errors.Is(err, os.ErrExist) {
			return "", err
		}
	}
	_, err = io.Copy(f, io.NewSectionReader(from, at, size-at))
	if sync {
		err = errors.Join(err, f.Sync(), fsys.SyncDir(filepath.Dir(kept)))
	}
	if err = errors.Join(err, f.Close()); err != nil {
		fsys.Remove(kept)
	}
	return kept, err
}
