package yield

import (
	"io"
	"net"
	"os"
	"runtime"
	"sync/atomic"
	"testing"
	"time"
)

// With one processor and one goroutine that works without end, a connection is
// served after each of its turns, not every 10 ms.
func TestNetworkBetweenTurns(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	a, b := pair(t)
	go io.Copy(b, b)
	var stop atomic.Bool
	var steps atomic.Int64 // of 50 µs; they measure the time in which this process runs
	ended := make(chan int64)
	go func() {
		turns := New()
		defer turns.End()
		for ; !stop.Load(); steps.Add(1) {
			for start := time.Now(); time.Since(start) < 50*time.Microsecond; {
			}
			turns.Pass()
		}
		ended <- steps.Load()
	}()
	best := time.Hour // of ten: the scheduler makes exceptions
	for range 10 {
		start := steps.Load()
		for range 10 {
			if _, err := a.Write([]byte{1}); err != nil {
				t.Fatal(err)
			}
			if _, err := io.ReadFull(a, make([]byte, 1)); err != nil {
				t.Fatal(err)
			}
		}
		best = min(best, time.Duration(steps.Load()-start)*50*time.Microsecond/10)
	}
	stop.Store(true)
	if n := <-ended; n == 0 {
		t.Error("the worker had no turn")
	}
	// There and back are two turns of the worker.
	if limit := 5 * time.Millisecond; best > limit {
		t.Errorf("a round trip takes %v beside a worker, want less than %v", best, limit)
	}
}

// Input that arrives during a turn is read before the next turn, not after it.
func TestInputComesBeforeTheNextTurn(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	read := make(chan struct{}, 1)
	go func() {
		defer r.Close()
		for b := make([]byte, 1); ; read <- struct{}{} {
			if _, err := r.Read(b); err != nil {
				return
			}
		}
	}()
	turns := New()
	defer turns.End()
	const rounds = 500
	first := 0
	for range rounds {
		if _, err := w.Write([]byte{1}); err != nil {
			t.Fatal(err)
		}
		turns.since = time.Time{}
		turns.Pass()
		first += len(read)
		<-read
	}
	if first < rounds/2 { // the scheduler makes exceptions
		t.Errorf("input was read before the next turn in %d of %d rounds", first, rounds)
	}
}

// Without its pipe it goes on.
func TestPassAfterEnd(t *testing.T) {
	turns := New()
	turns.End()
	turns.End()
	turns.since = time.Time{}
	turns.Pass()
	if time.Since(turns.since) > time.Minute {
		t.Error("no turn began")
	}
}

func pair(t *testing.T) (a, b net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if a, err = net.Dial("tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if b, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close(); b.Close() })
	return a, b
}

func TestTurnsKeepUpWithSlowCommands(t *testing.T) {
	const us, ms = time.Microsecond, time.Millisecond
	for wait, want := range map[time.Duration]time.Duration{10 * us: 50 * us, 200 * us: 100 * us, ms: 400 * us, 20 * ms: 5 * ms, time.Minute: 25 * ms} {
		if got := turnAfter(wait, 0); got != want {
			t.Errorf("after a wait of %v a turn lasts %v, want %v", wait, got, want)
		}
	}
}

func TestWaitForALockDoesNotEndTheTurnOfAWalk(t *testing.T) {
	turns := NewWalk()
	defer turns.End()
	turns.left, turns.since = 5*time.Millisecond, time.Now().Add(-time.Second)
	turns.Pass()
	if want := 5*time.Millisecond - longest; turns.left != want {
		t.Errorf("%v of the turn are left, want %v", turns.left, want)
	}
}
