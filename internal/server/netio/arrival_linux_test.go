package netio

import (
	"fmt"
	"testing"
	"time"
)

// Under low load a server runs what several connections send in the order in which it came. A connection that
// is about to read anyway may slip past; without the line nearly every round is out of order.
func TestOrderOfArrival(t *testing.T) {
	w := start(t, Options{manualSweep: true})
	a := &w.s.arrivals
	a.mu.Lock()
	a.patience = time.Second // the machine may be busy
	a.mu.Unlock()
	clients := []*client{w.dial(), w.dial(), w.dial()}
	const rounds = orderWaits / 4
	mixed := map[int]bool{}
	for round := range rounds {
		poll(t, "the last turn is over", func() bool {
			a.mu.Lock()
			defer a.mu.Unlock()
			return len(a.line) == 0
		})
		for i := range clients {
			clients[(round+i)%3].send("NEXT")
		}
		for i := range clients {
			v, err := clients[(round+i)%3].Next()
			if err != nil {
				t.Fatal(err)
			}
			if v.String() != fmt.Sprint(":", 3*round+i+1) {
				mixed[round] = true
			}
		}
	}
	if len(mixed) > rounds/5 {
		t.Errorf("%d of %d rounds ran out of order", len(mixed), rounds)
	}
}

// Slow commands hold others up for a moment only, and many of them end the order until the load is low again.
func TestOrderIsGivenUp(t *testing.T) {
	w := start(t, Options{manualSweep: true})
	defer close(w.stall)
	quick := w.dial()
	for i := 0; w.s.arrivals.lowLoad.Load(); i++ {
		if i == orderWaits {
			t.Fatal("the load still counts as low")
		}
		w.dial().send("STALL")
		quick.want("+PONG", "PING")
	}
	if w.s.sweep(time.Now()); !w.s.arrivals.lowLoad.Load() {
		t.Error("the load does not count as low after a few reads")
	}
}
