// Package alarm notices work that takes long, at almost no cost for work that does not.
//
// A lightly loaded Go process has one thread awake. While that runs a slow command, no thread watches the network
// or the runtime's timers, for up to 100 ms. Waking a second thread for each request would cost half as much as the
// request. So a spare thread sleeps on a timer of the kernel, and a steady stream of work keeps postponing that timer.
// When work is too rare for that, each piece sets the timer and cancels it.
package alarm

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// The timer is set to the time in which ten pieces of work usually begin, within these limits. It is postponed when
// half of that has passed.
const (
	shortest = 2 * time.Millisecond
	longest  = 12 * time.Millisecond
)

// Slow is how long work has run, at the least, when the alarm rings for it.
const Slow = shortest / 2

// Alarm watches the work of any number of goroutines. A nil Alarm does nothing.
type Alarm struct {
	timer   timer
	origin  time.Time
	inspect func(now time.Duration) (running bool)
	closed  atomic.Bool
	thread  sync.WaitGroup

	renewAt atomic.Int64 // work that begins earlier leaves the timer alone
	begun   atomic.Int32 // pieces since setAt, up to mostCounted
	single  atomic.Bool  // the timer is set for one piece, and End cancels it

	mu    sync.Mutex // taken before the locks of inspect
	setAt time.Duration
	gap   time.Duration // between two pieces, on average
}

// mostCounted keeps busy processors from writing to the same cache line all the time.
const mostCounted = 16

// timer is a timer of the kernel.
type timer interface {
	set(after time.Duration) // 0 cancels
	wait()
	close()
}

// New returns nil if the system has no suitable timer. All times count from origin.
//
// inspect is called when the alarm rings, and whenever it is postponed or cancelled instead. It deals with work
// that has become Slow, and reports whether other work is running. Work that only keeps its thread from the
// network needs no inspection: after a ring, another thread polls.
func New(origin time.Time, inspect func(now time.Duration) (running bool)) *Alarm {
	t := newTimer()
	if t == nil {
		return nil
	}
	a := &Alarm{timer: t, origin: origin, inspect: inspect, gap: longest}
	a.thread.Go(a.watch)
	return a
}

func (a *Alarm) watch() {
	for a.timer.wait(); !a.closed.Load(); a.timer.wait() {
		a.mu.Lock()
		a.renewAt.Store(0) // a goroutine may have read the clock long before it calls Begin
		if a.inspect(time.Since(a.origin)) {
			a.timer.set(shortest)
		}
		a.mu.Unlock()
		runtime.Gosched() // wakes an idle thread, which goes on to poll
	}
}

// Begin says that a piece of work begins. inspect must already see it.
func (a *Alarm) Begin(now time.Duration) {
	if a == nil {
		return
	}
	if a.begun.Load() < mostCounted {
		a.begun.Add(1)
	}
	if int64(now) >= a.renewAt.Load() {
		a.renew(now)
	}
}

func (a *Alarm) renew(now time.Duration) {
	const weight = 8 // of the old average, in pieces
	a.mu.Lock()
	defer a.mu.Unlock()
	if int64(now) < a.renewAt.Load() {
		return
	}
	elapsed := min(max(now-a.setAt, 0), 4*longest)
	a.setAt, a.gap = now, (weight*a.gap+elapsed)/time.Duration(weight+a.begun.Swap(0))
	after := max(10*a.gap, shortest)
	a.single.Store(after > longest)
	if after > longest {
		after = shortest
		a.renewAt.Store(0)
	} else {
		a.renewAt.Store(int64(now + after/2))
	}
	a.timer.set(after)
	a.inspect(now)
}

// End says that the goroutine is about to sleep.
func (a *Alarm) End() {
	if a == nil || !a.single.Load() {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.single.Load() && !a.inspect(a.setAt) {
		a.single.Store(false)
		a.timer.set(0)
	}
}

// Close ends the spare thread's work. No other call may run or follow.
func (a *Alarm) Close() {
	if a == nil {
		return
	}
	a.closed.Store(true)
	a.timer.set(1)
	a.thread.Wait()
	a.timer.close()
}
