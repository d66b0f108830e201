package proxy

import (
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/cluster/proxy/lease"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
)

// An owner begins a write only within a time limit from when the other node sent it, and otherwise declines it. That
// node sends it again if its client still waits. And it gives a write up only once the write can no longer begin (contact.go).

const (
	firstLimit  = 2 * time.Second
	longRequest = 256 << 10 // bytes that may take that long to arrive
)

// limit returns the time limit of a call, given the sender's proxy-timeout.
func (t treatment) limit(timeout time.Duration) time.Duration {
	if t&patient != 0 {
		return timeout
	}
	return min(firstLimit, timeout)
}

// fence implements engine.Fence and lease.Session for the owner's end of a link or a relay.
type fence struct {
	*engine.Session
	p       *Proxy
	lease   *lease.Link // nil if the link comes from this node
	callers *callers    // nil for a relay, whose commands have no time limits
	takes   atomic.Bool // the present call has the treatment withdrawable
}

func (f *fence) Late() bool {
	if c := f.callers; c != nil {
		return c.treatment&fenced != 0 && f.p.now()-c.sent > c.treatment.limit(c.timeout)
	}
	return f.lease != nil && f.lease.Ended(f.p.now())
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
	}
	lapsed := o.p.grants.Renew(o.fence.lease, o.p.now(), lease.Reading(numbers[0]), time.Duration(numbers[1]), numbers[2:])
	if lapsed {
		o.p.spawn(o.p.o.Engine.ServeReturned)
	}
	o.s.Answer(spec, intReply(int64(o.p.now())))
	return true
}
