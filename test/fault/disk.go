package fault

import (
	"cmp"
	"io/fs"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/base/disk/disktest"
	"github.com/skeindb/skein/test/fault/memnet"
)

// syncTime is how long an fsync takes on a healthy disk.
const syncTime = 500 * time.Microsecond

// machineDisk is a machine's disk.
type machineDisk struct {
	files     *disktest.FS
	delay     time.Duration // added to each fsync
	onlyAOF   bool          // other files have no delay
	slowest   time.Duration // the longest delay so far
	failure   string        // a key of diskFailures; "" if the disk works
	hasFailed bool          // at any time
	damaged   bool          // the server may refuse to load the data files
	backup    *backup
	aofSyncs  syncRun

	aofSyncFailed bool // since the last call of noteFailedSync
}

// diskFailures gives the error of each operation for each kind of failure.
var diskFailures = map[string]func(op, path string) error{
	"full": func(op, path string) error {
		// nodes.conf is replaced within the space that it has.
		if (op == "write" || op == "open") && !strings.Contains(path, "nodes.conf") {
			return syscall.ENOSPC
		}
		return nil
	},
	"fsync": func(op, _ string) error {
		if op == "sync" || op == "syncdir" {
			return syscall.EIO
		}
		return nil
	},
	"read-only": func(string, string) error { return syscall.EROFS },
}

func (d *machineDisk) setFailure(kind string) {
	d.failure, d.hasFailed = kind, d.hasFailed || kind != ""
	d.files.Fail(diskFailures[kind])
}

func (d *machineDisk) faulty() bool { return d.delay > 0 || d.failure != "" }

func (d *machineDisk) powerOff(rnd *rand.Rand) {
	d.files.Crash(rnd)
	d.setFailure(d.failure)
}

// A fileSet names the files that a step damages: rdb, aof, data (both), nodes.conf or all.
type fileSet string

func (s fileSet) has(kind fileSet) bool {
	return s == kind || s == "all" || s == "data" && kind != "nodes.conf"
}

const aofDir = "/appendonlydir"

// paths returns the files of a set that exist, sorted.
func (d *machineDisk) paths(set fileSet) (paths []string) {
	top, _ := d.files.ReadDir("/")
	for _, name := range top {
		if set.has("rdb") && name == "dump.rdb" || set.has("nodes.conf") && strings.HasPrefix(name, "nodes.conf") {
			paths = append(paths, "/"+name)
		}
	}
	if set.has("aof") {
		parts, _ := d.files.ReadDir(aofDir)
		for _, name := range parts {
			paths = append(paths, aofDir+"/"+name)
		}
	}
	return paths
}

// offline changes files while no server runs, on a disk that works, and makes the names durable.
func (d *machineDisk) offline(change func()) {
	d.files.Fail(nil)
	change()
	d.files.SyncDir("/")
	d.files.SyncDir(aofDir)
	d.setFailure(d.failure)
}

func (d *machineDisk) remove(set fileSet) {
	d.offline(func() {
		for _, path := range d.paths(set) {
			d.files.Remove(path)
		}
	})
}

// truncate keeps a percentage of dump.rdb, or of the AOF's last incremental file.
func (d *machineDisk) truncate(set fileSet, percent int) {
	paths := slices.DeleteFunc(d.paths(set), func(path string) bool { return set == "aof" && !strings.HasSuffix(path, ".incr.aof") })
	if len(paths) == 0 {
		return
	}
	path := paths[len(paths)-1]
	content, _ := disk.ReadFile(d.files, path)
	d.offline(func() { d.put(path, content[:len(content)*percent/100]) })
	d.damaged = d.damaged || set == "rdb"
}

func (d *machineDisk) put(path string, content []byte) {
	f, err := d.files.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		panic(err)
	}
	f.Write(content)
	f.Sync()
	f.Close()
}

// backup is a copy of all files, taken at one instant.
type backup struct {
	at       time.Duration
	disk     *machineDisk
	rdb, aof watermarks
}

// copyTo replaces a set of files on another disk with those of d.
func (d *machineDisk) copyTo(to *machineDisk, set fileSet) {
	to.remove(set)
	to.offline(func() {
		for _, path := range d.paths(set) {
			if strings.HasPrefix(path, aofDir) {
				to.files.Mkdir(aofDir)
			}
			content, _ := disk.ReadFile(d.files, path)
			to.put(path, content)
		}
	})
	to.damaged = to.damaged || d.damaged
}

// processFS is the disk as one process sees it. Every change waits while the process is paused,
// and for ever once it is dead.
type processFS struct {
	*machineDisk
	proc *memnet.Process
}

func (p processFS) fs() *disktest.FS {
	p.proc.Wait()
	return p.files
}

// awaitSync takes the time of an fsync. A long one ends within a second of the disk's repair.
func (p processFS) awaitSync(path string) {
	if p.aofSyncs.counts(path) {
		p.aofSyncs.begin()
		defer p.aofSyncs.end(path)
	}
	left := syncTime
	if !p.onlyAOF || strings.HasSuffix(path, ".aof") || strings.HasSuffix(path, ".incr") { // after a full sync, it was opened under a temporary name
		left += p.delay
	}
	for ; left > time.Second && p.delay > 0; left -= time.Second {
		time.Sleep(time.Second)
	}
	if left <= time.Second {
		time.Sleep(left)
	}
	p.proc.Wait()
}

// slowestRead bounds the delay of a read from the file of maxdisk, because the checks expect a node with a slow disk to serve reads.
const slowestRead = 2 * time.Millisecond

// openScratch makes the file of maxdisk, which is as slow and as faulty as the machine's other files. While those fail, so does
// the first read at each offset. A second failure would end the process of the test.
func (p processFS) openScratch(string) (disk.Scratch, error) {
	file := new(disktest.Scratch)
	file.Before(func(op string) error {
		if op == "read" {
			time.Sleep(min(p.delay, slowestRead))
			return nil
		}
		p.awaitSync("values")
		if fail := diskFailures[p.failure]; fail != nil {
			return cmp.Or(fail("write", "values"), fail("sync", "values"))
		}
		return nil
	})
	return &flakyScratch{Scratch: file, p: p}, nil
}

type flakyScratch struct {
	disk.Scratch
	p      processFS
	failed sync.Map // offsets
}

func (s *flakyScratch) Read(b []byte, at int64) error {
	if diskFailures[s.p.failure] != nil {
		if _, before := s.failed.LoadOrStore(at, true); !before {
			return syscall.EIO
		}
	}
	return s.Scratch.Read(b, at)
}

func (p processFS) Rename(from, to string) error                 { return p.fs().Rename(from, to) }
func (p processFS) Exchange(a, b string) error                   { return p.fs().Exchange(a, b) }
func (p processFS) Remove(path string) error                     { return p.fs().Remove(path) }
func (p processFS) MkdirAll(path string, perm fs.FileMode) error { return p.fs().MkdirAll(path, perm) }
func (p processFS) ReadDir(path string) ([]string, error)        { return p.fs().ReadDir(path) }
func (p processFS) Stat(path string) (int64, error)              { return p.fs().Stat(path) }

func (p processFS) SyncDir(path string) error {
	p.awaitSync(path)
	return p.files.SyncDir(path)
}

func (p processFS) OpenFile(path string, flag int, perm fs.FileMode) (disk.File, error) {
	f, err := p.fs().OpenFile(path, flag, perm)
	if err != nil {
		return nil, err
	}
	return processFile{f, p}, nil
}

type processFile struct {
	disk.File
	fs processFS
}

func (f processFile) Write(b []byte) (int, error) {
	f.fs.proc.Wait()
	if strings.Contains(f.Name(), ".incr") {
		f.fs.aofSyncs.noteWrite()
	}
	return f.File.Write(b)
}

func (f processFile) Truncate(size int64) error {
	f.fs.proc.Wait()
	return f.File.Truncate(size)
}

func (f processFile) Sync() error {
	f.fs.awaitSync(f.Name())
	err := f.File.Sync()
	f.fs.aofSyncFailed = f.fs.aofSyncFailed || err != nil && strings.Contains(f.Name(), ".incr")
	return err
}
