package netio

import (
	"runtime"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/skeindb/skein/internal/testkit/testlimit"
)

// Under a light load, every request runs in the order of its arrival, also beside a turn that has been slow for long.
func TestOrderOfArrival(t *testing.T) {
	w, l, clients := besideSlowTurn(t)
	l.setPatient()

	for round := range 2000 {
		turns := []*client{clients[round%3], clients[(round+1)%3], clients[(round+2)%3]}
		first := w.next.Load() + 1
		for _, c := range turns {
			c.deliver("NEXT")
		}
		wantNumbers(t, first, turns)
	}
}

// A client may answer a reply before the turn that has sent it ends. Its request then keeps its place in the line.
func TestRequestDuringOwnTurnKeepsItsPlace(t *testing.T) {
	for place := range 3 {
		w, l, clients := besideSlowTurn(t)
		l.setPatient()
		release := sync.OnceFunc(func() { close(w.hold) })
		defer release()

		held := clients[place]
		feeds := held.h.feeds.Load()
		held.send("HOLD")
		poll(t, "the turn has begun", func() bool { return held.h.feeds.Load() > feeds })
		for _, c := range clients {
			c.send("NEXT")
			l.await(t, "the request is noted", func() bool { return c.h.c.sock.pending != 0 })
		}

		release()
		wantNumbers(t, 1, clients)
	}
}

// A thread that is held up for a moment ends the order only for that moment, also beside a turn that has been slow for long.
func TestWarinessEndsWithTheTurnThatCausedIt(t *testing.T) {
	w, l, clients := besideSlowTurn(t)
	release := sync.OnceFunc(func() { close(w.hold) })
	defer release()
	eagerAtOnce := func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.wary.at = l.s.now() + time.Hour // however long this test takes
		return l.eager()
	}

	clients[0].send("HOLD")
	l.await(t, "the second turn is slow", func() bool { return l.running.slow == 2 })
	if !eagerAtOnce() {
		t.Error("the loop is not wary during a turn that has just become slow")
	}

	release()
	l.await(t, "the second turn has ended", func() bool { return l.running.slow == 1 })
	if eagerAtOnce() {
		t.Error("the loop is still wary after that turn")
	}
}

// besideSlowTurn returns a lightly loaded server with three idle clients. A fourth has been stalled for long.
func besideSlowTurn(t *testing.T) (*world, *loop, []*client) {
	w := light(t)
	l, clients, stalled := w.s.loops[0], []*client{w.dial(), w.dial(), w.dial()}, w.dial()
	t.Cleanup(func() { close(w.stall) })
	l.await(t, "the loop is idle", func() bool { return l.idleBut(0) })

	stalled.send("STALL")
	l.await(t, "the turn has been slow for long", func() bool { return l.idleBut(1) && !l.eager() })
	return w, l, clients
}

// idleBut reports whether so many slow turns are all that the loop has to do. The caller holds mu.
func (l *loop) idleBut(slow int) bool {
	return l.running.slow == slow && l.load.workers == 0 && !l.called
}

// setPatient keeps a busy machine from making a turn slow, which would rightly end the order.
func (l *loop) setPatient() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.patient = true
}

// await waits for a condition, which it checks under the loop's lock.
func (l *loop) await(t *testing.T, what string, done func() bool) {
	t.Helper()
	poll(t, what, func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return done()
	})
}

// deliver sends a command and waits until it has arrived. The kernel holds a packet back while its socket is in use.
func (c *client) deliver(args ...string) {
	c.t.Helper()
	feeds := c.h.feeds.Load()
	c.send(args...)

	for end := time.Now().Add(testlimit.Patience); c.h.feeds.Load() == feeds; runtime.Gosched() {
		unread, err := unix.IoctlGetInt(c.h.c.sock.fd, unix.SIOCINQ)
		if err != nil || time.Now().After(end) {
			c.t.Fatalf("%q does not arrive: %v", args, err)
		}
		if unread > 0 {
			return
		}
	}
}

// wantNumbers reads one reply to NEXT from each client. They must count up from first.
func wantNumbers(t *testing.T, first int64, clients []*client) {
	t.Helper()
	for i, c := range clients {
		v, err := c.Next()
		if want := first + int64(i); err != nil || v.Int != want {
			t.Fatalf("request %d ran as number %v: %v", want, v, err)
		}
	}
}
