package rounds

import (
	"runtime"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/procs"
	"github.com/skeindb/skein/internal/base/yield"
)

// Rounds take all cores and most locks. So clients get a turn after each, and rounds become shorter while there are clients.

const (
	politeAfterWait    = int64(time.Second)           // for how long, after a client has waited for a lock
	politeAfterRequest = int64(50 * time.Millisecond) // and after any request, such as that of a monitor
)

// Readers counts the clients that rounds may be holding up. A server has one, which any goroutine may use.
type Readers struct {
	backlogs atomic.Int32 // that are being applied
	waiting  atomic.Int32 // clients that have begun to wait meanwhile
}

// Enter is called by a client before it waits for slot locks. If it returns true, Leave must follow the wait.
func (w *Readers) Enter() (counted bool) {
	counted = w.backlogs.Load() != 0
	if counted {
		w.waiting.Add(1)
	}
	return counted
}

// Leave undoes Enter.
func (w *Readers) Leave() { w.waiting.Add(-1) }

// manners is how one stream treats the clients.
type manners struct {
	politeUntil int64
	requests    yield.Requests
	turns       *yield.Yielder // nil until the first round
}

// LetClientsIn follows a round. It calls unlock, and returns when the clients that were ready have had their locks, or after a moment.
// nanos reads the monotonic clock.
func (b *Backlog) LetClientsIn(unlock func(), nanos func() int64) {
	const mostTries = 1000 // the clock may be virtual
	m, waiting := &b.manners, &b.o.Readers.waiting
	heldUp := waiting.Load() > 0
	unlock()
	if procs.Count() > 1 { // otherwise the scheduler divides the time, as without rounds
		if m.turns == nil {
			m.turns = yield.New()
		}
		m.turns.Pass()
	}

	now := nanos()
	for tries := 0; waiting.Load() > 0 && tries < mostTries && nanos() < now+politeTime; tries++ {
		runtime.Gosched()
	}

	heard := m.requests.Heard()
	if heldUp {
		m.politeUntil = now + politeAfterWait
	} else if heard {
		m.politeUntil = max(m.politeUntil, now+politeAfterRequest)
	}
	b.pace.polite = now < m.politeUntil
	yield.NoteWork()
}
