package store

import "time"

// LockWatch finds a lock that is never released, at no cost to those who take locks. It tries each
// lock, and queues for one that is taken. The queue is fair, so a lock that is merely busy lets it
// through at once. One goroutine uses a LockWatch.
type LockWatch struct {
	st      *Store
	at      int     // the lock that it tries next, or waits for; Stripes: that for undeclared keys
	waiting *ticket // nil unless it waits
	looks   int     // calls of Look since it began to wait
}

// NewLockWatch returns a watch of the store's locks.
func (st *Store) NewLockWatch() *LockWatch { return &LockWatch{st: st} }

// lookPatience is how long one Look waits for a lock.
const lookPatience = 20 * time.Millisecond

// Look tries all locks. If one is taken, it returns the lock's number (StripeOf, or Stripes for the
// lock for undeclared keys), and for how many calls before this one it has been waiting for it.
// Otherwise looks is 0.
func (w *LockWatch) Look() (stripe, looks int) {
	for range Stripes + 1 {
		l := w.st.undeclared
		if w.at < Stripes {
			l = w.st.lockOf(w.at)
		}
		free := w.waiting == nil && l.seemsFree()
		if !free && !w.await(l) {
			w.looks++
			return w.at, w.looks - 1
		}
		w.at, w.waiting, w.looks = (w.at+1)%(Stripes+1), nil, 0
	}
	return 0, 0
}

func (w *LockWatch) await(l lock) bool {
	if w.waiting == nil {
		w.waiting = l.enqueue(false)
	}
	late := time.NewTimer(lookPatience)
	defer late.Stop()
	select {
	case <-w.waiting.got:
		return true
	case <-late.C:
		return false
	}
}
