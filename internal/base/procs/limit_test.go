package procs

import (
	"runtime"
	"testing"
)

// restore undoes what a test does to the process.
func restore(t *testing.T) {
	before := runtime.GOMAXPROCS(0)
	t.Cleanup(func() {
		Own(false)
		Limit(0)
		Refresh()
		runtime.GOMAXPROCS(before)
	})
}

func TestLimitLeavesAnotherProgramItsProcessors(t *testing.T) {
	restore(t)
	runtime.GOMAXPROCS(12)
	available := Limit(4)
	if available != 12 || Count() != 4 || runtime.GOMAXPROCS(0) != 12 {
		t.Errorf("Limit(4) = %d, Count() = %d, GOMAXPROCS is %d; want 12, 4, 12", available, Count(), runtime.GOMAXPROCS(0))
	}
}

func TestReturnAndRefreshKeepTheLimit(t *testing.T) {
	restore(t)
	t.Setenv("GOMAXPROCS", "")
	Own(true)
	runtime.GOMAXPROCS(12)

	borrow := func() { Borrow() }
	for i, step := range []struct {
		do   func()
		want int
	}{{func() { Limit(1) }, 1}, {borrow, 2}, {Return, 1}, {Refresh, 1}, {borrow, 2}, {Refresh, 2}, {Return, 1}} {
		step.do()
		if got := runtime.GOMAXPROCS(0); got != step.want || Count() != 1 {
			t.Fatalf("after step %d, GOMAXPROCS is %d and Count() = %d; want %d and 1", i, got, Count(), step.want)
		}
	}
}
