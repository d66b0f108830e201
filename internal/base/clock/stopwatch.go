package clock

import (
	"sync"
	"sync/atomic"
)

// Stopwatch tells the time shortly after a reading of a clock, by the processor's counter, which costs a
// third of another reading. It is never ahead of the clock, and at most half a microsecond behind. It
// refuses whatever is longer than shortWhile, so a counter that jumps, or differs between processors, costs
// a reading of the clock and nothing else. The zero value refuses all.
type Stopwatch struct {
	nanos int64
	ticks uint64
	rate  Rate
}

// shortWhile is for how many nanoseconds a Stopwatch tells the time.
const shortWhile = 20_000

// Start notes a reading of the clock that was just made.
func (w *Stopwatch) Start(nanos int64, rate Rate) { w.nanos, w.ticks, w.rate = nanos, ticks(), rate }

// Read returns the time. If ok is false the caller reads the clock, and starts w again.
func (w *Stopwatch) Read() (nanos int64, ok bool) { return w.at(ticks()) }

func (w *Stopwatch) at(ticks uint64) (nanos int64, ok bool) {
	gone := ticks - w.ticks
	d := gone * uint64(w.rate) >> rateBits
	return w.nanos + int64(d), gone < 1<<32 && d < shortWhile && w.rate != 0
}

// Rate is how many nanoseconds 2^rateBits ticks of the counter take, 0 if that is not known.
type Rate uint32

const rateBits = 20

// Gauge finds the Rate by comparing the counter with a clock. It believes it while two intervals in a row
// agree, so a counter that follows the processor's frequency, or stops, is not used. Any goroutine may call
// its methods.
type Gauge struct {
	rate atomic.Uint32

	mu    sync.Mutex // guards what follows: the last comparison, and the rate since the one before
	nanos int64
	ticks uint64
	last  float64
}

// Rate returns the rate as it is known now.
func (g *Gauge) Rate() Rate { return Rate(g.rate.Load()) }

// Compare takes a reading of the clock that was just made. Calls should be milliseconds apart, or more.
func (g *Gauge) Compare(nanos int64) { g.compare(nanos, ticks()) }

func (g *Gauge) compare(nanos int64, ticks uint64) {
	const tolerance = 0.01
	g.mu.Lock()
	defer g.mu.Unlock()
	rate := float64(nanos-g.nanos) / float64(ticks-g.ticks) * (1 << rateBits)
	if rate > g.last*(1-tolerance) && rate < g.last*(1+tolerance) && rate < 1<<32 {
		g.rate.Store(uint32(rate * (1 - tolerance)))
	} else {
		g.rate.Store(0)
	}
	g.nanos, g.ticks, g.last = nanos, ticks, rate
}
