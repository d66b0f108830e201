package waits

import (
	"math/bits"
	"sync"
	"sync/atomic"
	"time"
)

// Ledger counts the waits of one node.
type Ledger struct {
	// OnEvent gets the events of LATENCY. It may be nil. Set it before the first command.
	OnEvent func(name string, took time.Duration)
	// ScriptRunning reports whether a script has been running for at least so long, and who has sent it if that is known. The same holds for it.
	ScriptRunning func(time.Duration) (sender Holder, running bool)

	// Replication takes the waits of replication and slot moves at this node. No client sees them directly, but they
	// explain waits for replicas. Its own Replication is nil.
	Replication *Ledger

	now      func() int64
	lanes    []lane
	lastLane atomic.Uint32
	tabs     sync.Pool
	recent   window
	holdsAll atomic.Pointer[running]
	load     atomic.Pointer[Load]

	stalled, throttled atomic.Int64
}

// lane is one copy of the counters. It goes with a Tab, which stays with one processor.
type lane [Causes + 1]counters

// all is the index in a lane of the sum of all causes.
const all = Causes

type counters struct {
	// present describes the waits that have not ended. It is the sum of their tokens:
	//
	//	| sum of their starts in milliseconds, 40 bits, wraps | their number, 24 bits |
	present atomic.Uint64
	micros  atomic.Int64
	hist    [Buckets]atomic.Int64
	_       [48]byte // to five cache lines
}

const countBits = 24

func tokenOf(began int64) uint64 { return uint64(began/1e6)<<countBits | 1 }

func (c *counters) count(nanos int64, commands int) {
	c.micros.Add((nanos*int64(commands) + 500) / 1000)
	c.hist[min(bits.Len64(uint64(nanos)/1000), Buckets-1)].Add(int64(commands))
}

// New returns a ledger with so many copies of its counters. now reads the clock.
func New(lanes int, now func() int64) *Ledger {
	return &Ledger{now: now, lanes: make([]lane, lanes), Replication: &Ledger{now: now, lanes: make([]lane, 1)}}
}

// Buckets is the size of Totals.Hist.
const Buckets = 32

// Totals are the waits for a cause. Each command of a batch has waited as long as the batch.
type Totals struct {
	Calls, Micros int64
	Hist          [Buckets]int64 // bucket i counts the calls that have waited for less than 2^i microseconds
	Waiting       int64          // clients that wait now
}

// Totals returns the counters of a cause.
func (l *Ledger) Totals(c Cause) Totals {
	t := l.sum(c)
	t.Waiting, _ = l.present(c)
	return t
}

// All returns the counters of all causes. A command counts once, with the sum of its waits.
func (l *Ledger) All() Totals {
	t := l.sum(all)
	for c := range Causes {
		n, _ := l.present(c)
		t.Waiting += n
	}
	return t
}

func (l *Ledger) sum(index Cause) (t Totals) {
	for i := range l.lanes {
		c := &l.lanes[i][index]
		t.Micros += c.micros.Load()
		for b := range c.hist {
			n := c.hist[b].Load()
			t.Hist[b] += n
			t.Calls += n
		}
	}
	return t
}

// present returns how many clients wait for a cause now, and for how long they have on average.
func (l *Ledger) present(c Cause) (clients int64, age time.Duration) {
	sum := uint64(0)
	for i := range l.lanes {
		sum += l.lanes[i][c].present.Load()
	}
	n := sum & (1<<countBits - 1)
	if n == 0 {
		return 0, 0
	}

	millis := int64(n*tokenOf(l.now())-sum) >> countBits
	return int64(n), time.Duration(max(millis, 0)/int64(n)) * time.Millisecond
}

// Event reports how long a part of the server has taken, under its name in LATENCY.
func (l *Ledger) Event(name string, took time.Duration) {
	if took >= time.Millisecond && l.OnEvent != nil { // the lowest threshold
		l.OnEvent(name, took)
	}
}

// Blame names a culprit of waits that have not ended, and have grown by d since the last call.
func (l *Ledger) Blame(c Cause, who Culprit, d time.Duration) {
	l.recent.blame(c, who, int64(d), l.now())
}

// NoteStall records that a timer of the node has just fired so much too late. The stall may have begun before the timer was due.
func (l *Ledger) NoteStall(late time.Duration) {
	if late < shortestStall {
		return
	}
	now := l.now()
	l.stalled.Add(int64(late))
	l.recent.add(CPU, &entry{nanos: int64(late), longest: int64(late), end: now, lastEnd: now}, 1, now)
}

// NoteThrottled records that a CPU quota has stopped the node so many times, and for so long in all.
func (l *Ledger) NoteThrottled(times int64, d time.Duration) {
	l.throttled.Add(int64(d))
	l.recent.throttle(times, int64(d), l.now())
}

// WithoutCPU returns the totals of NoteStall and NoteThrottled.
func (l *Ledger) WithoutCPU() (stalled, throttled time.Duration) {
	return time.Duration(l.stalled.Load()), time.Duration(l.throttled.Load())
}

// Reset zeroes the counters, and forgets the recent waits.
func (l *Ledger) Reset() {
	for i := range l.lanes {
		for k := range l.lanes[i] {
			c := &l.lanes[i][k]
			c.micros.Store(0)
			for b := range c.hist {
				c.hist[b].Store(0)
			}
		}
	}
	l.stalled.Store(0)
	l.throttled.Store(0)
	l.recent.reset()
	l.Replication.recent.reset()
}
