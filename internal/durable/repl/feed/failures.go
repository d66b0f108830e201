package feed

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/reasons"
	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/durable/repl/local"
)

// droppedReplicas lists the replicas whose last link has ended, oldest first. Replicas.mu guards it.
type droppedReplicas []droppedReplica

type droppedReplica struct {
	name    string         // its node ID, or else its address
	failure *local.Failure // nil unless this node has ended the link because of an error
	ended   time.Time      // zero for a member of a cluster, which is known without this list
}

// maxDropped bounds that list, since a replica may never return.
const maxDropped = 16

// awaitedFor is how long a replica without a link is listed. One that still follows this node tries again sooner.
const awaitedFor = refuseMost + 5*time.Minute

func (d *droppedReplicas) forget(name string) {
	*d = slices.DeleteFunc(*d, func(old droppedReplica) bool { return old.name == name })
}

// note replaces what is known of a replica.
func (d *droppedReplicas) note(replica droppedReplica) {
	d.forget(replica.name)
	if replica.failure != nil || !replica.ended.IsZero() {
		*d = append((*d)[max(len(*d)+1-maxDropped, 0):], replica)
	}
}

func (d droppedReplicas) collect(s *stats.Set, now time.Time) {
	var recent []string
	failures := 0
	for _, replica := range d {
		if !replica.ended.IsZero() && now.Sub(replica.ended) < awaitedFor {
			recent = append(recent, replica.name)
		}
		if replica.failure != nil {
			prefix := fmt.Sprintf("dropped_replica%d_", failures)
			s.Text(prefix+"name", replica.name)
			replica.failure.CollectAs(s, prefix)
			failures++
		}
	}
	if len(recent) > 0 {
		s.Text("former_replicas", strings.Join(recent, " "))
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

// identityLocked returns the name of a replica among the droppedReplicas, or "" for a link that is no replica's. The caller holds r.mu.
func (p *peer) identityLocked() string {
	if p.observer || p.rdbOnly || p.isSide {
		return ""
	}
	return local.Printable(cmp.Or(p.nodeID, p.nameLocked()))
}

// noteOnlineLocked is called when a replica has come online. The caller holds r.mu.
func (p *peer) noteOnlineLocked() { p.r.dropped.forget(p.identityLocked()) }

// noteEndLocked is called when a replica's link has ended. The caller holds r.mu.
func (p *peer) noteEndLocked() {
	replica := droppedReplica{name: p.identityLocked(), failure: p.failure}
	if replica.name == "" {
		return
	}
	if p.port != 0 && !p.r.e.View().Cluster {
		replica.ended = p.r.clock.Now()
	}
	p.r.dropped.note(replica)
}
