package engine

import (
	"math"
	"time"
)

// A node of a cluster may be stopped (SIGSTOP, a suspended machine) for longer than the
// others wait for it. When it continues, requests are in its sockets, and its clients'
// commands run before the cluster's machine has noticed. Its successor would not have the
// writes that it acknowledges then. So commands on slots run under a lease that the driver
// of the machine renews with every tick. A session reads it once a batch and compares it
// with the clock readings that it makes anyway.
//
// That clock stands still while the machine is suspended. Another clock keeps running, but
// costs a system call. So the whole lease (until) is measured with the second clock, and
// sessions use a short part of it (lease) that begins with a look at both.
//
// What the clock of keys and clients was moved by, and that of the nodes was not, does not
// count: the others have not waited for so long.

// noLease is the lease of an engine that needs none.
const noLease = math.MaxInt64

// lookEvery is how long a primary may serve after a suspension before it notices.
const lookEvery = time.Millisecond

// Slept returns how long the machine has been suspended since the start.
func (e *Engine) Slept() time.Duration {
	for now := int64(e.asleep()); ; {
		old := e.slept.Load()
		if now <= old || e.slept.CompareAndSwap(old, now) {
			return time.Duration(max(old, now))
		}
	}
}

// Until returns the engine time millis from now, for RenewLease.
func (e *Engine) Until(millis int64) int64 { return e.awake(e.nanos()) + millis*1e6 }

// awake converts a reading of nanos to the time that leases are measured in. It reads the
// other clocks after nanos, so the result is not too large.
func (e *Engine) awake(nanos int64) int64 { return nanos + int64(e.Slept()) - e.skipped() }

// skipped returns the nanoseconds that have passed for keys and clients but not between
// nodes.
func (e *Engine) skipped() int64 { return int64(e.Clock.Ahead() - e.Nodes.Ahead()) }

// RenewLease lets a primary serve its slots until the given time (see Until). It never
// shortens the lease. The caller has published what the cluster knows of this node. Any
// goroutine.
func (e *Engine) RenewLease(until int64) {
	for {
		old := e.until.Load()
		if until <= old && old != noLease {
			return
		}
		if now := e.nanos(); e.awake(now) > old {
			e.wokeAt.Store(now) // before the lease, for slept
		}
		if e.until.CompareAndSwap(old, until) {
			if old == noLease {
				e.lease.Store(0) // the next batch looks
			}
			return
		}
	}
}

// LimitLease shortens the lease, if it ends after the given time (see Until). It must not run
// beside RenewLease.
func (e *Engine) LimitLease(until int64) {
	if old := e.until.Load(); until < old && e.until.CompareAndSwap(old, until) {
		e.lease.Store(0) // the next batch looks
	}
}

// LeaseOver reports whether commands on slots are refused because the lease has run out.
func (e *Engine) LeaseOver() bool { return e.awake(e.nanos()) > e.until.Load() }

// EndLease lets this engine serve without a time limit, as before the first RenewLease.
func (e *Engine) EndLease() {
	e.until.Store(noLease)
	e.lease.Store(noLease)
}

// DropLease ends the lease at once. No command on a slot may run at the moment.
func (e *Engine) DropLease() {
	e.until.Store(0)
	e.lease.Store(0)
}

// look checks both clocks. It returns the time until which sessions may serve without
// another look, or a time before now if the lease has run out.
func (e *Engine) look(now int64) (lease int64) {
	if lease = e.until.Load(); lease != noLease {
		lease = min(lease-int64(e.Slept())+e.skipped(), now+int64(lookEvery))
	}
	e.lease.Store(lease)
	return lease
}

// lapsed reports whether the lease has run out.
func (e *Engine) lapsed(now int64) bool { return now > e.lease.Load() && now > e.look(now) }

// slept is called when the part of the lease that the batch began with is over, and stores
// the present one in lease. It reports whether the node slept since the batch began:
// whether the lease has run out, or had run out and was renewed. It also returns true if
// the whole lease that the batch began with is over and a slot that one of its commands
// writes to was lost meanwhile: such a command has run for longer than others take to take
// over.
func (s *Session) slept(began, now int64, lease *int64, ran []planned) bool {
	*lease = s.e.look(now)
	s.asleep = now > *lease
	outlasted := now+s.e.slept.Load()-s.e.skipped() > s.until
	return s.asleep || s.e.wokeAt.Load() > began || outlasted && s.wrote && s.lostSince(began, ran)
}
