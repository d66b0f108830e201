package server

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/durable/repl"
)

// safeFiles is what the node tells the cluster about its files, for safe writes: whether they have
// every write that it has confirmed, so that it is still in the in-sync set after a restart, and an
// offset that they have reached.
//
// nodes.conf must never say more than is true. So the node first begins to confirm only what is on
// the disk, and says so once the disk has caught up. It takes that back before it stops to wait.
type safeFiles struct {
	waits     atomic.Bool   // the node confirms only what is on the disk
	complete  atomic.Bool   // ... and the disk has all that it confirmed before; or it has shut down cleanly
	offset    atomic.Int64  // of a write that the files have; 0: unknown
	truncated atomic.Uint64 // the life whose AOF ended too early at the start (syncMark); 0: none

	mu     sync.Mutex // held while the fields change, until nodes.conf is saved
	goal   int64      // the offset at which the disk has caught up
	sample int64      // of the last write at the last tick
	toldAt time.Time
}

// alwaysSynced reports whether the settings put every write on the disk before it is answered.
func (s *Server) alwaysSynced() bool {
	c := s.Config
	return c.AppendOnly.Get() && c.AppendFsync.Get() == config.FsyncAlways && !c.NoAppendfsyncOnRewrite.Get()
}

// followDurability keeps safeFiles true to the settings. Its hook must come before those of the AOF.
func (s *Server) followDurability() {
	f := &s.safeFiles
	s.syncMark.fs, s.syncMark.path = s.files(), s.Config.Path(s.Config.ClusterConfigFile.Get())+".synced"
	f.waits.Store(s.alwaysSynced())
	f.complete.Store(s.alwaysSynced())
	s.Config.OnChanges(func([]config.Change) error {
		if s.alwaysSynced() || s.bus == nil {
			return nil
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		if !s.stopAwaitingDisk() {
			return errors.New("With cluster-safe-writes this change must first be recorded in the cluster configuration, which cannot be saved")
		}
		return nil
	}, "appendonly", "appendfsync", "no-appendfsync-on-rewrite")
}

// stopAwaitingDisk lets the node confirm what is not on its disk, and reports whether nodes.conf
// could be told so. The caller holds safeFiles.mu.
func (s *Server) stopAwaitingDisk() bool {
	f := &s.safeFiles
	if f.complete.Swap(false) {
		s.bus.Reconfigure()
		if s.Config.ClusterSafeWrites.Get() && !s.bus.Saved() {
			f.complete.Store(true)
			s.bus.Reconfigure()
			return false
		}
	}
	f.waits.Store(false)
	return true
}

// awaitsDisk reports whether a read must not show a write that has failed to reach the disk.
func (s *Server) awaitsDisk() bool {
	return s.safeFiles.waits.Load() && s.engine.View().Safe && !s.repl.IsReplica()
}

// aofFailing reports whether this primary has writes that it cannot put on its disk.
func (s *Server) aofFailing() bool {
	durable, _ := s.aof.Durable()
	return s.engine.Gate(engine.GateMisconf) && !s.repl.IsReplica() && durable < s.repl.LastWrite()
}

// tickSafeFiles tells the cluster what is new about the files. It does not wait for that.
func (s *Server) tickSafeFiles() {
	f := &s.safeFiles
	if s.bus == nil || !s.Config.ClusterSafeWrites.Get() || !s.alwaysSynced() || !f.mu.TryLock() {
		return
	}
	var tell func()
	switch failing := s.aofFailing(); {
	case failing && f.waits.Load() && s.bus.Saved():
		tell = func() { s.stopAwaitingDisk() } // so that reads can go on
	case !failing && s.noteFiles():
		tell = s.bus.Reconfigure
	default:
		f.mu.Unlock()
		return
	}
	f.toldAt = s.world.Clock.Now()
	go func() { // Reconfigure returns at the latest when the bus is closed
		defer f.mu.Unlock()
		tell()
	}()
}

// noteFiles updates safeFiles, and reports whether nodes.conf is to be saved.
func (s *Server) noteFiles() bool {
	f := &s.safeFiles
	durable, on := s.aof.Durable()
	sample := f.sample
	f.sample = s.repl.LastWrite()
	switch {
	case !on || durable < 0:
	case !f.waits.Swap(true):
		f.goal = s.repl.Offset()
	case !f.complete.Load():
		f.complete.Store(durable >= f.goal)
		return f.complete.Load()
	case sample != 0 && sample != f.offset.Load() && sample <= min(durable, f.sample) && s.repl.Position().State == repl.Known &&
		s.world.Clock.Since(f.toldAt) >= max(s.Config.NodeTimeout()/4, time.Second):
		f.offset.Store(sample)
		return true
	}
	return false
}

// keepLife notes in nodes.conf that the files have everything that this node has ever confirmed.
// Nothing may be confirmed from here on.
func (s *Server) keepLife() {
	if s.bus == nil || !s.Config.ClusterSafeWrites.Get() {
		return
	}
	offset := s.repl.LastWrite()
	if s.repl.IsReplica() {
		_, offset = s.repl.LastChange()
	}
	if !s.engine.Gate(engine.GateRecovery) && s.repl.Position().State == repl.Known {
		s.safeFiles.offset.Store(offset)
	}
	s.safeFiles.complete.Store(true)
	s.bus.Reconfigure()
	if s.bus.Saved() { // the exact offset makes the mark needless, and holds for data files of any kind
		s.syncMark.close()
		s.syncMark.fs.Remove(s.syncMark.path)
	}
}

// safeReplicas returns how many replicas a safe write needs: a lone primary takes none, unless
// the settings let it.
func (s *Server) safeReplicas() int {
	if s.Config.ClusterSafeAlone.Get() {
		return 0
	}
	return 1
}
