package yield

import (
	"runtime/metrics"
	"sync/atomic"
	"time"
)

// work counts the calls of NoteWork.
var work atomic.Uint64

// NoteWork says that work has just been done on all cores, which counts like a request for an IdleCore.
func NoteWork() { work.Add(1) }

// An IdleCore tells optional work whether it can have a core that clients would not miss. That is so while they
// hardly send anything, or while the process leaves another core idle besides. One goroutine uses it, and asks at least every few milliseconds.
type IdleCore struct {
	cores int
	busy  func() int // the goroutines that run or wait for a core

	requests  uint64
	heardAt   time.Time
	frequent  bool // the last two requests were close together
	sampledAt time.Time
	demand    float64 // the running mean of busy
}

const (
	// rareRequests is the time between two requests from which they hardly count, like those of a monitor.
	rareRequests = 8 * time.Millisecond
	sampleEvery  = time.Millisecond
)

// NewIdleCore returns an IdleCore for a process with so many cores. It assumes at first that they are all busy.
func NewIdleCore(cores int) *IdleCore {
	return &IdleCore{cores: cores, busy: busyGoroutines, requests: lookAtRequests() + work.Load(), heardAt: time.Now(), frequent: true, demand: float64(cores)}
}

// Found reports whether the work may take its next short step.
func (c *IdleCore) Found() bool {
	now := time.Now()
	if n := lookAtRequests() + work.Load(); n != c.requests {
		c.requests, c.heardAt, c.frequent = n, now, now.Sub(c.heardAt) < rareRequests
	}
	if now.Sub(c.sampledAt) >= sampleEvery {
		c.sampledAt = now
		c.demand += (float64(c.busy()) - c.demand) / 8 // the caller is one of them
	}
	return !c.frequent || now.Sub(c.heardAt) >= rareRequests || c.demand <= float64(c.cores-1)
}

func busyGoroutines() (n int) {
	samples := [...]metrics.Sample{{Name: "/sched/goroutines/running:goroutines"}, {Name: "/sched/goroutines/runnable:goroutines"}}
	metrics.Read(samples[:])
	return int(samples[0].Value.Uint64() + samples[1].Value.Uint64())
}
