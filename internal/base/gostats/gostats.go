// Package gostats reads what Go's runtime counts about itself. Go may withdraw any of these metrics in a later
// release, with which others can build Skein. So each function says whether it has a value.
package gostats

import "runtime/metrics"

// read returns the values of up to two metrics that are whole numbers, or zeros and false.
func read(names ...string) (values [2]int64, ok bool) {
	samples := make([]metrics.Sample, len(names))
	for i, name := range names {
		samples[i].Name = name
	}
	metrics.Read(samples)

	for i, s := range samples {
		if s.Value.Kind() != metrics.KindUint64 {
			return [2]int64{}, false
		}
		values[i] = int64(s.Value.Uint64())
	}
	return values, true
}

// Runnable returns about how many goroutines wait for a processor.
func Runnable() (goroutines int, ok bool) {
	v, ok := read("/sched/goroutines/runnable:goroutines")
	return int(v[0]), ok
}

// Memory returns how much memory the runtime has from the system. That is what debug.SetMemoryLimit limits.
func Memory() (bytes int64, ok bool) {
	v, ok := read("/memory/classes/total:bytes", "/memory/classes/heap/released:bytes")
	return v[0] - v[1], ok
}

// HeapObjects returns the size of the objects on Go's heap, including garbage that has not been collected.
func HeapObjects() (bytes int64, ok bool) {
	v, ok := read("/memory/classes/heap/objects:bytes")
	return v[0], ok
}

// Allocation returns the bytes allocated on Go's heap since the start, and those that the last collection found in use.
func Allocation() (allocated, live int64, ok bool) {
	v, ok := read("/gc/heap/allocs:bytes", "/gc/heap/live:bytes")
	return v[0], v[1], ok
}
