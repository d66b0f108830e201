// Package gostats reads what Go's runtime counts about itself. Go may withdraw any of its metrics in a later release,
// with which others can build Skein. The values for memory then come from runtime.MemStats, which Go's promise of
// compatibility covers, but which stops all goroutines for a moment.
package gostats

import (
	"runtime"
	"runtime/metrics"
)

// read returns the values of metrics that are whole numbers, or zeros and false.
func read(names ...string) (values []int64, ok bool) {
	samples := make([]metrics.Sample, len(names))
	for i, name := range names {
		samples[i].Name = name
	}
	metrics.Read(samples)

	values = make([]int64, len(names))
	for i, s := range samples {
		if s.Value.Kind() != metrics.KindUint64 {
			clear(values)
			return values, false
		}
		values[i] = int64(s.Value.Uint64())
	}
	return values, true
}

// Runnable returns about how many goroutines wait for a processor, or 0 if Go does not say.
func Runnable() int {
	v, _ := read(runnable)
	return int(v[0])
}

const runnable = "/sched/goroutines/runnable:goroutines"

// Memory describes the memory of the runtime, in bytes.
type Memory struct {
	// Total is what the runtime has from the system. That is what debug.SetMemoryLimit limits.
	Total int64
	// Objects is the size of the objects on the heap, including garbage that has not been collected.
	Objects int64
	// Live is the part of those that the last collection found in use. Without that metric, it equals Objects.
	Live int64
	// Allocated is the sum of all allocations since the start.
	Allocated int64
}

// ReadMemory returns the present values.
func ReadMemory() Memory {
	m, ok := memoryFromMetrics()
	if !ok {
		return memoryFromStats()
	}
	return m
}

func memoryFromMetrics() (Memory, bool) {
	v, ok := read("/memory/classes/total:bytes", "/memory/classes/heap/released:bytes", "/memory/classes/heap/objects:bytes",
		"/gc/heap/live:bytes", "/gc/heap/allocs:bytes")
	return Memory{Total: v[0] - v[1], Objects: v[2], Live: v[3], Allocated: v[4]}, ok
}

func memoryFromStats() Memory {
	var s runtime.MemStats
	runtime.ReadMemStats(&s)
	return Memory{Total: int64(s.Sys - s.HeapReleased), Objects: int64(s.HeapAlloc), Live: int64(s.HeapAlloc), Allocated: int64(s.TotalAlloc)}
}
