package dataload

import (
	"encoding/json"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/durable/changelog"
)

// A restored backup still has its old position, which lies before the writes that the restore has given up. Until
// the files record a later one, a replica with those writes would look newer at every start. So a primary that
// begins to serve such data notes that in a file, and from then on counts the data as part of its new history.
// That matters only when positions are compared. Replication goes by the position in the data files.

// acceptance is the content of dump.rdb.accepted, in JSON.
type acceptance struct {
	// The position of the accepted files.
	ID         string `json:"id"`
	Offset     uint64 `json:"offset"`
	Generation uint64 `json:"generation"`

	History string `json:"history"` // the replication ID under which the shard began to serve them
}

func (o *Options) acceptedPath() string {
	return o.Config.Path(o.Config.DBFilename.Get() + ".accepted")
}

// Accept records that the loaded data is the shard's history from now on, even if a replica has later writes.
// Call it when a cluster's primary has ended its recovery.
func (d *Data) Accept() {
	at := d.files
	if at.ID == "" && at.Generation == 0 {
		return // no replica can be ahead of data of unknown age
	}

	text, _ := json.Marshal(acceptance{at.ID, at.Offset, at.Generation, d.o.Changes.History().ID})
	if err := disk.AtomicWrite(d.o.FS, d.o.acceptedPath(), append(text, '\n'), true); err != nil {
		d.o.Log.Warn("Cannot record that the shard serves the loaded data. If this primary restarts before it has saved a write, "+
			"a replica with the discarded data may take over", "err", err)
	}
}

// applyAcceptance returns the position that a primary's files count as. It deletes a record that no longer applies.
func (o *Options) applyAcceptance(files model.Position) model.Position {
	text, err := disk.ReadFile(o.FS, o.acceptedPath())
	if err != nil {
		return files
	}

	var a acceptance
	if json.Unmarshal(text, &a) == nil {
		if at, ok := a.apply(files); ok {
			o.Changes.RaiseGeneration(at.Generation)
			return at
		}
	}
	o.dropAcceptance()
	return files
}

func (o *Options) dropAcceptance() {
	if _, err := o.FS.Stat(o.acceptedPath()); err == nil {
		o.FS.Remove(o.acceptedPath())
	}
}

// apply reports whether the files are the accepted ones, or continue them, and returns what they count as.
func (a *acceptance) apply(files model.Position) (at model.Position, ok bool) {
	switch {
	case files.ID == a.ID && files.Offset == a.Offset && files.Generation == a.Generation:
		files.ID = a.History
	case a.ID != "" && files.PrevID == a.ID && files.Fork == a.Offset:
	default:
		return files, false
	}
	files.Generation = max(changelog.Generation(files.ID), changelog.Generation(a.History))
	files.PrevID, files.Fork = "", 0 // the later writes of that history were given up
	return files, true
}
