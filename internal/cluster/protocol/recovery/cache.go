package recovery

import (
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
)

// A node without persistence still loads a snapshot that it finds, such as the one that Redis leaves after
// a full sync. Nothing keeps that file up to date, so it may have keys that were deleted long ago.

// HasLeftover reports whether self has no persistence, and only the data that it found at its start.
func (gd *Guard) HasLeftover() bool {
	return gd.env.Cfg.NoPersistence && gd.loaded.HasKeys && gd.env.Local.PrimaryLinkAge < 0 && gd.env.Local.Position.Offset == gd.loaded.Offset
}

func (gd *Guard) ignoresLeftover(a *replicaAnswer) bool {
	return gd.own().ignoresLeftover(&a.ReplicaStatus)
}

// watchPrimary records that self's primary accepts connections. The link alone does not show that, because
// it is opened anew while the primary is silent.
func (gd *Guard) watchPrimary() {
	if p := gd.self.Primary; p != nil && p.Out != nil && p.Out.Up {
		gd.primaryOpenAt = gd.env.Now.Mono
	}
}

// NothingToLose reports whether self, a replica, may be elected without a complete copy of its shard's data.
// That is so in a cache that accepts replicas of any age, once no running node of the shard has a copy.
func (gd *Guard) NothingToLose() bool {
	cfg, local, p := &gd.env.Cfg, &gd.env.Local, gd.self.Primary
	switch {
	case !cfg.NoPersistence || cfg.ReplicaValidityFactor != 0 || cfg.SafeWrites || local.Loading:
		return false
	case !p.IsFail() || gd.nodes.Answers(p) || gd.env.Since(p.FailTime) < MinReplicaWait: // the FAIL may come from nodes.conf
		return false
	case gd.env.Since(gd.primaryOpenAt) < ListenTime && gd.env.Since(p.FailTime) < LoadWait:
		return false // the primary may be loading its files
	case cfg.KeyCount() > 0 && (local.Unsynced || !gd.HasLeftover()):
		return false // it would serve another shard's keys, or data with holes
	}
	return !slices.ContainsFunc(p.Replicas, func(r *node) bool {
		if r == gd.self || r.Is(model.FlagPFail|model.FlagFail) {
			return false
		}
		return !gd.nodes.Answers(r) || r.Health.Any(model.HealthLoading) || r.Offset > 0 && !r.Health.Any(model.HealthUnsynced)
	})
}
