package proxy

import (
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/cluster/proxy/lease"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
)

// An owner declines a write that the other node may have given up. That node sends it again if its client still waits.
// And it gives a write up only once the write can no longer begin (contact.go).
//
// So each write has a time limit. On a shared link, every renewal of the lease starts that limit again, and a backlog of
// any length is sent only once. The other node ends the wait by closing the link, and naming it in a renewal. On other
// links, and between nodes of which one runs 0.6.0, the limit counts from when the write was sent.

// briefLimit is the time after which a node of 0.6.0 gives up a call that has only the treatment brief.
const briefLimit = 2 * time.Second

// renewable reports whether renewals extend the time limits of a connected link's writes.
func (l *link) renewable() bool {
	far := l.peer.Load()
	return l.key.lane >= 0 && far.leased && far.version >= renewingVersion
}

// writeLimit returns the time limit for a connected link's writes.
func (l *link) writeLimit() time.Duration {
	if l.renewable() {
		return min(l.p.timeout(), max(l.p.o.Config.NodeTimeout(), lease.Lapse))
	}
	return l.p.timeout()
}

// expired reports whether the writes of a group that was sent can no longer begin.
func (g *group) expired() bool {
	l := g.link
	return l.p.now()-g.since > g.limit && (!l.renewable() || l.peer.Load().sinceRenewal() > g.limit)
}

// fence implements engine.Fence and lease.Session for the owner's end of a link or a relay.
type fence struct {
	*engine.Session
	p         *Proxy
	lease     *lease.Link // nil if the link comes from this node
	gaveUp    *lease.Clients
	callers   *callers    // nil for a relay, whose commands have no time limits
	renewable bool        // see flagRenewable
	takes     atomic.Bool // the present call has the treatment withdrawable
}

func (f *fence) Late() bool {
	c := f.callers
	switch {
	case c == nil:
		return f.lease != nil && f.lease.Ended(f.p.now())
	case c.treatment&fenced == 0:
		return false
	case c.treatment&fenced == brief:
		return f.p.now()-c.sent > min(briefLimit, c.limit)
	case f.renewable:
		return f.lease.Silence(f.p.now()) > c.limit
	}
	return f.p.now()-c.sent > c.limit
}

func (f *fence) GivenUp() bool {
	c := f.callers
	return c != nil && c.treatment&droppable != 0 && f.gaveUp.Has(c.from.id())
}

// noteClient takes an argument of a renewal, if that is about a client.
func (f *fence) noteClient(arg []byte) {
	if len(arg) == 0 {
		return
	}
	switch id, _ := command.ParseInt(arg[1:]); string(arg[:1]) {
	case markGaveUp:
		f.gaveUp.Add(id)
	case markForget:
		f.gaveUp.Remove(id)
	}
}

// ReportProgress pushes a receipt that covers nothing. A relay would pass that on to its client, and needs none.
func (f *fence) ReportProgress() {
	if f.callers != nil {
		f.Conn().Push(appendReceipt(nil, pushDelivered, 0))
	}
}

func (f *fence) Absent() bool { return f.lease != nil && f.lease.Lapsed(f.p.now()) }

func (f *fence) Withdraw() {
	if f.takes.Load() {
		f.Unblock("CLUSTERDOWN its node has not heard from this one", false)
	}
}

func (f *fence) Closed() bool { return f.p.o.Engine.Client(f.ID) == nil }

// renew reports whether a command is CLUSTER FORWARD RENEW, and runs it. It bypasses the engine, so no lock or pause delays it.
func (o *owner) renew(spec *command.Spec, argv [][]byte) bool {
	if spec != o.forward || len(argv) < 5 || string(argv[2]) != "RENEW" || o.fence == nil || o.fence.lease == nil {
		return false
	}
	numbers := make([]int64, len(argv)-3)
	for i := range numbers {
		numbers[i], _ = command.ParseInt(argv[3+i])
		o.fence.noteClient(argv[3+i])
	}
	lapsed := o.p.grants.Renew(o.fence.lease, o.p.now(), lease.Reading(numbers[0]), time.Duration(numbers[1]), numbers[2:])
	if lapsed {
		o.p.spawn(o.p.o.Engine.ServeReturned)
	}
	o.s.Answer(spec, intReply(int64(o.p.now())))
	return true
}
