// Package snapshot writes a node's data set as it is at one instant, in the RDB format. It is the
// part that SAVE (package persist), the rewrite of the append-only file (aof) and a full sync
// (repl) have in common. It also tracks the progress of loading such a snapshot.
//
// No process is forked. A snapshot begins with a cut of the change log, which holds the global
// lock for microseconds. Package store then supplies every key as it was at the cut, while
// clients keep writing. Only one snapshot is written at a time.
//
// Read snapshot.go, sections.go, progress.go.
package snapshot

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/durable/changelog"
)

// Dataset is a node's data as snapshots see it: the keys, the position in the change log, and the
// extra sections. Set the fields before the node starts. After that, any goroutine may call the
// methods.
type Dataset struct {
	Engine  *engine.Engine
	Changes *changelog.Log
	Sections
	Progress *Progress

	// SaveDelay and LoadDelay return a pause for each key (rdb-key-save-delay, key-load-delay).
	// They may be nil.
	SaveDelay, LoadDelay func() time.Duration

	// IsReplica tells the node's role, also before the engine has the view of a cluster. It may be nil.
	IsReplica func() bool

	// Sending is set while a snapshot is being sent to replicas, which INFO shows as a
	// background save.
	Sending atomic.Bool
}

// New returns a Dataset whose sections are empty. Loads are aborted when ctx ends.
func New(ctx context.Context, e *engine.Engine, changes *changelog.Log, log *slog.Logger) *Dataset {
	return &Dataset{Engine: e, Changes: changes,
		Sections: Sections{Indexes: noIndexes{}, Functions: empty[[][]byte]{}, SlotStates: empty[string]{}, SlotDivisions: empty[string]{},
			SlotImports: empty[[]rdb.SlotImport]{}, SlotTask: empty[string]{}},
		Progress: &Progress{ctx: ctx, e: e, log: log, start: e.Clock.Now()}}
}

// Options are the options of Dataset.Write.
type Options struct {
	Compress, Checksum bool
	Version            int  // the lowest version to use; 0: the one that the values need; rdb.ValkeyVersion: what Valkey 9 reads
	Undelayed          bool // SaveDelay does not apply
	AOFBase            bool // the file becomes the base of an append-only log, so it records no position in the stream
	// Patience limits the wait for another snapshot, after which Write returns ErrNoTurn. 0: no limit.
	Patience time.Duration
	// AtCut runs at the instant that the snapshot shows, while no data changes; it must
	// be quick. BeforeCut runs just before, once no other snapshot is in progress.
	// AfterCut runs just after, even if the cut has failed, before most of the data is
	// written. An error of BeforeCut or AfterCut ends the snapshot. Each may be nil.
	AtCut               func()
	BeforeCut, AfterCut func() error
	// Aux returns one more AUX field for the file. It is called after the cut. May be nil.
	Aux func() (name, value string)
}

// ErrNoTurn says that another snapshot has outlasted Options.Patience.
var ErrNoTurn = errors.New("snapshot: another one is running")

// Write writes the data set as it is at one instant to w, as an RDB. Only one snapshot
// is made at a time, so it waits for its turn. It stops when ctx is done.
func (d *Dataset) Write(ctx context.Context, w io.Writer, o Options) error {
	e := d.Engine
	purpose := store.ForSave
	if o.AOFBase {
		purpose = store.ForRewrite
	}
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	waiting := ctx
	if o.Patience > 0 {
		var stop func()
		waiting, stop = context.WithTimeoutCause(ctx, o.Patience, ErrNoTurn)
		defer stop()
	}
	release, err := e.Store.TakeTurn(waiting, purpose, abort)
	if err != nil {
		return err
	}
	defer release()
	info := &rdb.Info{ServerVersion: e.Env.RedisVersion(), CreatedSec: time.Now().Unix(), UsedMemory: e.Store.DataBytes(), AOFBase: o.AOFBase}
	var col *rdb.Collector
	var snap *store.Snapshot
	var diverged bool
	if o.BeforeCut != nil {
		if err := o.BeforeCut(); err != nil {
			return err
		}
	}
	d.Changes.Cut(func() {
		records := rdb.RecordOptions{Compress: o.Compress, Valkey: o.Version == rdb.ValkeyVersion}
		snap, col, err = d.Begin(records, func() bool { return o.Undelayed || ctx.Err() != nil })
		if err != nil {
			return
		}
		if info.Origin = d.Changes.Origin(); !o.AOFBase {
			info.Repl, info.Ancestors = d.filePosition(), d.Changes.Ancestors().String()
		}
		info.Source = d.Source()
		diverged = e.Gates.Closed(gate.Diverged)
		if o.AtCut != nil {
			o.AtCut()
		}
	})
	if o.AfterCut != nil {
		if e := o.AfterCut(); err == nil {
			err = e
		}
	}
	if err != nil {
		if snap != nil {
			snap.Drop()
		}
		return err
	}
	rw := rdb.NewWriter(output{ctx, w}, rdb.WriterOptions{Version: max(col.Version(), o.Version), Compress: o.Compress, Checksum: o.Checksum})
	if err := col.Write(snap, rw, info); err != nil {
		return err
	}
	if diverged {
		if err := rw.Aux(divergedAux, "1"); err != nil {
			return err
		}
	}
	if o.Aux != nil {
		if err := rw.Aux(o.Aux()); err != nil {
			return err
		}
	}
	return rw.Close()
}

// divergedAux names the AUX field of a snapshot that was made while gate.Diverged was closed. It may be the best copy that
// is left, so it is written all the same.
const divergedAux = "skein-diverged"

// LoadAux takes the name of each AUX field of a file that the node loads.
func (d *Dataset) LoadAux(name []byte) {
	if string(name) == divergedAux && d.IsReplica != nil && d.IsReplica() {
		d.Engine.Gates.Set(gate.Diverged, true)
	}
}

// Begin starts a snapshot of the keys and the function libraries. The caller has the store's turn
// for snapshots, and is within a cut of the change log. SaveDelay is skipped once cancelled
// returns true.
func (d *Dataset) Begin(records rdb.RecordOptions, cancelled func() bool) (*store.Snapshot, *rdb.Collector, error) {
	e := d.Engine
	records.Second = uint32(e.Now() / 1000)
	col := rdb.NewCollector(e.Store, records)
	snap, err := e.Store.BeginSnapshot(col)
	if err != nil {
		return nil, nil, err
	}
	if d.SaveDelay != nil {
		col.KeyDelay = func() time.Duration {
			if cancelled() {
				return 0
			}
			return d.SaveDelay()
		}
	}
	col.Functions, col.Indexes = d.Functions.Save(), d.Indexes.Save()
	return snap, col, nil
}

// Source returns rdb.Info.Source for a snapshot. A primary has none, because it writes what follows the snapshot itself.
func (d *Dataset) Source() string {
	if !d.Engine.View().Replica {
		return ""
	}
	return d.Engine.Env.Source.Get().String()
}

// filePosition returns the replication position that an RDB file records, or nil for none. Call
// it within a cut.
func (d *Dataset) filePosition() *rdb.ReplInfo {
	at := d.Changes.ReplInfo()
	if at != nil && d.Engine.View().Replica {
		// A file does not list slots that are being migrated to the primary, and the stream
		// announces them only once. A node that started from the file would show their
		// keys, so make it ask for a full sync.
		at.Importing = d.Importing() || d.Changes.Position().Importing
	}
	return at
}

// CancellableWriter returns a writer to w that fails once ctx has ended.
func CancellableWriter(ctx context.Context, w io.Writer) io.Writer { return output{ctx, w} }

type output struct {
	ctx context.Context
	w   io.Writer
}

func (o output) Write(p []byte) (int, error) {
	if err := context.Cause(o.ctx); err != nil {
		return 0, err
	}
	return o.w.Write(p)
}
