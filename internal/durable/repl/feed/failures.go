package feed

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/reasons"
	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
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

// failingReplicas are the replicas whose last links have all ended before they were in sync, oldest first. Outside a cluster,
// nothing else tells of such a replica between its attempts. Replicas.mu guards the list.
type failingReplicas []failingReplica

type failingReplica struct {
	addr  string
	last  time.Time
	pause time.Duration // between the last two failures, or 0
}

// awaited reports whether the replica may still try again. Its pauses may begin with a minute, and then double.
func (f failingReplica) awaited(now time.Time) bool {
	return now.Sub(f.last) < max(90*time.Second, f.pause*5/2)
}

// note records that a link has come online, or else has ended before that.
func (f *failingReplicas) note(addr string, online bool, now time.Time) {
	replica := failingReplica{addr: addr, last: now}
	*f = slices.DeleteFunc(*f, func(old failingReplica) bool {
		if pause := now.Sub(old.last); old.addr == addr && pause < 2*refuseMost {
			replica.pause = max(pause, 1)
		}
		return old.addr == addr
	})
	if !online {
		*f = append((*f)[max(len(*f)+1-maxDropped, 0):], replica)
	}
}

// collect leaves out a single failure, which may be that of a replica that was stopped, unless few servers can hold the data.
func (f failingReplicas) collect(s *stats.Set, st *store.Store, now time.Time) {
	var addrs []string
	for _, replica := range f {
		if replica.awaited(now) && (replica.pause > 0 || rdb.NeededVersion(st) >= store.NoEvictRDBVersion) {
			addrs = append(addrs, replica.addr)
		}
	}
	if len(addrs) > 0 {
		s.Text("failing_replicas", strings.Join(addrs, " "))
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
		name := local.Printable(p.nameLocked())
		p.r.dropped.note(name, p.failure)
		p.r.failing.note(name, p.state == peerOnline, p.r.clock.Now())
	}
}
