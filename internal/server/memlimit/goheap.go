package memlimit

import (
	"context"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/skeindb/skein/internal/base/gostats"
)

// Go collects garbage when its heap has doubled, and then keeps the memory for a while.
// That suits a program whose load stays the same. But after thousands of clients have left,
// or become idle, their memory would stay for minutes, or for good.
const tidyEvery = 3 * time.Second

// worthTidying reports whether a garbage collection is worthwhile: clients have released
// freed bytes, and the collection has to read the live bytes of the heap. settled says that
// freed will not grow soon.
func worthTidying(freed, live int64, settled bool) bool {
	if settled {
		return freed >= max(1<<20, live/64)
	}
	return freed >= max(8<<20, live/8)
}

// A burst of work leaves garbage too, which used_memory does not show: SCRIPT LOAD of many scripts,
// or big transactions. It is collected when the server has allocated less than burstBytes in a tick,
// and again when idle sessions have had the time to release their buffers.
const (
	burstTick  = time.Second
	burstBytes = 1 << 20
	quietTicks = 4
)

// burst finds the ends of bursts of allocation.
type burst struct {
	done, last int64 // bytes allocated since the start: at the last collection, at the last tick
	quiet      int   // ticks since the last big allocation
	again      bool  // the second collection is still to come
}

// ended is called at each tick, and reports whether a collection is due.
func (b *burst) ended(allocated, live int64) bool {
	if b.quiet++; allocated-b.last >= burstBytes {
		b.quiet = 0
	}
	b.last = allocated
	switch {
	case b.quiet > 0 && worthTidying(allocated-b.done, live, false):
		b.done, b.again = allocated, b.quiet < quietTicks
		return true
	case b.again && b.quiet >= quietTicks:
		b.again = false
		return true
	}
	return false
}

// ReleaseGarbage returns memory that is no longer used to the system, until ctx ends.
func (l *Limiter) ReleaseGarbage(ctx context.Context) {
	t := l.clock.Unmoved().NewAlignedTicker(burstTick)
	defer t.Stop()
	var b burst
	var done, last int64 // values of freed: at the last collection, at the last look
	for tick := time.Duration(1); ; tick++ {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
		heap, freed := gostats.ReadMemory(), l.net.Freed()
		due := b.ended(heap.Allocated, heap.Live)
		if tick%(tidyEvery/burstTick) == 0 {
			due = due || worthTidying(freed-done, heap.Live, freed == last)
			last = freed
		}
		if due {
			done = freed
			runtime.GC() // memory in pools is freed by the second collection
			debug.FreeOSMemory()
		}
	}
}
