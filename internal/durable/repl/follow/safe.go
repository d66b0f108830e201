package follow

import (
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/durable/role"
)

// With safe writes, a replica confirms to its primary what it has applied.

// confirming is the state of that. It needs no lock; link.wmu keeps the words in order.
type confirming struct {
	silent   atomic.Bool          // this replica confirms nothing
	spoken   atomic.Int64         // what it confirmed last
	live     atomic.Pointer[link] // to the primary, while its stream is applied
	applying atomic.Bool          // the goroutine of that link is not waiting for input
}

// Speak confirms to the primary what has been applied since the last time, if the stream flows.
func (r *Replica) Speak() {
	if l := r.safe.live.Load(); l != nil {
		l.speak()
	}
}

func (l *link) speak() {
	r := l.r
	if !r.held.State().On {
		return
	}
	off := r.node.Confirmable(r.log.Offset())
	if r.safe.spoken.Swap(off) != off || l.life.Load() != r.held.State().Life {
		l.ack(r.log.Offset())
	}
}

// Silence forbids this replica to confirm anything to its primary, or allows it again.
func (r *Replica) Silence(yes bool) {
	if l := r.safe.live.Load(); l != nil {
		l.wmu.Lock() // no word is on its way when the call returns
		defer l.wmu.Unlock()
	}
	r.safe.silent.Store(yes)
}

// receivingFor is how long after its last byte a replica still counts as receiving a long command.
const receivingFor = 500 * time.Millisecond

// Applying reports whether this replica is at work on what its primary has sent. It waits for no command and no disk.
func (r *Replica) Applying() bool {
	phase := r.role.State().Phase
	f := r.follower.Load()
	switch {
	case phase == role.Streaming:
		end := r.log.Offset()
		receiving := f.readTo.Load() > end && r.clock.Since(f.lastIO.Time()) < receivingFor
		return receiving || r.safe.applying.Load() || r.node.Confirmable(end) < end
	case phase.InFullSync():
		return r.clock.Since(f.lastIO.Time()) < probeAfter
	}
	return false
}
