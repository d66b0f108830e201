package aof

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/skeindb/skein/internal/base/disk"
)

// While there is no log, the data set may be saved to a file of its own (Options.Dump),
// which is then newer than what is on disk of a log that was switched off or has failed.
// A start with appendonly yes would load that old log, and later save it over the newer
// file. So a copy of the newer file becomes the base of the log on disk:
//
//	the data set is saved, and the log was this data set's | at once
//	a log is switched on, and the one on disk is another's | before it is answered
//
// The log on disk is another's if the node was started with appendonly no. appendonly may
// be off by mistake, and that log may hold the only copy of the data, so no save touches
// it. The Guard may keep a save from touching the node's own log too.
//
// The base is never a hard link to that file: restoring a backup with cp would overwrite both.

// age orders the log and the dump on disk by the instants that they show. Instants are
// numbered. mu guards it.
type age struct {
	now       int64
	log, dump int64
	own       bool // the log on disk, if there is one, shows an earlier state of this data set
}

// cut returns the number of a new instant.
func (a *age) cut() int64 {
	a.now++
	return a.now
}

// SaveCut is called at the instant that a save to the RDB file shows. It returns a function to
// call without locks once the file is in place, or nil.
func (a *AOF) SaveCut() (saved func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.is(on) {
		return nil // the log has this instant, and what comes after it
	}
	at := a.age.cut()
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.age.dump = at
		for (a.ctl.closing || a.ctl.shutting) && a.ctx.Err() == nil {
			a.free.Wait()
		}
		a.keepNewest()
	}
}

// keepNewest calls beginWithDump if the log on disk is this data set's own. The caller
// holds mu.
func (a *AOF) keepNewest() {
	if a.age.own {
		a.beginWithDump()
	}
}

// beginWithDump makes the log on disk begin with the data set's own file if that is
// newer. If it cannot, everything stays as it is until the next base is written. The
// caller holds mu, which is released while the file is copied.
func (a *AOF) beginWithDump() {
	c := &a.ctl
	for c.copying {
		a.free.Wait()
	}
	if a.is(on) || a.age.dump <= a.age.log || c.running || c.closing || c.shutting {
		return // a rewrite, or the end of the log, owns the manifest then, and calls this afterwards
	}
	at, spoiled, from := a.age.dump, c.spoiled, a.o.Saver.Path()
	c.copying = true
	a.mu.Unlock()
	done, err := a.rebaseOn(from, spoiled)
	if err != nil {
		a.o.Log.Warn("The append-only file on disk is older than "+from+", and a start with appendonly yes would load it", "err", err)
	}
	a.mu.Lock()
	c.copying = false
	a.free.Broadcast()
	a.kick(a.kickCtl)
	switch {
	case err != nil:
		c.spoiled++
	case done:
		a.age.log, a.age.own = at, true
	}
}

// rebaseOn makes a copy of a file the base of the log on disk, and the log's only file. It
// does nothing, and returns false, if the log or the file does not exist.
func (a *AOF) rebaseOn(from string, spoiled int64) (done bool, err error) {
	dir := a.path("")
	old, err := a.manifestIn(dir)
	if err != nil || old == nil || len(old.Live()) == 0 {
		return false, nil // a start loads the file anyway
	}
	if _, err := a.o.FS.Stat(from); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if a.o.Guard != nil {
		if err := a.o.Guard.BeforeRebase(a.filesOf(dir, old)); err != nil {
			return false, err
		}
	}
	seq, _ := old.nextSeq()
	seq += spoiled
	base := FileInfo{Name: baseName(a.o.Name, seq, true), Seq: seq, Type: Base}
	if err := a.copyBase(from, filepath.Join(dir, base.Name)); err != nil {
		return false, err
	}
	if err := a.beforeReplace(dir, old); err != nil {
		return false, err
	}
	m := old.rebased(base, 0)
	if err := a.writeManifestIn(dir, m); err != nil {
		return false, err
	}
	a.tellClosed(false)
	a.o.Log.Info("The append-only file on disk begins with the data of " + from + " now, because that is newer")
	if a.o.Settings().KeepHistory {
		return true, nil
	}
	for _, f := range m.History {
		if err := a.o.FS.Remove(filepath.Join(dir, f.Name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, fmt.Errorf("aof: %w", err)
		}
	}
	return true, a.writeManifestIn(dir, m.withoutHistory())
}

// copyBase durably replaces the base at path by a copy of a file, which may be that base.
func (a *AOF) copyBase(from, path string) error {
	src, err := disk.Open(a.o.FS, from)
	if err != nil {
		return err
	}
	defer src.Close()
	dst, err := disk.Create(a.o.FS, path, filepath.Join(filepath.Dir(path), tempBase), true)
	if err != nil {
		return err
	}
	if _, err := io.Copy(dst.Syncing(), src); err != nil {
		dst.Abort()
		return err
	}
	return dst.Commit()
}

// SeparateFromDump replaces a base that is a hard link to Options.Dump, as earlier versions made
// them, by a copy. Call it at every start, before Open, and also if appendonly is off.
func (a *AOF) SeparateFromDump() {
	if _, ok := a.o.FS.(disk.OS); !ok {
		return
	}
	m, err := a.manifestIn(a.path(""))
	if err != nil || m == nil || m.Base == nil {
		return // Open reports a manifest that cannot be read
	}
	dumpPath, basePath := a.o.Saver.Path(), a.path(m.Base.Name)
	dump, dumpErr := os.Stat(dumpPath)
	base, baseErr := os.Stat(basePath)
	if dumpErr != nil || baseErr != nil || !os.SameFile(dump, base) {
		return
	}
	if manifest, err := os.Stat(a.path(manifestName(a.o.Name))); err == nil && base.ModTime().After(manifest.ModTime()) {
		a.o.Log.Warn("The base of the append-only file is a hard link to the RDB file, and is newer than its manifest. "+
			"If a backup was copied over the RDB file, the base was overwritten too: check the data.", "base", basePath, "rdb", dumpPath)
	}
	if err := a.copyBase(basePath, basePath); err != nil {
		a.o.Log.Warn("The base of the append-only file is a hard link to the RDB file, and could not be replaced by a copy. "+
			"Do not overwrite the RDB file in place before BGREWRITEAOF has succeeded.", "base", basePath, "rdb", dumpPath, "err", err)
		return
	}
	a.o.Log.Info("The base of the append-only file was a hard link to the RDB file, and is now a copy", "base", basePath)
}
