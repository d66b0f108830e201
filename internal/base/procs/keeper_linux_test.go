package procs

import (
	"runtime"
	"testing"
	"time"
)

func TestKeeperHasAProcessorOnlyWhileCallsCome(t *testing.T) {
	t.Setenv("GOMAXPROCS", "2")
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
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
	until("at a light load", 4, call)
	if Count() != 2 {
		t.Errorf("Count() = %d, want 2", Count())
	}
	runtime.GC() // must get past the sleeper
	until("when idle", 2, func() { time.Sleep(time.Millisecond) })
}

func TestKeeperDoesNotStartWithOneProcessor(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	Own(true)
	defer Own(false)

	var k Keeper
	for range 100 * sampledCalls {
		k.Note()
		if k.running.Load() {
			t.Fatal("it runs, so a call that hangs would hold up all other goroutines")
		}
	}
}
