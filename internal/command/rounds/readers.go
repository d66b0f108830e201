package rounds

import (
	"runtime"
	"sync/atomic"
	"time"
)

// politeFor is how long rounds stay short after a client has waited for one.
const politeFor = int64(time.Second)

// Readers keeps rounds from starving the clients that need their locks. A server has one, which any goroutine may use.
type Readers struct {
	backlogs    atomic.Int32 // that are being applied
	waiting     atomic.Int32 // clients that have begun to wait meanwhile
	politeUntil atomic.Int64
}

// Begin and End enclose the rounds of one scanned input.
func (w *Readers) Begin() { w.backlogs.Add(1) }
func (w *Readers) End()   { w.backlogs.Add(-1) }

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

// Notice comes before a round releases its locks, at a reading of the clock. It reports whether clients have lately waited.
func (w *Readers) Notice(now int64) (polite bool) {
	if w.waiting.Load() > 0 {
		w.politeUntil.Store(now + politeFor)
	}
	return now < w.politeUntil.Load()
}

// LetIn follows the release, and waits for a moment until those clients have their locks.
func (w *Readers) LetIn(nanos func() int64) {
	const mostTries = 1000 // the clock may be virtual
	until := nanos() + politeTime
	for tries := 0; w.waiting.Load() > 0 && tries < mostTries && nanos() < until; tries++ {
		runtime.Gosched()
	}
}
