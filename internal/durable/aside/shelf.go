package aside

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/durable/aof"
)

const suffix = ".aside"

// shelf holds at most one copy: of the RDB file, of the append-only file, or of an import. copy may be
// read at any time.
type shelf struct {
	o    *Options
	mu   sync.Mutex           // held to change copy or its files; a leaf
	copy atomic.Pointer[kept] // nil: there is none
}

// fs returns the file system without MakeRoom, which takes mu.
func (s *shelf) fs() disk.FS {
	if real, ok := s.o.FS.(disk.OS); ok {
		real.MakeRoom = nil
		return real
	}
	return s.o.FS
}

// note is what the file beside a copy says about it, in JSON.
type note struct {
	Time   time.Time `json:"time"`
	Reason string    `json:"reason"`
	Keys   int       `json:"keys,omitempty"` // 0: not counted
	Bytes  int64     `json:"bytes"`
	Lost   int       `json:"lost,omitempty"`   // how many fewer keys its replacement had
	Memory int64     `json:"memory,omitempty"` // that the data of an append-only file took; 0: unknown
	Shrunk bool      `json:"shrunk,omitempty"` // what replaced it had far fewer keys, or may have had
	Undone bool      `json:"undone,omitempty"` // a restarted replica had it, and got far more keys without its last writes
	Files  []string  `json:"files"`
}

// kept is a copy on disk. It is immutable.
type kept struct {
	note
	at    place
	since time.Time // when this process made or found it
}

// place says where the files of a copy come from and where they go.
type place struct {
	path  string   // of the copy, a file or a directory
	dir   string   // that has its files
	note  string   // path of the note
	from  []string // paths of the originals
	names []string // in dir, in the same order; the last one completes the copy
}

func (k *Keeper) rdbPath() string { return k.o.Config.Path(k.o.Config.DBFilename.Get()) }

func (k *Keeper) rdbPlace(from string) place { return filePlace(k.rdbPath()+suffix, from) }

func filePlace(path, from string) place {
	return place{path: path, dir: filepath.Dir(path), note: path + ".json", from: []string{from}, names: []string{filepath.Base(path)}}
}

func (k *Keeper) aofPlace(files aof.Files) place {
	dir := files.Dir + suffix
	p := place{path: dir, dir: dir, note: k.o.Config.Path(k.o.Config.AppendFilename.Get() + suffix + ".json"), names: files.Names}
	for _, name := range files.Names {
		p.from = append(p.from, filepath.Join(files.Dir, name))
	}
	return p
}

// find looks for a copy that an earlier process has left. Files without a note are never deleted.
func (s *shelf) find(at place) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.findLocked(at)
}

func (s *shelf) findLocked(at place) {
	var n note
	text, err := disk.ReadFile(s.fs(), at.note)
	notLocal := func(name string) bool { return name != filepath.Base(name) }
	if err != nil || json.Unmarshal(text, &n) != nil || len(n.Files) == 0 || slices.ContainsFunc(n.Files, notLocal) {
		s.copy.Store(nil)
		return
	}
	s.copy.Store(&kept{note: n, at: at, since: s.o.Clock.Now()})
	s.forgetIfGone()
}

// outranks reports whether an existing copy is worth more than a new one. Ordinary failovers also
// make copies, and must not displace one that stands for a loss of data, unless that is tiny.
func (old *note) outranks(n *note) bool {
	if old.Undone && !n.Shrunk { // it is small by its nature
		return true
	}
	oldSize, size := old.Bytes, n.Bytes
	if old.Memory > 0 && n.Memory > 0 { // the length of a log says little about how much data it holds
		oldSize, size = old.Memory, n.Memory
	}
	loss := old.Shrunk || manyOf(old.Lost, old.Keys) && farMore(old.Lost, n.Lost)
	if n.Shrunk {
		return loss && farMore(oldSize, size)
	}
	return loss && 10*oldSize > size
}

// protected reports whether the copy may outrank another. c may be nil.
func (c *kept) protected() bool { return c != nil && c.largeLoss() }

func (n *note) largeLoss() bool { return n.Undone || n.Shrunk || manyOf(n.Lost, n.Keys) }

// put is shelf.put on a disk that may be full. An ordinary copy that does not fit is not made. For any other,
// the ordinary copies give way.
func (k *Keeper) put(s *shelf, at place, n note) (done bool, err error) {
	makeRoom := disk.MakeRoom(k.MakeRoom)
	if !n.largeLoss() {
		makeRoom = nil
	}
	err = makeRoom.Retry(func() (err error) {
		done, err = s.put(at, n)
		return err
	})

	switch {
	case err == nil:
		return done, nil
	case disk.IsFull(err) && !n.largeLoss():
		k.logNoRoom(&n, err)
		return false, nil
	}
	return false, fmt.Errorf("aside: cannot keep the old data in %s: %w. Make room, or run CONFIG SET set-aside-ttl 0 to go on without a copy", at.path, err)
}

// put makes a durable copy in place of the present one, and reports whether it has done so.
func (s *shelf) put(at place, n note) (done bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.copy.Load(); old == nil || old.at.path != at.path { // the note may have been unreadable, or dir or dbfilename has changed
		s.findLocked(at)
	}
	s.forgetIfGone()
	n.Time, n.Files = s.o.Clock.Now(), at.names
	for _, from := range at.from {
		size, _ := s.fs().Stat(from) // stage reports a file that cannot be read
		n.Bytes += size
	}
	old := s.copy.Load()
	if old != nil && old.outranks(&n) {
		s.logOutranked(at, &n)
		return false, nil
	}
	if err := s.install(at, old); err != nil {
		return false, err
	}
	s.record(&kept{note: n, at: at, since: n.Time})
	s.o.Log.Warn("The old data was set aside, because "+n.Reason, "path", at.path, "keys", n.Keys, "bytes", n.Bytes, "ttl-seconds", s.o.Config.SetAsideTTL.Get())
	return true, nil
}

// record makes c the present copy, and writes its note.
func (s *shelf) record(c *kept) {
	s.copy.Store(c)
	text, _ := json.Marshal(c.note)
	if err := disk.AtomicWrite(s.fs(), c.at.note, append(text, '\n'), true); err != nil {
		s.o.Log.Warn("Cannot write the note about data that was set aside. After a restart the node will neither show nor delete it", "path", c.at.path, "err", err)
	}
}

// raiseLost notes that the copy stands for at least so many lost keys, and returns it, or nil if there is none.
func (s *shelf) raiseLost(keys int) *kept {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.copy.Load(); c != nil && c.Lost < keys {
		raised := *c
		raised.Lost = keys
		s.record(&raised)
	}
	return s.copy.Load()
}

func (s *shelf) logOutranked(at place, n *note) {
	s.o.Log.Warn("The data is not set aside, because an earlier copy that matters more is still there", "path", at.path, "reason", n.Reason, "keys", n.Keys)
}

// install gives up the old copy, if there is one, only when all files of the new one are there.
func (s *shelf) install(at place, old *kept) error {
	if err := disk.MakeDir(s.fs(), at.dir); err != nil {
		return err
	}
	staged := func(name string) string { return filepath.Join(at.dir, name+disk.TempSuffix) }
	defer func() {
		for _, name := range at.names {
			s.fs().Remove(staged(name))
		}
	}()
	for i, name := range at.names {
		if err := s.linkOrCopy(at.from[i], staged(name)); err != nil {
			return err
		}
	}
	if old != nil {
		if err := s.remove(old); err != nil {
			return err
		}
	}
	for _, name := range at.names {
		if err := s.fs().Rename(staged(name), filepath.Join(at.dir, name)); err != nil {
			return err
		}
	}
	return s.fs().SyncDir(at.dir)
}

// linkOrCopy makes a hard link, which takes no time and no space. Unlike a rename, it leaves the
// original in place until its replacement is committed.
func (s *shelf) linkOrCopy(from, to string) error {
	s.fs().Remove(to) // left by a crash
	if _, real := s.fs().(disk.OS); real {
		if target, err := filepath.EvalSymlinks(from); err == nil && os.Link(target, to) == nil {
			return nil
		}
	}
	return s.copyFile(from, to)
}

func (s *shelf) copyFile(from, to string) error {
	src, err := disk.Open(s.fs(), from)
	if err != nil {
		return err
	}
	defer src.Close()
	return disk.AtomicReplace(s.fs(), to, func(w io.Writer) error {
		_, err := io.Copy(w, src)
		return err
	}, true)
}

// separate replaces links to files that are still in use by copies. There are such links if the
// replacement failed after put. Later writes to the original would change the copy too.
func (s *shelf) separate(at place) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, real := s.fs().(disk.OS); !real || s.copy.Load() == nil {
		return
	}
	for i, name := range at.names {
		path := filepath.Join(at.dir, name)
		a, errA := os.Stat(at.from[i])
		b, errB := os.Stat(path)
		if errA != nil || errB != nil || !os.SameFile(a, b) {
			continue
		}
		if err := s.copyFile(path, path); err != nil {
			s.o.Log.Warn("A file that was set aside is still a hard link to a file in use, and changes with it", "path", path, "err", err)
		}
	}
}

func (s *shelf) remove(c *kept) error {
	for _, name := range slices.Backward(c.Files) {
		if err := s.fs().Remove(filepath.Join(c.at.dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	s.fs().Remove(c.at.note)
	s.copy.Store(nil)
	return nil
}

// present returns the copy, unless an operator has moved or deleted it.
func (s *shelf) present() *kept {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetIfGone()
	return s.copy.Load()
}

// forgetIfGone notices that an operator has moved or deleted the copy. The caller holds mu.
func (s *shelf) forgetIfGone() {
	c := s.copy.Load()
	if c == nil {
		return
	}
	if _, err := s.fs().Stat(filepath.Join(c.at.dir, c.Files[len(c.Files)-1])); errors.Is(err, fs.ErrNotExist) {
		s.fs().Remove(c.at.note)
		s.copy.Store(nil)
	}
}

// minNotice is how long a node must have run with a copy before it deletes it, unless set-aside-ttl
// is shorter. So neither a long outage nor a wrong clock at the start uses up all of the time.
const minNotice = 24 * time.Hour

// secondsLeft returns for how long the copy is still kept.
func (s *shelf) secondsLeft(c *kept) int64 {
	ttl := s.o.Config.SetAsideTTL.Get()
	age := max(int64(s.o.Clock.Since(c.Time)/time.Second), 0)
	return max(ttl-age, min(ttl, int64(minNotice/time.Second))-int64(s.o.Clock.Since(c.since)/time.Second), 0)
}

func (s *shelf) expire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetIfGone()
	if c := s.copy.Load(); c != nil && s.secondsLeft(c) == 0 {
		s.discard(c, "set-aside-ttl has passed")
	}
}

// discard deletes the copy, and reports whether it could. The caller holds mu.
func (s *shelf) discard(c *kept, why string) bool {
	if err := s.remove(c); err != nil {
		s.copy.Store(nil) // the next start tries again
		s.o.Log.Warn("Cannot delete data that was set aside", "path", c.at.path, "err", err)
		return false
	}
	if c.at.dir == c.at.path {
		s.fs().Remove(c.at.dir) // this fails if someone else has files in it
	}
	s.o.Log.Warn("Deleted data that was set aside, because "+why, "path", c.at.path, "bytes", c.Bytes)
	return true
}

// Tick deletes copies whose time is over, in the background. Call it once a second.
func (k *Keeper) Tick() {
	if k.rdb.copy.Load() == nil && k.aof.copy.Load() == nil && k.imports.copy.Load() == nil || !k.mu.TryLock() {
		return
	}
	k.wg.Go(func() {
		defer k.mu.Unlock()
		k.rdb.expire()
		k.aof.expire()
		k.imports.expire()
	})
}
