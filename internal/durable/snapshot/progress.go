package snapshot

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/compat"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/durable/changelog"
)

// Progress tracks the loading of an RDB file, an append-only file or a full sync, for INFO and
// the log. It is safe for concurrent use.
type Progress struct {
	// Pace, if set before the first load, is called without locks between the keys of an RDB, and after the last one.
	// It may wait for some seconds.
	Pace func(last bool)
	// Announce, if set likewise, is told how much memory the data has taken where an RDB was written, once that is known.
	Announce func(usedBytes int64)

	ctx context.Context
	e   *engine.Engine
	log *slog.Logger

	mu         sync.Mutex
	active     bool
	start      time.Time
	total      int64 // bytes, 0: unknown
	loaded     int64
	usedMem    int64 // of the server that wrote the file, 0: unknown
	logged     time.Time
	lastChange changelog.Point // see Status
	// These are of the last RDB that was loaded.
	keys, expired int
	modules       int // pieces left out because only a module could read them
}

// logEvery is the time between the log lines of a load.
const logEvery = 5 * time.Second

// Begin is called before a load of so many bytes. Until Done is called clients get
// -LOADING, and INFO and the log show the progress. If clients got -LOADING before, as at
// the start of a node, they still do after Done, since one loaded file does not complete
// the start.
func (p *Progress) Begin(total int64) rdb.Progress {
	was := p.e.Gates.Closed(gate.Loading)
	p.e.Gates.Set(gate.Loading, true)
	tracked := p.Track(total)
	return rdb.Progress{At: tracked.At, Done: func(st *rdb.LoadStats) {
		tracked.Done(st)
		p.e.Gates.Set(gate.Loading, was)
	}}
}

// Track is Begin for a caller that refuses clients itself.
func (p *Progress) Track(total int64) rdb.Progress {
	now := time.Now()
	p.mu.Lock()
	p.active, p.start, p.total, p.loaded, p.usedMem, p.logged = true, now, total, 0, 0, now
	p.lastChange = changelog.Point{}
	p.mu.Unlock()
	return rdb.Progress{At: func(loaded int64, st *rdb.LoadStats) error {
		if err := context.Cause(p.ctx); err != nil {
			return err
		}
		if st != nil && p.Pace != nil {
			p.Pace(false)
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		p.loaded = loaded
		if st != nil {
			if p.usedMem == 0 && st.Info.UsedMemory > 0 && p.Announce != nil {
				p.Announce(st.Info.UsedMemory)
			}
			p.usedMem = st.Info.UsedMemory
			if at := st.Info.Repl; at != nil && at.Offset >= 0 && p.lastChange.ID == "" {
				p.lastChange = changelog.Point{ID: at.ID, Offset: max(at.Offset-at.Quiet, 0)}
			}
		}
		if now := time.Now(); now.Sub(p.logged) >= logEvery {
			p.logged = now
			percent, eta := p.progress(now)
			line := fmt.Sprintf("Loading: %.0f%% done, about %d seconds to go", percent, eta)
			if st != nil {
				line += fmt.Sprintf(", %d keys so far", st.Keys)
			}
			p.log.Info(line)
		}
		return nil
	}, Done: func(st *rdb.LoadStats) {
		if st != nil && p.Pace != nil {
			p.Pace(true)
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		p.active = false
		if st != nil {
			p.NoteSource(st)
			p.keys, p.expired, p.modules = st.Keys, st.Expired, st.Modules+st.ModuleAux
		}
	}}
}

// NoteSource sets command.Env.Source. Done calls it, but a file that goes on with commands needs it earlier.
func (p *Progress) NoteSource(st *rdb.LoadStats) {
	var source command.Source
	if st.Version < rdb.ValkeyVersion {
		source.Version = compat.VersionNumber(st.Info.ServerVersion)
	}
	if st.Info.Repl != nil {
		source.History = st.Info.Repl.ID
	}
	if st.Info.Source != "" {
		source = command.ParseSource(st.Info.Source)
	}
	p.e.Env.Source.Set(source)
}

// SetLastChange sets Status.LastChange, for files that do not begin with it.
func (p *Progress) SetLastChange(at changelog.Point) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lastChange = at
}

// progress returns how much is loaded, in percent, and how many seconds the rest will
// take. If the size is unknown it uses the memory of the server that wrote the file,
// which is a rough estimate. The caller holds p.mu.
func (p *Progress) progress(now time.Time) (percent float64, eta int64) {
	total, most := p.total, 100.0
	if total <= 0 {
		total, most = p.usedMem, 99.99
	}
	if total <= 0 {
		return 0, 1
	}
	percent = min(float64(p.loaded)*100/float64(total), most)
	elapsed := now.Sub(p.start).Seconds()
	if elapsed < 1 || p.loaded == 0 {
		return percent, 1
	}
	return percent, max(int64(elapsed*float64(total-p.loaded)/float64(p.loaded)), 0)
}

// Status is the state of the current load and the result of the last one.
type Status struct {
	Loading                 bool
	Start                   time.Time
	TotalBytes, LoadedBytes int64 // TotalBytes is 0 if the size is unknown
	UsedMemory              int64 // of the server that wrote the file, 0: unknown
	Percent                 float64
	ETASeconds              int64
	// LastChange is the place of the last write that the files are known to have; without an ID, none is known.
	LastChange changelog.Point

	// These describe the last RDB that was loaded.
	Keys, Expired, ModuleDataSkipped int
}

// Status returns the current state.
func (p *Progress) Status() Status {
	p.mu.Lock()
	defer p.mu.Unlock()
	// At startup the node counts as loading before its first file and after its last.
	st := Status{Loading: p.active || p.e.Gates.Closed(gate.Loading), Start: p.start, TotalBytes: p.total, LoadedBytes: p.loaded,
		UsedMemory: p.usedMem, LastChange: p.lastChange, Keys: p.keys, Expired: p.expired, ModuleDataSkipped: p.modules}
	st.Percent, st.ETASeconds = p.progress(time.Now())
	return st
}
