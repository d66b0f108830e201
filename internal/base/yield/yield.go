// Package yield lets a goroutine with much work take turns with the connections.
//
// A goroutine that only yields (runtime.Gosched) is always runnable, and while something
// is runnable the scheduler does not poll the network. With one processor, clients would
// wait up to 10 ms, until the runtime's monitor polls it. So the goroutine waits for the
// network itself: for a byte that a second goroutine writes into a pipe. It continues
// when everything that the network had ready before that byte has run.
package yield

import (
	"math"
	"os"
	"runtime"
	"time"
)

// A turn usually lasts between these two, and grows with the square of the time that the connections took before it.
// So a few clients hardly wait, and many busy ones leave the work its share.
const (
	shortest = 50 * time.Microsecond
	longest  = 400 * time.Microsecond
)

// After slow commands, or on an overloaded machine, a turn lasts a quarter of the wait, so that the work is not
// starved. A single wait counts up to longestWait, because the whole process may have been stopped.
const longestWait = 100 * time.Millisecond

// A Yielder divides the work of one goroutine into turns.
type Yielder struct {
	r     *os.File
	kick  chan struct{}
	since time.Time     // when the present step began
	left  time.Duration // of the work of this turn

	longestStep time.Duration // a step counts as no more work than this
	lastWait    time.Duration
}

// New begins the first turn. End frees the pipe and the goroutine that it uses. If there
// is no file descriptor for a pipe, Pass only yields.
func New() *Yielder {
	t := &Yielder{since: time.Now(), left: shortest, longestStep: math.MaxInt64}
	r, w, err := os.Pipe()
	if err != nil {
		return t
	}
	kick := make(chan struct{}, 1)
	t.r, t.kick = r, kick
	go func() {
		defer w.Close()
		for range kick {
			if _, err := w.Write([]byte{0}); err != nil {
				return // the reader sees the end of the pipe
			}
		}
	}()
	return t
}

// NewWalk is New for work in small steps that each take a lock. A step that takes long has mostly waited, for the lock or
// for a processor. If that counted as work, a busy node would allow just one step in each turn.
func NewWalk() *Yielder {
	t := New()
	t.longestStep = longest
	return t
}

// Pass ends the turn if it has lasted long enough, and returns when the next one begins.
// The caller must not hold locks.
func (t *Yielder) Pass() {
	ended := time.Now()
	t.left -= min(ended.Sub(t.since), t.longestStep)
	t.since = ended
	if t.left > 0 {
		return
	}
	if t.kick != nil {
		t.kick <- struct{}{}
		var b [1]byte
		if _, err := t.r.Read(b[:]); err != nil {
			t.End()
		}
	}
	// Of the goroutines that one poll wakes, the scheduler runs the last one first, which is this one.
	runtime.Gosched()
	t.since = time.Now()
	wait := t.since.Sub(ended)
	t.left, t.lastWait = turnAfter(wait, t.lastWait), wait
}

// turnAfter returns the length of a turn that has waited for the given time, and the one before it for lastWait.
func turnAfter(wait, lastWait time.Duration) time.Duration {
	short := min(wait, longest)
	return max(shortest, short*short/longest, min(wait, max(longestWait, lastWait))/4)
}

// End closes the pipe. After that Pass only yields.
func (t *Yielder) End() {
	if t.kick != nil {
		close(t.kick)
		t.r.Close()
		t.kick = nil
	}
}
