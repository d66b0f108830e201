package feed

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/base/reasons"
	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/durable/repl/local"
)

// droppedReplicas lists the replicas whose last link has ended badly, oldest first. Outside a cluster, nothing else
// tells of such a replica between its attempts. Replicas.mu guards the list.
type droppedReplicas []droppedReplica

type droppedReplica struct {
	name     string         // its node ID, or else its address
	failure  *local.Failure // why this node has ended the link, if it has
	lacks    int            // the RDB version of what it was sent and probably cannot read, or 0
	attempts int            // that have ended in a row before it was in sync
	ended    time.Time
	pause    time.Duration // before its last attempt
}

const (
	// maxDropped bounds that list, since a replica may never return.
	maxDropped = 16
	// awaitReplica is how long a silent replica counts as one that still tries. One that has gone cannot be told from one that
	// pauses, which it does for a minute, then for two, and so on (package follow). So a longer pause goes unreported.
	awaitReplica = 150 * time.Second
)

// note replaces what is known of a replica by the outcome of a link that began at the given time. A good outcome removes it.
func (d *droppedReplicas) note(next droppedReplica, began time.Time) {
	if i := d.index(next.name); i >= 0 {
		last := (*d)[i]
		pause := began.Sub(last.ended)
		if isRetry := pause < max(awaitReplica, last.pause*5/2); isRetry && next.attempts > 0 {
			next.attempts, next.pause = next.attempts+last.attempts, pause
		}
		*d = slices.Delete(*d, i, i+1)
	}
	if next.failure != nil || next.lacks != 0 || next.attempts > 0 {
		*d = append((*d)[max(len(*d)+1-maxDropped, 0):], next)
	}
}

// refused counts a request for a full sync that this node has turned down, and keeps the error that has led to that.
func (d droppedReplicas) refused(name string, now time.Time) {
	if i := d.index(name); i >= 0 {
		d[i].attempts++
		d[i].ended = now
	}
}

func (d droppedReplicas) index(name string) int {
	return slices.IndexFunc(d, func(replica droppedReplica) bool { return replica.name == name })
}

// failing reports whether the replica seems to try in vain. One attempt proves nothing, since the replica may have been stopped.
func (r *droppedReplica) failing(now time.Time) bool {
	return (r.attempts > 1 || r.lacks != 0) && now.Sub(r.ended) < awaitReplica
}

func (d droppedReplicas) collect(s *stats.Set, now time.Time) {
	n := 0
	for _, replica := range d {
		failing := replica.failing(now)
		if replica.failure == nil && !failing {
			continue
		}

		prefix := fmt.Sprintf("dropped_replica%d_", n)
		n++
		s.Text(prefix+"name", replica.name)
		if replica.failure != nil {
			replica.failure.CollectAs(s, prefix)
		}
		if failing {
			s.Text(prefix+"failing", "1")
		}
		if failing && replica.lacks != 0 {
			s.Text(prefix+"lacks_rdb_version", fmt.Sprint(replica.lacks))
		}
	}
}

// fail records why this node is about to end a replica's link.
func (p *peer) fail(err error) {
	p.r.mu.Lock()
	defer p.r.mu.Unlock()
	p.failLocked(err)
}

// failLocked is fail for a caller that holds r.mu. The first error counts.
func (p *peer) failLocked(err error) {
	if p.isSide && p.other != nil {
		p = p.other
	}
	if p.failure == nil {
		p.failure = local.NewFailure(err, reasons.None)
	}
}

// noteOutcomeLocked is called when a replica has come online, and when its link has ended. The caller holds r.mu.
func (p *peer) noteOutcomeLocked() {
	if p.observer || p.rdbOnly || p.isSide {
		return
	}
	outcome := droppedReplica{name: p.droppedNameLocked(), failure: p.failure, ended: p.r.clock.Now()}
	if p.state != peerOnline {
		outcome.attempts = 1
	}
	if p.ended() {
		outcome.lacks = p.lacksLocked()
	}
	p.r.dropped.note(outcome, cmp.Or(p.asked, outcome.ended))
}

func (p *peer) droppedNameLocked() string { return local.Printable(cmp.Or(p.nodeID, p.nameLocked())) }

// lacksLocked returns the RDB version of what may have ended p's link, or 0. The caller holds r.mu.
func (p *peer) lacksLocked() int {
	if p.state == peerOnline && p.product != skeinProduct { // other servers skip a command that they do not know
		return 0
	}
	p.r.noteNewerWritesLocked()
	needed := rdb.NeededVersion(p.r.e.Store)
	if p.sentNewer {
		needed = max(needed, rdb.NoEvictVersion)
	}
	if needed <= p.readsLocked() {
		return 0
	}
	return needed
}

// noteNewerWritesLocked passes command.Env.NewerWrites on to the present replicas. Call it before a replica's stream
// begins, and before reading sentNewer. The caller holds r.mu.
func (r *Replicas) noteNewerWritesLocked() {
	if r.e.Env.NewerWrites.Take() {
		for _, p := range r.peers {
			p.sentNewer = true
		}
	}
}
