// Package dataload loads a node's data when it starts, and decides which position in the replication
// stream that data has. The position determines whether the node and its replicas can continue
// without a full sync, and whether a restarted primary is behind its replicas.
//
// Packages aof and persist read the files, and package changelog keeps the position.
package dataload

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/ondisk"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/durable/aof"
	"github.com/skeindb/skein/internal/durable/aside"
	"github.com/skeindb/skein/internal/durable/changelog"
	"github.com/skeindb/skein/internal/durable/persist"
	"github.com/skeindb/skein/internal/durable/repl"
)

// Options are the parts of the node that Load needs.
type Options struct {
	Config     *config.Config
	Log        *slog.Logger
	FS         disk.FS
	Engine     *engine.Engine
	Changes    *changelog.Log
	Saver      *persist.Saver
	AOF        *aof.AOF
	Repl       *repl.Repl
	Aside      *aside.Keeper
	Durability *ondisk.Tracker
	// FromLog is the setting appendonly from before any client could change it. It says which files have the data.
	FromLog bool
	// BacklogSize returns the size of the replication backlog, which clients may change during the load.
	BacklogSize func() int64
	// BeforeServing is called when the data is loaded, and clients still get LOADING.
	BeforeServing func()
}

// Data describes what a node has loaded.
type Data struct {
	// Position is the one that a cluster compares with those of other nodes, without HasKeys.
	Position model.Position

	o     Options
	files model.Position // as the files record it
}

// Load reads the node's data from disk, sets its position in the replication stream, and connects to
// the primary that replicaof names.
func Load(o Options) (*Data, error) {
	replica := o.Repl.IsReplica()
	var at changelog.Position
	var quiet int64
	var gone changelog.Deletions
	var err error
	var log aof.Files // that the data comes from
	o.Aside.Open(o.AOF.OnDisk(), o.FromLog)
	o.AOF.SeparateFromDump()
	if o.FromLog {
		o.Durability.CheckSyncMark()
		err = o.AOF.Open()
		at, quiet, log = o.AOF.LoadedPosition(), o.AOF.LoadedQuiet(), o.AOF.OnDisk()
	} else {
		gone.Most = o.Config.ReplBacklogSize.Get()
		err = o.Saver.Load(replica, gone.Add, func(info *rdb.Info) {
			o.Changes.RestoreOrigin(info.Origin)
			o.Changes.SetAncestors(changelog.ParseAncestry(info.Ancestors))
			if at = changelog.PositionOf(info.Repl); info.Repl != nil {
				quiet = info.Repl.Quiet
			}
		})
	}
	if errors.Is(err, rdb.ErrCorrupt) { // in the words of Redis, for which logs are searched
		o.Log.Warn("Internal error in RDB reading: integrity check failed", "err", err)
		o.Log.Warn("Terminating server after rdb file reading failure. A file whose integrity check failed stays as it is.")
	}
	if err != nil {
		return nil, fmt.Errorf("Fatal error loading the DB, check server logs. Exiting. %w", err)
	}
	keys := 0
	for i := range o.Engine.Store.DBs() {
		keys += o.Engine.Store.DB(i).Keys()
	}
	found := model.Position{ID: at.ID, Offset: uint64(at.Offset), Changed: uint64(at.Offset), Generation: changelog.Generation(at.ID),
		PrevID: at.PrevID, Fork: uint64(at.ForkOffset)}
	if at.Unserved() {
		found.Offset, found.Changed = found.Fork, found.Fork
	}
	switch {
	case replica:
		if at.State == changelog.Unknown {
			at.State = o.replicaWithoutPosition(keys)
		}
		o.Changes.RestoreReplica(at, o.BacklogSize())
		o.Changes.SetKeepAliveBytes(quiet)
	case at.State == changelog.Known:
		o.Changes.Restore(at, &gone, o.BacklogSize())
	case !o.Config.ClusterEnabled.Get(): // a cluster would take it for a place in the history of its shard
		o.Changes.RestoreOffset(o.AOF.LoadedOffset())
	case !o.Saver.LoadedFileTime().IsZero():
		o.Changes.SetDataTime(o.Saver.LoadedFileTime())
		history, _ := o.Changes.LastChange()
		found.Generation = changelog.Generation(history.ID)
	}
	data := &Data{Position: found, o: o, files: found}
	if replica {
		o.dropAcceptance()
	} else if o.Config.ClusterEnabled.Get() {
		data.Position = o.applyAcceptance(found)
	}
	o.Aside.Loaded(log)
	o.BeforeServing()
	o.Repl.Open()
	return data, nil
}

// replicaWithoutPosition judges the data of a replica whose files record no position.
func (o *Options) replicaWithoutPosition(keys int) changelog.PositionState {
	switch {
	case !o.Config.ClusterEnabled.Get() || keys == 0:
		return changelog.Unsynced // it may never have been synchronized
	case o.FromLog:
		// An older release or Redis wrote the files. They hold a complete state, since a full sync
		// replaces them only when all data has arrived.
		return changelog.Unknown
	}
	return changelog.MissedWrites // the only reason why this release saves a replica without a position
}
