package netio

import (
	"fmt"
	"testing"
	"time"
)

// A calm server runs what several connections send in the order in which it came.
func TestOrderOfArrival(t *testing.T) {
	w := start(t, Options{manualSweep: true})
	a := &w.s.arrivals
	a.mu.Lock()
	a.patience = time.Second // the machine may be busy
	a.mu.Unlock()
	clients := []*client{w.dial(), w.dial(), w.dial()}
	for round := range orderWaits / 4 {
		poll(t, "the last turn is over", func() bool {
			a.mu.Lock()
			defer a.mu.Unlock()
			return len(a.line) == 0
		})
		for i := range clients {
			clients[(round+i)%3].send("NEXT")
		}
		for i := range clients {
			clients[(round+i)%3].want(fmt.Sprint(":", 3*round+i+1))
		}
	}
}

// Slow commands hold others up for a moment only, and many of them end the order until it is calm again.
func TestOrderIsGivenUp(t *testing.T) {
	w := start(t, Options{manualSweep: true})
	defer close(w.stall)
	quick := w.dial()
	for i := 0; w.s.arrivals.calm.Load(); i++ {
		if i == orderWaits {
			t.Fatal("still calm")
		}
		w.dial().send("STALL")
		quick.want("+PONG", "PING")
	}
	if w.s.sweep(time.Now()); !w.s.arrivals.calm.Load() {
		t.Error("not calm after a few reads")
	}
}
