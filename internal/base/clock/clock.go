package clock

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A node has two clocks: one for keys and clients, and one for the time between nodes. A test can
// skip an hour on the first without any node having missed an hour of pings. Timeouts compare
// monotonic times, so that a step of the wall clock neither drops links nor keeps a dead primary in
// place.

// Clock is the time that a node lives by: the system's, plus what the clock was moved by.
// Only tests of our users move one, so that an hour passes at once. The zero value is the
// system's clock.
//
// A time that comes from a Clock is compared with times of the same Clock only: use Since
// and Until, not those of package time. What the clock does not change stays with package
// time: deadlines of sockets (Real converts), and how long work takes.
//
// All methods may be called from any goroutine.
type Clock struct {
	ahead atomic.Int64 // nanoseconds

	mu      sync.Mutex
	held    bool        // see Hold
	origin  time.Time   // of aligned tickers
	ticks   *time.Timer // wakes all of those
	ticksAt time.Time   // zero: it is not set
	aligned []*Timer    // those that run
	running map[*Timer]struct{}
	moved   map[*func()]struct{}
}

// Now returns the time. Both readings, that of the calendar and the monotonic one, are moved.
func (c *Clock) Now() time.Time { return time.Now().Add(time.Duration(c.ahead.Load())) }

// Since returns how long ago t was, a time of this clock.
func (c *Clock) Since(t time.Time) time.Duration {
	d := time.Since(t)
	return max(d+time.Duration(c.ahead.Load()), d) // d is the largest duration for the zero time
}

// Until returns how long it is until t, a time of this clock.
func (c *Clock) Until(t time.Time) time.Duration { return -c.Since(t) }

// Real converts a time of this clock to one of the system's, for the deadline of a socket.
// It holds until the clock is moved: see OnMove. The zero time stays.
func (c *Clock) Real(t time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	return t.Add(-time.Duration(c.ahead.Load()))
}

// Unmoved returns a clock that stays the system's. Its aligned tickers fire together with those of c until c is moved.
// c may be nil.
func (c *Clock) Unmoved() *Clock {
	if c == nil {
		return new(Clock)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.origin.IsZero() {
		c.origin = c.Now()
	}
	return &Clock{origin: c.Real(c.origin)}
}

// Ahead returns by how much the clock was moved.
func (c *Clock) Ahead() time.Duration { return time.Duration(c.ahead.Load()) }

// Move moves the clock forward by d. Before it returns, all timers that are due have fired,
// each once, and the functions of OnMove have run.
func (c *Clock) Move(d time.Duration) {
	if d < 0 {
		panic("moment: a clock cannot be moved back")
	}
	c.mu.Lock()
	c.ahead.Add(int64(d))
	now := c.Now()
	c.ticksAt = time.Time{}
	for t := range c.running {
		if !t.due.After(now) {
			t.fire(now)
		} else {
			t.schedule(now)
		}
	}
	told := make([]func(), 0, len(c.moved))
	for f := range c.moved {
		told = append(told, *f)
	}
	c.mu.Unlock()
	for _, f := range told {
		f()
	}
}

// Hold keeps all timers from firing until release is called, as in a stopped process. The
// time goes on. Do not call Move meanwhile.
func (c *Clock) Hold() (release func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held = true
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.held, c.ticksAt = false, time.Time{}
		for t := range c.running {
			t.schedule(c.Now())
		}
	}
}

// OnMove has f called after each Move, until forget is called.
func (c *Clock) OnMove(f func()) (forget func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.moved == nil {
		c.moved = map[*func()]struct{}{}
	}
	c.moved[&f] = struct{}{}
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.moved, &f)
	}
}

// Timer is a time.Timer or a time.Ticker that goes by a Clock.
type Timer struct {
	C <-chan time.Time // nil: the timer calls a function

	c       *Clock
	ch      chan time.Time // C
	f       func()
	every   time.Duration // 0: fires once
	aligned bool          // see NewAlignedTicker

	due  time.Time   // of c; guarded by c.mu, as is what follows
	wake *time.Timer // calls check; nil if the timer is aligned
}

// NewTimer returns a timer that fires once after d.
func (c *Clock) NewTimer(d time.Duration) *Timer {
	ch := make(chan time.Time, 1)
	return c.start(&Timer{c: c, C: ch, ch: ch}, d)
}

// NewTicker returns a timer that fires every d. When its reader is late, ticks are left out.
func (c *Clock) NewTicker(d time.Duration) *Timer {
	ch := make(chan time.Time, 1)
	return c.start(&Timer{c: c, C: ch, ch: ch, every: d}, d)
}

// NewAlignedTicker is NewTicker for work that goes on all the time. All these tickers of a clock count
// from the same instant, so an idle process wakes up once for all of them. The first tick may come
// sooner than after d.
func (c *Clock) NewAlignedTicker(d time.Duration) *Timer {
	ch := make(chan time.Time, 1)
	return c.start(&Timer{c: c, C: ch, ch: ch, every: d, aligned: true}, d)
}

// AfterFunc calls f on a goroutine of its own after d.
func (c *Clock) AfterFunc(d time.Duration, f func()) *Timer {
	return c.start(&Timer{c: c, f: f}, d)
}

// After returns the channel of a new timer.
func (c *Clock) After(d time.Duration) <-chan time.Time { return c.NewTimer(d).C }

func (c *Clock) start(t *Timer, d time.Duration) *Timer {
	c.mu.Lock()
	defer c.mu.Unlock()
	t.arm(d)
	return t
}

// arm makes t fire after d. The caller holds c.mu, and t is not running.
func (t *Timer) arm(d time.Duration) {
	now := t.c.Now()
	d = t.delay(now, d)
	t.due = now.Add(d)
	if t.c.running == nil {
		t.c.running = map[*Timer]struct{}{}
	}
	t.c.running[t] = struct{}{}
	if t.aligned {
		t.c.aligned = append(t.c.aligned, t)
	}
	t.schedule(now)
}

// schedule sets the system's timer for t. The caller holds c.mu.
func (t *Timer) schedule(now time.Time) {
	switch c, d := t.c, t.due.Sub(now); {
	case !t.aligned && t.wake == nil:
		t.wake = time.AfterFunc(d, t.check)
	case !t.aligned:
		t.wake.Reset(d)
	case c.ticks == nil:
		c.ticks, c.ticksAt = time.AfterFunc(d, c.tick), t.due
	case c.ticksAt.IsZero() || t.due.Before(c.ticksAt):
		c.ticksAt = t.due
		c.ticks.Reset(d)
	}
}

// tick fires the aligned tickers that are due.
func (c *Clock) tick() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ticksAt = (time.Time{}); c.held {
		return
	}
	now := c.Now()
	for _, t := range c.aligned {
		if t.due.After(now) {
			t.schedule(now)
		} else {
			t.fire(now)
		}
	}
}

// delay returns how long t waits from now if it is set to d. The caller holds c.mu.
func (t *Timer) delay(now time.Time, d time.Duration) time.Duration {
	if !t.aligned || d <= 0 {
		return max(d, 0)
	}
	if t.c.origin.IsZero() {
		t.c.origin = now
	}
	return d - now.Sub(t.c.origin)%d
}

// check fires t if it is due. It runs when the system's timer says so, which may have been
// set for an earlier use of t.
func (t *Timer) check() {
	t.c.mu.Lock()
	defer t.c.mu.Unlock()
	if _, running := t.c.running[t]; !running || t.c.held {
		return
	}
	now := t.c.Now()
	if left := t.due.Sub(now); left > 0 {
		t.wake.Reset(left)
		return
	}
	t.fire(now)
}

// fire is called with c.mu held, when t is due.
func (t *Timer) fire(now time.Time) {
	if t.f != nil {
		go t.f()
	} else {
		select {
		case t.ch <- now:
		default:
		}
	}
	if t.every == 0 {
		t.wake.Stop()
		delete(t.c.running, t)
		return
	}
	if t.due = t.due.Add(t.every); !t.due.After(now) {
		t.due = now.Add(t.delay(now, t.every))
	}
	t.schedule(now)
}

// Due returns when the timer fires next, if it is running.
func (t *Timer) Due() time.Time {
	t.c.mu.Lock()
	defer t.c.mu.Unlock()
	return t.due
}

// Stop ends the timer and reports whether it was running. Nothing is received from C after
// it.
func (t *Timer) Stop() bool {
	t.c.mu.Lock()
	defer t.c.mu.Unlock()
	return t.stop()
}

func (t *Timer) stop() bool {
	_, running := t.c.running[t]
	delete(t.c.running, t)
	if t.aligned {
		t.c.aligned = slices.DeleteFunc(t.c.aligned, func(o *Timer) bool { return o == t })
	} else {
		t.wake.Stop()
	}
	select {
	case <-t.ch:
	default:
	}
	return running
}

// Reset makes the timer fire after d, and then every d if it is a ticker, whatever it did
// before.
func (t *Timer) Reset(d time.Duration) {
	t.c.mu.Lock()
	defer t.c.mu.Unlock()
	t.stop()
	if t.every != 0 {
		t.every = d
	}
	t.arm(d)
}
