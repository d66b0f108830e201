package gostats

import (
	"runtime"
	"slices"
	"testing"
)

func TestMetricThatIsGoneHasNoValue(t *testing.T) {
	const present, histogram = "/memory/classes/total:bytes", "/sched/latencies:seconds"
	for _, names := range [][]string{{"/gone:bytes"}, {present, "/gone:bytes"}, {histogram}} {
		if values, ok := read(names...); ok || !slices.Equal(values, make([]int64, len(names))) {
			t.Errorf("read(%q) = %v, %v, want zeros and false", names, values, ok)
		}
	}
}

// This test fails on a release of Go that has withdrawn one of the metrics.
func TestThisGoHasEveryMetric(t *testing.T) {
	_, hasRunnable := read(runnable)
	_, hasMemory := memoryFromMetrics()
	if !hasRunnable || !hasMemory {
		t.Errorf("Go has the metric for goroutines: %v, and those for memory: %v", hasRunnable, hasMemory)
	}
}

func TestBothSourcesSeeALargeObject(t *testing.T) {
	const size = 32 << 20
	kept := make([]byte, size)
	runtime.GC()
	defer runtime.KeepAlive(kept)

	for name, m := range map[string]Memory{"metrics": ReadMemory(), "MemStats": memoryFromStats()} {
		if m.Live < size || m.Objects < size || m.Allocated < m.Objects || m.Total <= m.Objects {
			t.Errorf("%s: %+v, with %d bytes in use", name, m, size)
		}
	}
}
