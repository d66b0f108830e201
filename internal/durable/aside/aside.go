// Package aside keeps a node's data files when the node replaces them on evidence that may be
// wrong: after a full sync, after a restart, or when it has lost slots. It sets them aside, as
// dump.rdb.aside and appendonlydir.aside, so that an operator can go back.
//
// Files are set aside at the last moment, just before the save or the rewrite that replaces them.
// Until then they stay in place, so a crash leaves the node with the data that it had. If they cannot
// be set aside, that save or rewrite fails.
//
// Read aside.go (when files are kept), shelf.go (how, and for how long), stamp.go (which files the
// node has written itself), imports.go and info.go. Any goroutine may call the methods of Keeper. Its
// locks are held during disk operations, so nobody takes them under slot locks.
package aside

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/durable/aof"
	"github.com/skeindb/skein/internal/durable/snapshot"
)

// Options are what New needs.
type Options struct {
	Config *config.Config
	Log    *slog.Logger
	FS     disk.FS
	Clock  *clock.Clock
	Data   *snapshot.Dataset
}

// Keeper decides which files of one node are set aside. It implements persist.Guard and aof.Guard.
type Keeper struct {
	o        Options
	drops    atomic.Int64 // how often the data in memory was dropped for a full sync
	restored atomic.Bool  // see Restored
	wg       sync.WaitGroup

	// deleting is held while a copy is made before keys are deleted, so that a second deletion which
	// relies on that copy waits for it. It is taken before mu.
	deleting   sync.Mutex
	deletions  burst
	lastImport importCopy

	mu                sync.Mutex
	rdb, aof, imports shelf
	// Why the present files are at risk; nil: the next save or rewrite continues them.
	rdbRisk, aofRisk *risk
	own              ownFiles
	firstSave        bool // the RDB file has not been replaced since the start
	oldLog           bool // the append-only file on disk was not loaded, so saves leave it behind
}

// risk describes files whose data the node has dropped from memory.
type risk struct {
	reason string
	keys   int   // in the files
	memory int64 // as in note
	always bool  // they are kept even if their replacement has as many keys
	drops  int64 // Keeper.drops from which on saves show the new data
}

// Reasons, as the log and INFO give them. They complete "The data was set aside because".
const (
	otherHistory = "a full sync brought another replication history"
	fewerSynced  = "a full sync brought far fewer keys"
	fewerSaved   = "the first save after the start had far fewer keys"
	notLoaded    = "the node replaced a file that it had not loaded"
	slotsLost    = "the node deleted keys of slots that another node owns"
	importBroke  = "a slot migration was interrupted"
)

// farMore reports whether a is more than twice b.
func farMore[T int | int64](a, b T) bool { return a > 2*b }

// manyOf reports whether part is at least a tenth of all. An ordinary failover loses fewer keys.
func manyOf(part, all int) bool { return part > 0 && 10*part >= all }

// New returns a Keeper. Call Open before the node loads its data.
func New(o Options) *Keeper {
	k := &Keeper{o: o, firstSave: true}
	k.rdb.o, k.aof.o, k.imports.o = &k.o, &k.o, &k.o
	return k
}

// Close waits for the deletion of expired copies.
func (k *Keeper) Close() { k.wg.Wait() }

func (k *Keeper) enabled() bool { return k.o.Config.SetAsideTTL.Get() > 0 }

// persistent reports whether the node is meant to have its data on disk.
func (k *Keeper) persistent() bool {
	return len(k.o.Config.Save.Get()) > 0 || k.o.Config.AppendOnly.Get()
}

func (k *Keeper) keys() (n int) {
	st := k.o.Data.Engine.Store
	for i := range st.DBs() {
		n += st.DB(i).Keys()
	}
	return n
}

// FullSync describes a snapshot that is about to replace the data in memory.
type FullSync struct {
	SameHistory bool // it has the replication ID of the present data, and no smaller offset
	Keys        int  // -1 if it is loaded while it arrives
	Logged      bool // the append-only file has the present data
}

// BeforeFullSync is called while the node still has its old data. If the files lack most of that, or
// lack some and many keys are about to be lost, it writes a snapshot aside.
// After an error the data must not be dropped.
func (k *Keeper) BeforeFullSync(ctx context.Context, s FullSync) error {
	keys := k.keys()
	if !k.enabled() || !k.persistent() || s.Logged || keys == 0 || k.o.Data.Engine.Dirty() == 0 {
		return nil
	}
	k.mu.Lock()
	saved := k.own.rdbKeys()
	k.mu.Unlock()
	n := note{Reason: otherHistory, Keys: keys, Shrunk: farMore(keys, s.Keys)}
	if s.Keys >= 0 {
		n.Lost = keys - s.Keys
	}
	switch {
	case n.Shrunk && s.Keys >= 0:
		n.Reason = fewerSynced
	case s.SameHistory || !farMore(keys, saved) && !manyOf(n.Lost, keys):
		return nil
	}
	return k.keepMemory(ctx, n)
}

// Dropping is called when a full sync drops the data in memory. No snapshot of that data can begin
// any more.
func (k *Keeper) Dropping(s FullSync) {
	k.mu.Lock()
	defer k.mu.Unlock()
	drops := k.drops.Add(1)
	threaten := func(r **risk, keys int) {
		if *r == nil { // else the files still hold what an earlier sync has dropped
			*r = &risk{reason: fewerSynced, keys: keys, memory: k.o.Data.Engine.Store.Heap.Used(), drops: drops}
		}
		if !s.SameHistory {
			(*r).reason, (*r).always = otherHistory, true
		}
	}
	threaten(&k.aofRisk, k.keys()) // also while appendonly is off: switching it on replaces the files
	if s.Logged && !farMore(k.own.rdbKeys(), k.keys()) || k.own.superseded {
		k.firstSave = false // a better copy is kept
	} else {
		threaten(&k.rdbRisk, k.own.rdbKeys())
	}
}

// BeforeDelete is called before the node deletes so many keys, of slots that it has lost without a
// migration. It keeps the whole data set. The caller holds no slot locks.
func (k *Keeper) BeforeDelete(ctx context.Context, deleted int) {
	if !k.enabled() || !k.persistent() || deleted == 0 {
		return
	}
	k.deleting.Lock()
	defer k.deleting.Unlock()
	keys := k.keys()
	if !k.deletions.needsCopy(k.o.Clock.Now(), deleted, keys) {
		return
	}
	if k.o.Config.AppendOnly.Get() || k.o.Data.Engine.Dirty() > 0 {
		err := k.keepMemory(ctx, note{Reason: slotsLost, Keys: keys, Lost: deleted, Shrunk: farMore(keys, keys-deleted)})
		if err == nil {
			return
		}
		k.o.Log.Warn("The keys of slots that another node owns are deleted without a copy", "keys", deleted, "err", err)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.rdbRisk == nil {
		k.rdbRisk = &risk{reason: slotsLost, keys: k.own.rdbKeys(), always: true}
	}
}

// keepMemory sets a snapshot of the data in memory aside.
func (k *Keeper) keepMemory(ctx context.Context, n note) error {
	staged := k.rdbPath() + suffix + ".new"
	defer k.o.FS.Remove(staged)
	if err := k.writeSnapshot(ctx, staged); err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	kept, err := k.rdb.put(k.rdbPlace(staged), n)
	if kept && !farMore(k.own.rdbKeys(), n.Keys) {
		k.own.superseded, k.firstSave, k.rdbRisk = true, false, nil
	}
	return err
}

func (k *Keeper) writeSnapshot(ctx context.Context, path string) error {
	c := k.o.Config
	defer k.o.Data.Engine.Store.Preempt(store.ForSave, "the data set is being set aside")()
	file, err := disk.Create(k.o.FS, path, "", true)
	if err != nil {
		return fmt.Errorf("aside: %w", err)
	}
	err = k.o.Data.Write(ctx, file.Syncing(), snapshot.Options{Compress: c.RDBCompression.Get(), Checksum: true, Undelayed: true, Version: int(c.RDBVersion.Get())})
	if err != nil {
		file.Abort()
		return fmt.Errorf("aside: write %s: %w", path, err)
	}
	if err := file.Commit(); err != nil {
		return fmt.Errorf("aside: %w", err)
	}
	return nil
}

// SaveCut implements persist.Guard.
func (k *Keeper) SaveCut() (replace func(commit func() error) error) {
	keys, drops := k.keys(), k.drops.Load()
	return func(commit func() error) error {
		k.mu.Lock()
		defer k.mu.Unlock()
		r := k.rdbRisk
		if r != nil && drops < r.drops { // this save shows the data from before the full sync
			r = nil
		}
		if n, keep := k.judgeRDB(r, keys); keep {
			if _, err := k.rdb.put(k.rdbPlace(k.rdbPath()), n); err != nil {
				return err
			}
		}
		k.removeStamp()
		if err := commit(); err != nil {
			k.rdb.separate(k.rdbPlace(k.rdbPath()))
			return err
		}
		if k.firstSave = false; r != nil {
			k.rdbRisk = nil
		} else if k.rdbRisk != nil {
			k.rdbRisk.keys = keys
		}
		k.saved(keys)
		return nil
	}
}

// judgeRDB reports whether the RDB file is to be kept before one with so many keys replaces it. r
// may be nil. The caller holds mu.
func (k *Keeper) judgeRDB(r *risk, keys int) (n note, keep bool) {
	now := k.stampOf(k.rdbPath())
	if !k.enabled() || now == nil {
		return n, false
	}
	if !now.sameContent(k.own.RDB) || k.own.Unlogged && !k.oldLog {
		old, readable := k.countKeys()
		n = note{Reason: notLoaded, Keys: old, Lost: old - keys, Shrunk: !readable || farMore(old, keys)}
		return n, n.Shrunk || old > 0 && !k.own.unknown
	}
	n = note{Reason: fewerSaved, Keys: k.own.rdbKeys(), Lost: k.own.rdbKeys() - keys, Shrunk: farMore(k.own.rdbKeys(), keys)}
	if r != nil {
		n.Reason = r.reason
		return n, n.Shrunk || r.always && n.Keys > 0
	}
	return n, n.Shrunk && k.firstSave && k.o.Data.Engine.FlushAlls() == 0
}

// countKeys reads the RDB file.
func (k *Keeper) countKeys() (keys int, readable bool) {
	f, err := disk.Open(k.o.FS, k.rdbPath())
	if err != nil {
		return 0, false
	}
	defer f.Close()
	keys, err = rdb.Survey(rdb.NewReader(f), k.o.Data.Engine.Store, &rdb.LoadOptions{Indexes: k.o.Data.Indexes.Check})
	return keys, err == nil
}

// BeforeReplace implements aof.Guard.
func (k *Keeper) BeforeReplace(old aof.Files, own bool) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	n, keep := note{Reason: notLoaded, Shrunk: true}, !own
	if r := k.aofRisk; r != nil && own {
		n = note{Reason: r.reason, Keys: r.keys, Lost: r.keys - k.keys(), Memory: r.memory, Shrunk: farMore(r.keys, k.keys())}
		keep = n.Shrunk || r.always && r.keys > 0
	}
	if keep && k.enabled() && len(old.Names) > 0 {
		if _, err := k.aof.put(k.aofPlace(old), n); err != nil {
			return err
		}
	}
	if k.oldLog && k.own.Unlogged {
		k.own.Unlogged = false
		k.writeStamp(false)
	}
	k.aofRisk, k.oldLog = nil, false
	return nil
}
