package gostats

import (
	"runtime"
	"testing"
)

func TestMetricThatIsGoneHasNoValue(t *testing.T) {
	const present, histogram = "/memory/classes/total:bytes", "/sched/latencies:seconds"
	for _, names := range [][]string{{"/gone:bytes"}, {present, "/gone:bytes"}, {histogram}} {
		if values, ok := read(names...); ok || values != [2]int64{} {
			t.Errorf("read(%q) = %v, %v, want zeros and false", names, values, ok)
		}
	}
}

// This test fails on a release of Go that has withdrawn one of the metrics.
func TestThisGoHasEveryMetric(t *testing.T) {
	const size = 8 << 20
	kept := make([]byte, size)
	runtime.GC()
	defer runtime.KeepAlive(kept)

	if _, ok := Runnable(); !ok {
		t.Error("Runnable has no value")
	}
	objects, ok := HeapObjects()
	if !ok || objects < size {
		t.Errorf("HeapObjects() = %d, %v, with %d bytes in use", objects, ok, size)
	}
	if total, ok := Memory(); !ok || total < objects {
		t.Errorf("Memory() = %d, %v, with %d bytes of objects", total, ok, objects)
	}
	if allocated, live, ok := Allocation(); !ok || live < size || allocated < live {
		t.Errorf("Allocation() = %d, %d, %v, with %d bytes in use", allocated, live, ok, size)
	}
}
