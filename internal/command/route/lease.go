package route

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/clock"
)

// Lease limits how long a primary serves its slots without hearing from the cluster.
//
// A node may be stopped (SIGSTOP, a suspended machine) for longer than the others wait for it. When it
// continues, requests are in its sockets, and they run before the cluster's state machine has noticed.
// Its successor would not have the writes that it acknowledges then. So commands on slots run under a
// lease that the cluster bus renews with every tick. A session reads it once for each batch and
// compares it with the clock readings that it makes anyway.
//
// That clock stands still while the machine is suspended. Another clock keeps running, but
// costs a system call. So the whole lease is measured with the second clock, and sessions use a short
// part of it that begins with a look at both.
//
// Times are nanoseconds since the start. If a test moves the clock of keys and clients but not that
// of the nodes, the difference does not count: the other nodes have not waited for so long.
type Lease struct {
	short  atomic.Int64 // until when slots may be served without a Look
	whole  atomic.Int64 // end of the whole lease, counting the time of suspensions
	slept  atomic.Int64
	wokeAt atomic.Int64 // when a lease that had run out was last renewed

	clock, nodes *clock.Clock
	start        time.Time
	suspended    func() time.Duration
}

// unlimited is the end of the lease of a node that needs none.
const unlimited = math.MaxInt64

// lookEvery is how long a primary may serve after a suspension before it notices.
const lookEvery = time.Millisecond

// Init prepares a lease without a time limit. suspended returns how long the machine has been
// suspended.
func (l *Lease) Init(clock, nodes *clock.Clock, start time.Time, suspended func() time.Duration) {
	l.clock, l.nodes, l.start, l.suspended = clock, nodes, start, suspended
	l.Lift()
}

func (l *Lease) now() int64 { return int64(l.clock.Since(l.start)) }

// Slept returns how long the machine has been suspended since the start.
func (l *Lease) Slept() time.Duration {
	for now := int64(l.suspended()); ; {
		old := l.slept.Load()
		if now <= old || l.slept.CompareAndSwap(old, now) {
			return time.Duration(max(old, now))
		}
	}
}

// In returns the time millis from now, for Renew and Limit.
func (l *Lease) In(millis int64) int64 { return l.awake(l.now()) + millis*1e6 }

// awake converts a reading of the clock to the time that the whole lease is measured in. It reads the
// other clocks afterwards, so the result is not too large.
func (l *Lease) awake(now int64) int64 { return now + int64(l.Slept()) - l.skipped() }

// skipped returns the time that has passed for keys and clients but not between nodes.
func (l *Lease) skipped() int64 { return int64(l.clock.Ahead() - l.nodes.Ahead()) }

// Renew lets a primary serve its slots until the given time (see In). It never shortens the lease.
// The caller has published what the cluster knows of this node. Any goroutine may call it.
func (l *Lease) Renew(until int64) {
	for {
		old := l.whole.Load()
		if until <= old && old != unlimited {
			return
		}
		if now := l.now(); l.awake(now) > old {
			l.wokeAt.Store(now) // before the lease, for WokeAfter
		}
		if l.whole.CompareAndSwap(old, until) {
			if old == unlimited {
				l.short.Store(0) // the next batch looks
			}
			return
		}
	}
}

// Limit shortens the lease, if it ends after the given time (see In). It must not run
// beside Renew.
func (l *Lease) Limit(until int64) {
	if old := l.whole.Load(); until < old && l.whole.CompareAndSwap(old, until) {
		l.short.Store(0) // the next batch looks
	}
}

// Over reports whether commands on slots are refused because the lease has run out.
func (l *Lease) Over() bool { return l.awake(l.now()) > l.whole.Load() }

// Lift lets the node serve without a time limit, as before the first Renew.
func (l *Lease) Lift() {
	l.whole.Store(unlimited)
	l.short.Store(unlimited)
}

// Drop ends the lease at once. No command on a slot may run at the moment.
func (l *Lease) Drop() {
	l.whole.Store(0)
	l.short.Store(0)
}

// Short returns the time until which sessions may serve without a Look.
func (l *Lease) Short() int64 { return l.short.Load() }

// Whole returns the end of the whole lease, for Past.
func (l *Lease) Whole() int64 { return l.whole.Load() }

// Past reports whether now is after a result of Whole.
func (l *Lease) Past(whole, now int64) bool { return now+l.slept.Load()-l.skipped() > whole }

// WokeAfter reports whether the lease had run out and was renewed after the given time.
func (l *Lease) WokeAfter(time int64) bool { return l.wokeAt.Load() > time }

// Look checks both clocks. It returns the new value of Short, which is before now if the lease has
// run out.
func (l *Lease) Look(now int64) (short int64) {
	if short = l.whole.Load(); short != unlimited {
		short = min(short-int64(l.Slept())+l.skipped(), now+int64(lookEvery))
	}
	l.short.Store(short)
	return short
}

// Lapsed is Over for a caller that has just read the clock. It is cheaper.
func (l *Lease) Lapsed(now int64) bool { return now > l.short.Load() && now > l.Look(now) }
