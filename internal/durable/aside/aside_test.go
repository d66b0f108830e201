package aside

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/base/disk/disktest"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/durable/aof"
	"github.com/skeindb/skein/internal/durable/changelog"
	"github.com/skeindb/skein/internal/durable/persist"
	"github.com/skeindb/skein/internal/durable/provenance"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

// node is a standalone node with save points, whose saves its Keeper guards.
type node struct {
	*labtest.Node
	k  *Keeper
	fs *disktest.FS
}

// newNode returns a node that has so many keys in its RDB file, and so many in memory.
func newNode(t *testing.T, saved, keys int) *node {
	f := labtest.NewDisk()
	n := &node{Node: labtest.New(t, f, 16<<20), fs: f}
	t.Cleanup(n.Close)
	n.k = New(Options{Config: n.Conf, Log: n.Log, FS: f, Clock: new(clock.Clock), Data: n.Dataset})
	n.Saver = persist.New(persist.Options{Data: n.Dataset, Config: n.Conf, Log: n.Log, FS: f, Guard: n.k})
	n.Set("stop-writes-on-bgsave-error", "no")
	n.Serve()
	n.k.Open(aof.Files{}, false)
	n.k.Loaded(aof.Files{})
	n.Changes.StartBacklog(1 << 16)
	n.Changes.UpdateEngine()
	n.resize(saved)
	n.save()
	n.resize(keys)
	return n
}

// resize adds or deletes keys, all in the slot of "a".
func (n *node) resize(keys int) {
	c := n.Client()
	for i := n.k.keys(); i < keys; i++ {
		c.Do(fmt.Sprintf("SET {a}%d value", i))
	}
	for i := n.k.keys(); i > keys; i-- {
		c.Do(fmt.Sprintf("DEL {a}%d", i-1))
	}
}

func (n *node) save() bool { return n.Client().Do("SAVE") == "+OK" }

// fullSync replaces the data as a replica does, unless the Keeper objects.
func (n *node) fullSync(s FullSync) {
	if n.k.BeforeFullSync(n.T.Context(), s) == nil {
		n.k.Dropping(s)
		n.resize(max(s.Keys, 0))
		n.Changes.Clear()
		n.Changes.Adopt(changelog.NewID(), 0, 0, 1<<16)
		n.Changes.SetAncestors(s.Ancestry)
	}
}

func (n *node) history() changelog.Ancestry { return changelog.Ancestry{n.Changes.DataPoint()} }

func (n *node) loseSlots(keys int) {
	n.k.BeforeDelete(n.T.Context(), keys)
	n.resize(n.k.keys() - keys)
}

// keysIn counts the keys of the file whose name is that of the RDB file with an ending. A missing file has none.
func (n *node) keysIn(ending string) int {
	content, err := disk.ReadFile(n.fs, n.k.rdbPath()+ending)
	if err != nil {
		return 0
	}
	file, err := rdb.Survey(rdb.NewReader(bytes.NewReader(content)), n.E.Store, &rdb.LoadOptions{})
	if err != nil {
		n.T.Errorf("dump.rdb%s: %v", ending, err)
	}
	return file.Keys
}

// putBackup replaces the RDB file by another node's.
func (n *node) putBackup(keys int) {
	content, err := disk.ReadFile(newNode(n.T.(*testing.T), keys, keys).fs, n.k.rdbPath())
	if err = errors.Join(err, disk.AtomicWrite(n.fs, n.k.rdbPath(), content, true)); err != nil {
		n.T.Fatal(err)
	}
}

func TestWhatIsSetAside(t *testing.T) {
	brings := func(keys int) func(*node) { return func(n *node) { n.fullSync(FullSync{Keys: keys}) } }
	continues := func(n *node) { n.fullSync(FullSync{Keys: 1, Ancestry: n.history()}) }
	for _, tt := range []struct {
		name        string
		saved, keys int
		event       func(*node) // a save follows
		want        int         // keys in the copy
	}{
		{"clients delete keys", 20, 1, func(*node) {}, 0},
		{"a sync continues the history", 20, 21, continues, 0},
		{"of a restored backup", 20, 20, func(n *node) {
			n.putBackup(21)
			n.k.Loaded(aof.Files{})
			n.fullSync(FullSync{Keys: 30, Ancestry: n.history()})
		}, 21},
		{"of files that may be one", 20, 20, func(n *node) { n.k.Loaded(aof.Files{}); continues(n) }, 20},
		{"a sync brings another history", 20, 21, brings(21), 20},
		{"and most keys are unsaved", 5, 21, brings(21), 21},
		{"and a tenth is lost", 20, 21, brings(18), 21},
		{"and most are lost", 20, 21, brings(1), 21},
		{"of unknown size", 5, 21, brings(-1), 21},
		{"a second sync continues the first", 20, 20, func(n *node) { brings(20)(n); continues(n) }, 20},
		{"the AOF has the old data", 20, 21, func(n *node) { n.fullSync(FullSync{Logged: true}) }, 0},
		{"but the RDB file has far more", 20, 2, func(n *node) { n.fullSync(FullSync{Logged: true}) }, 20},
		{"the RDB file has far more than memory", 20, 2, brings(0), 20},
		{"a sync lacks only writes after the save", 20, 20, func(n *node) {
			saved := n.history()
			n.resize(21)
			n.fullSync(FullSync{Keys: 20, Ancestry: saved})
		}, 0},
		{"an older save ends after the sync", 20, 20, func(n *node) {
			replace := n.k.SaveCut()
			brings(1)(n)
			replace(func() error { n.putBackup(21); return nil })
		}, 21},
		{"a failover follows a loss", 20, 20, func(n *node) { brings(5)(n); n.save(); brings(5)(n) }, 20},
		{"a small loss follows a large one", 200, 200, func(n *node) { brings(5)(n); n.save(); brings(0)(n) }, 200},
		{"a loss follows a failover", 200, 200, func(n *node) { brings(200)(n); n.save(); n.resize(5); n.save(); brings(0)(n) }, 5},
		{"saved slots are lost", 20, 20, func(n *node) { n.loseSlots(1) }, 20},
		{"unsaved slots are lost", 20, 21, func(n *node) { n.loseSlots(1) }, 21},
		{"the AOF is newer than the RDB file", 5, 21, func(n *node) {
			n.Set("appendonly", "yes")
			n.E.AddDirty(-n.E.Dirty()) // as after a start
			n.loseSlots(1)
		}, 21},
		{"slots are lost one after another", 20, 21, func(n *node) { n.loseSlots(1); n.loseSlots(1) }, 21},
		{"empty slots are lost", 20, 21, func(n *node) { n.loseSlots(0) }, 0},
		{"an operator puts a backup in place", 20, 20, func(n *node) { n.putBackup(7) }, 7},
		{"the loaded AOF had far fewer keys", 20, 2, func(n *node) {
			n.Changes.Clear()
			n.k.Loaded(aof.Files{Dir: "data", Names: []string{"base"}})
		}, 20},
		{"a loaded backup loses most keys before its first save", 20, 20, func(n *node) {
			n.putBackup(21)
			n.k.Loaded(aof.Files{})
			n.resize(2)
		}, 21},
		{"the operator has moved a better copy away", 200, 200, func(n *node) {
			brings(5)(n)
			n.save()
			n.fs.Remove(n.k.rdbPath() + suffix)
			brings(5)(n)
		}, 5},
		{"set-aside-ttl is 0", 20, 21, func(n *node) { n.Set("set-aside-ttl", "0"); n.loseSlots(1); brings(1)(n) }, 0},
		{"the node has no persistence", 0, 21, func(n *node) { n.Set("save", ""); n.loseSlots(1); brings(1)(n) }, 0},
	} {
		n := newNode(t, tt.saved, tt.keys)
		if tt.event(n); !n.save() || n.keysIn(suffix) != tt.want {
			t.Errorf("%s: the copy has %d keys, want %d\n%s", tt.name, n.keysIn(suffix), tt.want, n.Book)
		}
	}
}

// Each operation of the disk fails in turn. Afterwards the node has its old keys in memory, or durably in a file.
func TestDiskErrorLosesNoOldData(t *testing.T) {
	for _, tt := range []struct {
		name        string
		saved, keys int
		event       func(*node)
	}{
		{"a sync drops saved keys", 10, 10, func(n *node) { n.fullSync(FullSync{Keys: 1}) }},
		{"a sync drops unsaved keys", 1, 10, func(n *node) { n.fullSync(FullSync{Keys: 1}) }},
		{"slots are lost", 10, 11, func(n *node) { n.loseSlots(9) }},
	} {
		for _, reading := range []bool{false, true} {
			for nth, failed := 1, true; failed; nth++ {
				n := newNode(t, tt.saved, tt.keys)
				unreadable, at := disktest.FailRead(n.fs, nth), n.fs.Ops()+nth
				if reading {
					n.k.o.FS = unreadable
				} else {
					n.fs.FailAt(nth, syscall.ENOSPC)
				}
				tt.event(n)
				n.save()
				failed = unreadable.Repair() || !reading && n.fs.Ops() >= at
				n.save()
				n.fs.Crash(rand.New(rand.NewPCG(1, uint64(nth))))
				if max(n.k.keys(), n.keysIn(""), n.keysIn(suffix)) < 10 {
					t.Errorf("%s, and operation %d fails (reading: %v): the keys are gone\n%s", tt.name, nth, reading, n.Book)
				}
				n.Close()
			}
		}
	}
}

func TestAppendOnlyFileIsReplacedOnlyWithACopy(t *testing.T) {
	for _, tt := range []struct{ own, synced, kept bool }{{true, false, false}, {true, true, true}, {false, false, true}} {
		n, log := newNode(t, 0, 10), aof.Files{Dir: "data", Names: []string{"manifest"}}
		if err := disk.AtomicWrite(n.fs, "data/manifest", []byte("old"), true); err != nil {
			t.Fatal(err)
		}
		if tt.synced {
			n.fullSync(FullSync{Logged: true})
		}
		n.fs.FailAt(1, syscall.ENOSPC)
		first, second := n.k.BeforeReplace(log, tt.own), n.k.BeforeReplace(log, tt.own)
		if got, _ := disk.ReadFile(n.fs, "data.aside/manifest"); (first != nil) != tt.kept || second != nil || (string(got) == "old") != tt.kept {
			t.Errorf("%+v: on a full disk %v, then %v, and the copy has %q", tt, first, second, got)
		}
	}
}

func TestCopyOfBrokenImports(t *testing.T) {
	n := newNode(t, 0, 0)
	for _, step := range []struct {
		name       string
		pause      time.Duration
		diskFull   bool
		keys, want int
	}{
		{name: "the first", keys: 4, want: 4},
		{name: "another attempt shares its copy", keys: 3, want: 4},
		{name: "a full disk leaves that copy", diskFull: true, keys: 20, want: 4},
		{name: "the next attempt makes up for it", keys: 20, want: 20},
		{name: "a far smaller import leaves it too", pause: burstPause, keys: 2, want: 20},
		{name: "a similar one replaces it", keys: 19, want: 19},
	} {
		n.resize(step.keys)
		if n.k.o.Clock.Move(step.pause); step.diskFull {
			n.fs.Fail(func(_, _ string) error { return syscall.ENOSPC })
		}
		n.k.BeforeDiscardImport(t.Context(), func(visit func(int)) { visit(int(hashslot.Slot([]byte("a")))) })
		n.fs.Fail(nil)
		if got := n.keysIn(".import" + suffix); got != step.want {
			t.Errorf("%s: the copy has %d keys, want %d", step.name, got, step.want)
		}
	}
}

func TestCopyOutlastsALongOutageAndANewFileName(t *testing.T) {
	f := labtest.NewDisk()
	s, at := shelfWithACopy(t, f, "data")
	s.o.Clock.Move(1000 * minNotice)
	s.find(at)
	s.expire()
	_, err := s.put(filePlace("data/other.rdb"+suffix, at.from[0]), note{})
	if got, _ := disk.ReadFile(f, at.path); err != nil || string(got) != "old" {
		t.Errorf("the first copy has %q; error %v", got, err)
	}
}

// A primary with complete files does not wait for its replicas, and one with restored files waits for an operator.
func TestRestartedNodeKnowsWhetherItsFilesAreItsOwn(t *testing.T) {
	var log aof.Files
	restart := func(n *node) {
		n.k = New(n.k.o)
		n.k.Open(log, n.Conf.AppendOnly.Get())
		n.k.Loaded(log)
	}
	write := func(n *node, path, text string) {
		if err := disk.AtomicWrite(n.fs, path, []byte(text), true); err != nil {
			t.Fatal(err)
		}
	}
	restore := func(n *node) {
		n.putBackup(7)
		write(n, "data/incr", "older")
	}
	for _, tt := range []struct {
		name               string
		meanwhile          func(*node) // after a clean shutdown
		complete, restored bool
	}{
		{"nothing happens", func(*node) {}, true, false},
		{"the node runs and crashes", restart, false, false},
		{"and could not write its stamp", func(n *node) { n.fs.FailAt(1, syscall.ENOSPC); restart(n) }, false, false},
		{"it stops without all writes", func(n *node) { restart(n); n.k.Stopped(log, false) }, false, false},
		{"the stamp is damaged", func(n *node) { write(n, n.k.stampPath(), "{") }, false, false},
		{"a backup is restored", restore, false, true},
		{"and the node stops undecided", func(n *node) { restore(n); restart(n); n.k.Stopped(log, true) }, false, true},
		{"and it is accepted", func(n *node) { restore(n); restart(n); n.k.Settled() }, false, false},
	} {
		for _, log = range []aof.Files{{}, {Dir: "data", Names: []string{"incr", "manifest"}}} {
			n := newNode(t, 10, 10)
			n.Set("cluster-enabled", "yes")
			for _, name := range log.Names {
				n.Set("appendonly", "yes")
				write(n, "data/"+name, name)
			}
			n.k.Stopped(log, true)
			tt.meanwhile(n)
			restart(n)
			if got := n.k.Origin(); (got == provenance.Complete) != tt.complete || (got == provenance.Restored) != tt.restored {
				t.Errorf("%s, with the log %v: the files are %v", tt.name, log.Names, got)
			}
		}
	}
}

func TestSmallCopyOfAnUndoneFlushOutlastsFailovers(t *testing.T) {
	undone := &note{Keys: 1, Bytes: 100, Undone: true}
	if !undone.outranks(&note{Keys: 1000, Bytes: 1 << 20, Lost: 1}) || undone.outranks(&note{Keys: 1000, Bytes: 1 << 20, Shrunk: true}) {
		t.Error("the copy must give way to a large loss, and to nothing else")
	}
}
