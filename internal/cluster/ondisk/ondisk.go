// Package ondisk tells the cluster which writes a node has on its own disk.
//
// With cluster-safe-writes, a node that restarts stays in the in-sync set only if its files have
// every write that it has confirmed. Tracker finds out whether that is so, and keeps the answer
// in nodes.conf through package bus.
package ondisk

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/cluster/bus"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/durable/ack"
	"github.com/skeindb/skein/internal/durable/aof"
	"github.com/skeindb/skein/internal/durable/changelog"
)

// Options are what New needs.
type Options struct {
	Config  *config.Config
	Log     *slog.Logger
	FS      disk.FS
	Clock   *clock.Clock
	Engine  *engine.Engine
	Changes *changelog.Log
	// Ack is the node's rule for acknowledging writes. The Tracker controls its RequireDisk, and
	// uses its AOF and Repl once the node has started.
	Ack *ack.Policy
}

// Tracker follows whether the node's files have every write that it has confirmed, and an offset
// that they have reached. It is safe for concurrent use.
//
// nodes.conf must never claim more than is true. So the node first begins to confirm only what is
// on disk, and records that once the disk has caught up. It withdraws the record before it stops
// waiting for the disk.
type Tracker struct {
	o    Options
	bus  *bus.Bus // nil on a standalone node
	mark aof.SyncMark

	complete  atomic.Bool   // the disk has all that the node has confirmed, or it has shut down cleanly
	offset    atomic.Int64  // of a write that the files have; 0: unknown
	truncated atomic.Uint64 // the incarnation whose AOF was too short at startup; 0: none

	mu     sync.Mutex // held while the fields change, until nodes.conf is saved
	goal   int64      // the offset at which the disk has caught up
	sample int64      // of the last write at the last tick
	toldAt time.Time
}

// New returns a Tracker that follows changes of the configuration. Call it before the hooks that
// apply them to the append-only file are registered: a promise must be withdrawn first.
func New(o Options) *Tracker {
	t := &Tracker{o: o, mark: aof.SyncMark{FS: o.FS, Path: o.Config.Path(o.Config.ClusterConfigFile.Get()) + ".synced"}}
	t.o.Ack.RequireDisk.Store(t.alwaysSynced())
	t.complete.Store(t.alwaysSynced())
	t.o.Config.OnChanges(func([]config.Change) error {
		if t.alwaysSynced() || t.bus == nil {
			return nil
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		if !t.stopAwaitingDisk() {
			return errors.New("With cluster-safe-writes this change must first be recorded in the cluster configuration, which cannot be saved")
		}
		return nil
	}, "appendonly", "appendfsync", "no-appendfsync-on-rewrite")
	return t
}

// alwaysSynced reports whether the settings put every write on the disk before it is answered.
func (t *Tracker) alwaysSynced() bool {
	c := t.o.Config
	return c.AppendOnly.Get() && c.AppendFsync.Get() == config.FsyncAlways && !c.NoAppendfsyncOnRewrite.Get()
}

// SetBus connects the Tracker to the cluster. Call it before the node starts.
func (t *Tracker) SetBus(b *bus.Bus) { t.bus = b }

// Describe fills in the settings through which the state machine learns about the files.
func (t *Tracker) Describe(set *model.Settings) {
	set.DurableData, set.DataOffset, set.TruncatedLife = t.complete.Load(), uint64(t.offset.Load()), t.truncated.Load()
}

// Close closes the sync mark.
func (t *Tracker) Close() { t.mark.Close() }

// stopAwaitingDisk lets the node confirm what is not on its disk, and reports whether nodes.conf
// could be told so. The caller holds mu.
func (t *Tracker) stopAwaitingDisk() bool {
	if t.complete.Swap(false) {
		if !t.bus.Reconfigure() && t.o.Config.ClusterSafeWrites.Get() {
			t.complete.Store(true)
			t.bus.Reconfigure()
			return false
		}
	}
	t.o.Ack.RequireDisk.Store(false)
	return true
}

// aofFailing reports whether this primary has writes that it cannot put on its disk.
func (t *Tracker) aofFailing() bool {
	durable, _ := t.o.Ack.AOF.Durable()
	return t.o.Engine.Gates.Closed(gate.Misconf) && !t.o.Ack.Repl.IsReplica() && durable < t.o.Changes.LastWrite()
}

// Tick tells the cluster what is new about the files. It does not wait for that.
func (t *Tracker) Tick() {
	if t.bus == nil || !t.o.Config.ClusterSafeWrites.Get() || !t.alwaysSynced() || !t.mu.TryLock() {
		return
	}
	var tell func()
	switch failing := t.aofFailing(); {
	case failing && t.o.Ack.RequireDisk.Load() && t.bus.Saved():
		tell = func() { t.stopAwaitingDisk() } // so that reads can go on
	case !failing && t.noteFiles():
		tell = func() { t.bus.Reconfigure() }
	default:
		t.mu.Unlock()
		return
	}
	t.toldAt = t.o.Clock.Now()
	go func() { // Reconfigure returns at the latest when the bus is closed
		defer t.mu.Unlock()
		tell()
	}()
}

// noteFiles updates the fields, and reports whether nodes.conf is to be saved.
func (t *Tracker) noteFiles() bool {
	durable, on := t.o.Ack.AOF.Durable()
	sample := t.sample
	t.sample = t.o.Changes.LastWrite()
	switch {
	case !on || durable < 0:
	case !t.o.Ack.RequireDisk.Swap(true):
		t.goal = t.o.Changes.Offset()
	case !t.complete.Load():
		t.complete.Store(durable >= t.goal)
		return t.complete.Load()
	case sample != 0 && sample != t.offset.Load() && sample <= min(durable, t.sample) && t.o.Changes.Position().State == changelog.Known &&
		t.o.Clock.Since(t.toldAt) >= max(t.o.Config.NodeTimeout()/4, time.Second):
		t.offset.Store(sample)
		return true
	}
	return false
}

// RecordCleanShutdown notes in nodes.conf that the files have everything that this node has ever confirmed.
// Nothing may be confirmed from here on.
func (t *Tracker) RecordCleanShutdown() {
	if t.bus == nil || !t.o.Config.ClusterSafeWrites.Get() {
		return
	}
	offset := t.o.Changes.LastWrite()
	if t.o.Ack.Repl.IsReplica() {
		_, offset = t.o.Changes.LastChange()
	}
	if !t.o.Engine.Gates.Closed(gate.Recovery) && t.o.Changes.Position().State == changelog.Known {
		t.offset.Store(offset)
	}
	t.complete.Store(true)
	if t.bus.Reconfigure() { // the exact offset makes the mark needless, and holds for data files of any kind
		t.mark.Remove()
	}
}

// CheckSyncMark finds out, before the AOF is loaded, whether it has lost writes that were synced.
func (t *Tracker) CheckSyncMark() {
	if t.bus == nil || !t.o.Config.ClusterSafeWrites.Get() {
		return
	}
	incarnation, synced, err := t.mark.Read()
	if err != nil {
		t.o.Log.Warn("Cannot check whether the append-only file has all writes that were synced", "err", err)
		return
	}
	if found := t.o.Ack.AOF.EndOnDisk(); incarnation != 0 && found.Before(synced) {
		t.truncated.Store(incarnation)
	}
}

// WriteSyncMark records how far the AOF is synced (aof.Options.OnFsync). The record of a loss
// stays until nodes.conf has another incarnation ID.
func (t *Tracker) WriteSyncMark(end aof.End) {
	if t.bus == nil || !t.alwaysSynced() {
		return
	}
	incarnation := t.bus.View().Safe.Life
	if incarnation == 0 || incarnation == t.truncated.Load() {
		return
	}
	if err := t.mark.Write(incarnation, end); err != nil {
		t.o.Log.Warn("Cannot record how far the append-only file is synced. Later damage to its end may go unnoticed", "err", err)
	}
}
