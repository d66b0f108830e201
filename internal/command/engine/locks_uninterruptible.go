package engine

import (
	"sync"
	"sync/atomic"

	"github.com/skeindb/skein/internal/data/store"
)

// plainWaits counts the commands that wait for slot locks in a way that cannot be given up. That is
// cheaper and keeps their order, so commands do it while no script runs. A script that starts
// later lets them get their locks first: if it never ended, they could not be told BUSY.
type plainWaits struct {
	all     atomic.Int32
	several atomic.Int32                // those that need more than one lock
	single  [store.Stripes]atomic.Int32 // the others, by their lock

	mu   sync.Mutex // a leaf
	left sync.Cond  // several or an element of single has fallen to zero
}

// lockPlainly takes the locks noted in l, unless more scripts are running than the caller's own.
func (e *Engine) lockPlainly(l *heldLocks, own int32) (locked bool) {
	if e.scripts.Load() != own {
		return false
	}
	w := &e.plain
	count := &w.several
	if l.kind == heldSlot {
		count = &w.single[store.StripeOf(l.slot)]
	}
	count.Add(1)
	w.all.Add(1)
	if locked = e.scripts.Load() == own; locked { // any later script sees the counts
		l.lock(e.Store)
	}
	w.all.Add(-1)
	last := count.Add(-1) == 0
	if last && e.scripts.Load() != own {
		w.mu.Lock()
		w.left.Broadcast()
		w.mu.Unlock()
	}
	return locked
}

// awaitPlainWaits returns when no plain wait is left for a lock that a script may take. The script
// is counted in e.scripts, so no new ones begin, and it holds no locks yet.
func (e *Engine) awaitPlainWaits(l *heldLocks, undeclared bool) {
	w := &e.plain
	inTheWay := func() bool {
		switch {
		case !undeclared && l.kind == heldNone:
			return false
		case !undeclared && l.kind == heldSlot && e.interest.Load()&interestBlock == 0: // blocked clients would add locks
			return w.several.Load() != 0 || w.single[store.StripeOf(l.slot)].Load() != 0
		}
		return w.all.Load() != 0
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for inTheWay() {
		w.left.Wait()
	}
}
