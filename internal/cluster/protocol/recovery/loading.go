package recovery

import "github.com/skeindb/skein/internal/cluster/model"

// How long a primary waits for a replica that is loading its data. Both times count from when the primary
// first saw that replica load, so a replica that fails at the end of every load does not renew them.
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
}

// record stores a replica's answer. process is its run ID, or "".
func (gd *Guard) record(r *node, a *replicaAnswer, process string) {
	rc := gd.state
	if old := rc.answers[r]; old != nil {
		a.load = old.load
	}
	rc.answers[r] = a
	load := &a.load
	if !a.Loading {
		load.promised = load.promised || gd.isNewer(a)
		return
	}
	if load.since == 0 {
		load.since = a.at
	}
	if load.process == "" {
		load.process = process
	}
	load.repeated = load.repeated || process != "" && process != load.process
	load.promised = load.promised || a.Promoted || a.overAt != 0 && !gd.env.Cfg.CompleteFiles
}

// awaitsLoad reports whether the primary still waits for a replica that is loading.
func (gd *Guard) awaitsLoad(a *replicaAnswer) bool {
	limit := LoadWait
	switch {
	case gd.ignoresLeftover(a), gd.env.Cfg.CompleteFiles && !a.load.promised:
		return false
	case (a.load.promised || !gd.state.Own.HasKeys) && !a.load.repeated:
		limit = LongLoadWait
	}
	return gd.env.Since(a.load.since) < limit
}
