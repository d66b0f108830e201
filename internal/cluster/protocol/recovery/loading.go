package recovery

import "github.com/skeindb/skein/internal/cluster/model"

// How long a primary waits for a replica that is loading its data. Both times count from when the primary
// first saw that replica load, so a replica that fails at the end of every load does not renew them.
// If its files are known to be newer, the wait also goes on until its first load has made no progress for LoadWait.
const (
	LoadWait model.Millis = 20_000
	// LongLoadWait applies if the replica very likely has the better copy, until it has to begin its load again.
	LongLoadWait model.Millis = 300_000
)

// replicaLoad is what a primary remembers about a replica beyond its latest answer.
type replicaLoad struct {
	since    model.Millis // when it was first seen loading; 0: never
	process  string       // the run ID of the first load; "" if unknown
	repeated bool         // another process has been loading since
	promised bool         // it has had newer data, has replaced self, or was applying a full sync from self's last run

	newer   bool         // the files that it loads are known to be newer than self's
	bytes   uint64       // how far the first load has come
	movedAt model.Millis // when bytes last changed
}

// record stores a replica's answer. probe is zero for an answer over the bus.
func (gd *Guard) record(r *node, a *replicaAnswer, probe model.Probed) {
	rc, process := gd.state, probe.Process
	if old := rc.answers[r]; old != nil {
		a.load = old.load
	}
	rc.answers[r] = a
	load := &a.load
	if !a.Loading {
		load.newer = gd.isNewer(a)
		load.promised = load.promised || load.newer
		return
	}
	if load.since == 0 {
		load.since, load.movedAt = a.at, a.at
	}
	if load.process == "" {
		load.process = process
	}
	load.repeated = load.repeated || process != "" && process != load.process
	load.promised = load.promised || a.Promoted || (a.overAt != 0 && !gd.filesComplete())
	load.newer = load.newer || a.Promoted || probe.Files.ID != "" && probe.Files.Ahead(&rc.Own)
	if probe.LoadedBytes > load.bytes {
		load.bytes, load.movedAt = probe.LoadedBytes, a.at
	}
}

// loadsNewerFiles reports whether a replica is making progress with its first load of files that have writes
// which self lacks.
func (gd *Guard) loadsNewerFiles(a *replicaAnswer) bool {
	return a.Loading && a.load.newer && !a.load.repeated && !gd.ignoresLeftover(a) && gd.env.Since(a.load.movedAt) < LoadWait
}

// awaitsLoad reports whether the primary still waits for a replica that is loading.
func (gd *Guard) awaitsLoad(a *replicaAnswer) bool {
	limit := LoadWait
	switch {
	case gd.loadsNewerFiles(a):
		return true
	case gd.ignoresLeftover(a), gd.filesComplete() && !a.load.promised:
		return false
	case (a.load.promised || !gd.state.Own.HasKeys) && !a.load.repeated:
		limit = LongLoadWait
	}
	return gd.env.Since(a.load.since) < limit
}
