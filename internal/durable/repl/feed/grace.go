package feed

import (
	"strings"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/durable/changelog"
)

// A standalone primary that has restarted with no data or older data has a new history, and a full sync would wipe the replica
// that has the last copy. So such a replica is first refused for a while, in which someone can promote it. It keeps its
// data and asks again. In a cluster, a restarted primary compares the copies instead.

const (
	// graceTime is how long Redis delays a full sync by default.
	graceTime = 5 * time.Second
	// graceRepeat is the time after which a replica gets a new grace period. All that ask earlier share one.
	graceRepeat = time.Minute

	errGrace = "NOMASTERLINK A full sync would replace data of another replication history, so it waits 5 seconds. To keep that data, promote the replica"
)

// grace is the latest grace period.
type grace struct {
	mu    sync.Mutex // a leaf
	began time.Time
}

// lasts reports whether a grace period includes now, and whether this call has begun it.
func (g *grace) lasts(now time.Time) (lasts, begun bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	begun = g.began.IsZero() || now.Sub(g.began) >= graceRepeat
	if begun {
		g.began = now
	}
	return now.Sub(g.began) < graceTime, begun
}

// inGrace reports whether the PSYNC of a replica that needs a full sync is to be refused for now.
func (r *Replicas) inGrace(p *peer, id string, offset int64, h *changelog.History) bool {
	aheadOfFiles := h.Loaded && offset > h.Second // after a promotion, the operator has chosen already
	known := strings.EqualFold(id, h.ID) || (strings.EqualFold(id, h.ID2) && !aheadOfFiles)
	hasData := id != "?" && (offset > 1 || p.hasCopy)
	isTool := p.observer || p.rdbOnly
	if known || !hasData || isTool {
		return false
	}
	if r.o.WantsGrace == nil || !r.o.WantsGrace() {
		return false
	}
	if s := r.node.Settings(); s.Diskless && s.DisklessDelay > 0 {
		return false
	}

	lasts, begun := r.grace.lasts(r.clock.Now())
	if begun {
		r.slog.Warn("Replica " + p.name() + " has data of another replication history, which a full sync replaces in 5 seconds. To keep that data, send REPLICAOF NO ONE to the replica")
	}
	return lasts
}
