package memlimit

import (
	"fmt"
	"os"
	"runtime/debug"

	"github.com/skeindb/skein/internal/data/mem"
)

// UseAddressSpaceLimit logs the size of the range for data if the system has limited it. Under
// ulimit -v, ulimit -d or strict overcommit it also bounds what grows on Go's heap, because the
// runtime ends the process when it cannot map memory. Call it before the settings are applied,
// and not for a node that is embedded in another program.
func (l *Limiter) UseAddressSpaceLimit() {
	left, limited := mem.Mappable()
	if shared, strict := mem.Commitable(); strict {
		left, limited = min(left, shared), true
	}
	if !limited || l.heap.Limit() == 0 {
		return
	}
	l.goSpace = left
	if _, fixed := os.LookupEnv("GOMEMLIMIT"); !fixed {
		debug.SetMemoryLimit(l.goMemoryLimit())
	}
	l.log.Warn(fmt.Sprintf("The address space of this process is limited (ulimit -v, ulimit -d or vm.overcommit_memory 2): data may take %d MB, and one string, request or script %d MB",
		l.heap.Limit()>>20, l.BufferLimit(0)>>20))
}

// goMemoryLimit returns the size of Go's heap at which garbage must be collected, 0 if address
// space is not limited. Half of that space is left for large buffers that do not fit into holes.
func (l *Limiter) goMemoryLimit() int64 { return l.goSpace / 2 }

// clientMemoryLimit returns how many bytes the buffers of all clients may take together, 0 if
// address space is not limited.
func (l *Limiter) clientMemoryLimit() int64 { return l.goSpace / 4 }

// BufferLimit lowers the configured limit of one buffer, where 0 means none, to what the address
// space allows. A buffer is copied when it grows, and a request is copied again for the logs.
func (l *Limiter) BufferLimit(configured int64) int64 { return lowerLimit(configured, l.goSpace/8) }

// lowerLimit returns the lower of two limits, of which 0 means none.
func lowerLimit(a, b int64) int64 {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}

// OutputLimit lowers the hard output limit of a client or replica, where 0 means none, to what the
// address space allows.
func (l *Limiter) OutputLimit(configured int64) int64 {
	return lowerLimit(configured, l.clientMemoryLimit())
}
