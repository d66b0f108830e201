package feed

import (
	"fmt"
	"slices"

	"github.com/skeindb/skein/internal/base/reasons"
	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/durable/repl/local"
)

// droppedReplicas lists the replicas whose last link this node has ended because of an error, oldest first.
// Replicas.mu guards it.
type droppedReplicas []droppedReplica

type droppedReplica struct {
	name    string // its node ID, or else its address
	failure *local.Failure
}

// maxDropped bounds that list, since a replica may never return.
const maxDropped = 16

// note replaces what is known of a replica. A nil failure removes it.
func (d *droppedReplicas) note(name string, failure *local.Failure) {
	*d = slices.DeleteFunc(*d, func(old droppedReplica) bool { return old.name == name })
	if failure != nil {
		*d = append((*d)[max(len(*d)+1-maxDropped, 0):], droppedReplica{name, failure})
	}
}

func (d droppedReplicas) collect(s *stats.Set) {
	for i, replica := range d {
		prefix := fmt.Sprintf("dropped_replica%d_", i)
		s.Text(prefix+"name", replica.name)
		replica.failure.CollectAs(s, prefix)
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
	switch {
	case p.observer, p.rdbOnly, p.isSide:
	case p.nodeID != "":
		p.r.dropped.note(local.Printable(p.nodeID), p.failure)
	default:
		p.r.dropped.note(local.Printable(p.nameLocked()), p.failure)
	}
}
