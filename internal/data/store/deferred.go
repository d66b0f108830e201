package store

import "github.com/skeindb/skein/internal/base/spin"

// Deferred collects the log entries of consecutive commands, so that the change log's lock is taken once
// for all of them.
//
// A change must enter the log before anybody else uses its slot. So the locks of these commands are
// released with a mark, and whoever takes a marked lock first passes the entries to the log. The effect is
// as if the owner had kept all those locks until Flush, except that nobody waits for it.
//
// One goroutine owns a Deferred and calls Defer. Any goroutine may call Flush.
type Deferred struct {
	// Log appends commands for a database to the change log, and returns the offset after them.
	Log func(db int, cmds []byte) (end int64)

	mu     spin.Mutex // taken after slot locks, and before the lock of the log
	db     int
	cmds   []byte
	marked []*mutex
	end    int64
}

// MaxDeferred is the size of the longest entry that is worth deferring, which copies it once more.
const MaxDeferred = 1 << 10

// deferredBytes is the size at which a Deferred flushes itself.
const deferredBytes = 8 << 10

// Defer adds a command that has changed a slot of a database. The caller holds the slot's lock. An empty
// cmd stands for a command that has only read the slot: later changes of it must follow the entries too.
func (st *Store) Defer(d *Deferred, slot uint16, db int, cmd []byte) {
	d.mu.Lock()
	if len(cmd) > 0 {
		if db != d.db || len(d.cmds) >= deferredBytes {
			d.flush()
		}
		d.db, d.cmds = db, append(d.cmds, cmd...)
	}
	if l := &st.stripes[StripeOf(slot)].mu; len(d.cmds) > 0 && l.deferred.Load() != d {
		l.deferred.Store(d)
		st.published.marked.add(StripeOf(slot))
		d.marked = append(d.marked, l)
	}
	d.mu.Unlock()
}

// Flush passes the entries to the log, and returns the offset after the last one that d has had.
func (d *Deferred) Flush() (end int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.flush()
	return d.end
}

func (d *Deferred) flush() {
	if len(d.cmds) == 0 {
		return
	}
	d.end = d.Log(d.db, d.cmds)
	for _, l := range d.marked {
		l.deferred.Store(nil)
	}
	d.cmds, d.marked = d.cmds[:0], d.marked[:0]
}

// TryLockFor is TryLock for the owner of d, whose own entries may stay deferred. d may be nil.
func (st *Store) TryLockFor(d *Deferred, slot uint16) bool {
	l := st.lockOf(StripeOf(slot))
	if !l.tryWithoutFlush() {
		return false
	}
	if other := l.deferred.Load(); other != nil && other != d {
		other.Flush()
	}
	return true
}

// FlushDeferred makes sure that all changes of a slot are in the log. Call it before a change is revealed
// in another way than through the slot's lock, as by a message.
func (st *Store) FlushDeferred(slot uint16) { st.stripes[StripeOf(slot)].mu.flushDeferred() }

func (m *mutex) flushDeferred() {
	if d := m.deferred.Load(); d != nil {
		d.Flush()
	}
}
