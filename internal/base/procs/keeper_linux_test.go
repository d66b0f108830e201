package procs

import (
	"runtime"
	"testing"
	"time"
)

func TestKeeperHasAProcessorOnlyWhileCallsCome(t *testing.T) {
	t.Setenv("GOMAXPROCS", "1")
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	var k Keeper
	call := func() {
		for range sampledCalls {
			k.Note()
		}
		time.Sleep(time.Millisecond)
	}
	until := func(what string, processors int, step func()) {
		t.Helper()
		for end := time.Now().Add(time.Minute); runtime.GOMAXPROCS(0) != processors; step() {
			if time.Now().After(end) {
				t.Fatalf("%s: %d processors, want %d", what, runtime.GOMAXPROCS(0), processors)
			}
		}
	}

	for range 20 {
		call()
	}
	if k.running.Load() {
		t.Fatal("it runs in a process that belongs to another program")
	}

	Own(true)
	defer Own(false)
	until("at a light load", 2, call)
	if Count() != 1 {
		t.Errorf("Count() = %d, want 1", Count())
	}
	runtime.GC() // must get past the sleeper
	until("when idle", 1, func() { time.Sleep(time.Millisecond) })
}
