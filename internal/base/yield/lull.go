package yield

import (
	"sync/atomic"
	"time"
)

// requests changes when a client is heard after a Lull has looked. It is odd until the next look, so that busy
// connections only read it. The nodes of a process share it, as they share the scheduler.
var requests atomic.Uint64

// NoteRequest says that a client has sent something.
func NoteRequest() {
	if n := requests.Load(); n%2 == 0 {
		requests.CompareAndSwap(n, n+1)
	}
}

// lookAtRequests returns a number that differs from the last one if a client has sent something since.
func lookAtRequests() uint64 {
	n := requests.Load()
	if n%2 == 1 {
		requests.CompareAndSwap(n, n+1)
		n++
	}
	return n
}

// Requests tells one goroutine of the clients' requests. The zero value is ready to use.
type Requests struct{ last uint64 }

// Heard reports whether a client has sent something since the last call.
func (r *Requests) Heard() (heard bool) {
	n := lookAtRequests()
	heard, r.last = n != r.last, n
	return heard
}

// lullAfter is how long clients must have been silent for a lull.
const lullAfter = 20 * time.Millisecond

// A Lull lets work yield less often while no client sends anything. To yield after each short turn doubles its CPU time.
// The zero value is ready to use, and assumes a lull.
type Lull struct {
	requests           uint64
	heardAt, yieldedAt time.Time
}

// Lasts reports whether the work may go on without yielding. It does not for longer than a long turn.
func (l *Lull) Lasts() bool {
	now, n := time.Now(), lookAtRequests()
	if n != l.requests && !l.yieldedAt.IsZero() {
		l.heardAt = now
	}
	l.requests = n

	if now.Sub(l.heardAt) >= lullAfter && now.Sub(l.yieldedAt) < longest {
		return true
	}
	l.yieldedAt = now
	return false
}
