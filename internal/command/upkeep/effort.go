package upkeep

import (
	"math/bits"
	"sync/atomic"
)

// Effort is kept by a node that applies a stream. It tells being outrun from being behind a slow or long link.
type Effort struct {
	ticks atomic.Uint32 // a bit for each tick at which the node was applying, the latest lowest
}

// Tick records whether the node is applying the stream, or waiting for it. One goroutine calls it, at a steady rate.
func (e *Effort) Tick(applying bool) {
	ticks := e.ticks.Load() << 1
	if applying {
		ticks |= 1
	}
	e.ticks.Store(ticks)
}

// Busy reports whether the node was applying at seven of the last eight ticks.
func (e *Effort) Busy() bool { return bits.OnesCount8(uint8(e.ticks.Load())) >= 7 }
