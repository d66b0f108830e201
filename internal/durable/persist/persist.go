// Package persist keeps the data set in an RDB file: SAVE, BGSAVE, save points, the save
// at shutdown, and loading at start. It never forks: a save is a snapshot of the store
// (package store), encoded by package rdb. Package disk writes it to a temporary file
// that replaces the old one when it is complete and synced.
//
// Read persist.go, save.go, synced.go, load.go, commands.go.
package persist

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/rdb"
)

// Options are what a Saver needs.
type Options struct {
	Engine *engine.Engine
	Config *config.Config
	Log    *slog.Logger
	FS     disk.FS
	Used   func() int64 // used_memory, which is recorded in the file
	// Cut calls fn while no data changes, with the place in the replication stream that
	// the data corresponds to, nil if there is none.
	Cut func(fn func(at *rdb.ReplInfo))
	// Busy reports whether the append-only file is being rewritten. A save then has to
	// wait. May be nil.
	Busy func() bool
	// Sending reports whether a snapshot is being sent to replicas, which INFO also shows
	// as a background save. May be nil.
	Sending func() bool
	// AtCut is called at the instant that a saved file shows, and must be quick. The
	// function that it returns is called once the file is in place. Either may be nil.
	AtCut func() (saved func())
	Now   func() time.Time // time.Now if nil
	// Functions returns the sources of all function libraries, LoadFunction loads one
	// from a file, and ClearFunctions removes all.
	Functions      func() [][]byte
	LoadFunction   func(source []byte) error
	ClearFunctions func()
	// Ending returns an error if the node is stopping and a load need not be finished.
	// May be nil.
	Ending func() error
}

// Saver saves and loads the data set of one node. It is safe for concurrent use.
type Saver struct {
	opt Options

	mu        sync.Mutex
	idle      sync.Cond     // signals the end of a save
	running   bool          // a save is being written
	claim     claim         // of the running one
	cancel    func()        // of the running one
	scheduled bool          // by BGSAVE SCHEDULE, or because a save was requested while another ran
	began     time.Time     // of the running one
	lastTook  time.Duration // of the last one in the background, negative if there was none
	lastTry   time.Time
	failed    bool  // the last background save failed, and none has succeeded since
	tries     int64 // saves that were begun
	wg        sync.WaitGroup

	commitMu sync.Mutex   // held while the RDB file is replaced
	kept     atomic.Int64 // snapshots of full syncs that became the RDB file; changed under commitMu

	fullSyncs         atomic.Int64
	savedReplacements int64 // the replacements that need no save any more; under mu

	lastSave atomic.Int64 // Unix seconds of the last successful save, or of the start, for clients
	savedAt  time.Time    // likewise, for save points; under mu

	unfinished atomic.Pointer[disk.Replacement] // what the running save writes to

	loading loadState
}

// New returns a Saver. The present counts as the time of the last save.
func New(o Options) *Saver {
	if o.Now == nil {
		o.Now = time.Now
	}
	s := &Saver{opt: o, lastTook: -time.Second}
	s.idle.L = &s.mu
	s.savedAt = o.Now()
	s.loading.start = s.savedAt // of a load that is announced before its first file
	s.lastSave.Store(s.savedAt.Unix())
	return s
}

// Path returns the path of the data set's file.
func (s *Saver) Path() string { return s.opt.Config.Path(s.opt.Config.DBFilename.Get()) }

// Tick starts a save when a save point is due, or one is scheduled. The cron
// calls it.
func (s *Saver) Tick() {
	if s.opt.Engine.Gate(engine.GateLoading) || s.opt.Engine.Store.Incomplete() || s.busy() {
		return
	}
	s.mu.Lock()
	if s.running {
		s.mu.Unlock()
		return
	}
	due, points := false, s.opt.Config.Save.Get()
	replaced := s.replacements()
	if len(points) == 0 {
		s.savedReplacements = replaced
	}
	since := int64(s.opt.Now().Sub(s.savedAt) / time.Second)
	changes := s.opt.Engine.Dirty()
	if !s.failed || s.opt.Now().Sub(s.lastTry) > retryAfter {
		due = s.scheduled || replaced > s.savedReplacements // or the next start would bring the old data set back
		for _, p := range points {
			if !due && changes >= p.Changes && since > p.Seconds {
				due = true
				s.opt.Log.Info(formatChanges(p.Changes, p.Seconds))
				break
			}
		}
	}
	how := ifIdle
	if replaced > s.savedReplacements {
		how = catchUp
	}
	s.mu.Unlock()
	if due {
		s.background(how)
	}
}

func (s *Saver) busy() bool { return s.opt.Busy != nil && s.opt.Busy() }

// Running reports whether a save is being written.
func (s *Saver) Running() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.running
}

// retryAfter is the time between attempts after a failed save.
const retryAfter = 5 * time.Second

// Stop cancels a running save and waits until it has ended.
func (s *Saver) Stop() {
	s.mu.Lock()
	if s.cancel != nil {
		s.cancel()
	}
	s.mu.Unlock()
	s.wg.Wait()
}
