package store

import (
	"sync"
	"sync/atomic"
)

// Taking and releasing all slot locks costs two atomic writes for each, which is far more than FLUSHDB or KEYS
// of a small database does otherwise. So the global lock has a second form, which only reads them:
//
//   - Its taker raises a flag, and then looks whether all slot locks are free.
//   - The taker of a slot lock locks its mutex, and then looks whether the flag is down.
//
// At least one of the two sees the other. If a slot lock is taken, the first lowers the flag at once, and takes
// the locks one by one. If the flag is up, the second waits for it and keeps the mutex meanwhile. That makes the next
// attempt with the flag fail, so a stream of global commands starves nobody.
// The look at a lock is free of writes only on the releases of Go that have been checked (mutex_checked.go).
type globalFlag struct {
	_  [64]byte // every command reads up, so nothing that is often written may share its cache line
	up atomic.Bool
	mu sync.RWMutex // locked while up is set, and read-locked to wait for its end

	held  bool         // the global lock is taken in this form; guarded by that lock
	noted stripeGroups // where its holder has changed the number of keys (count.go)
}

func (f *globalFlag) tryRaise() bool {
	if !f.mu.TryLock() {
		return false
	}
	f.up.Store(true)
	return true
}

func (f *globalFlag) lower() {
	f.up.Store(false)
	f.mu.Unlock()
}

// await returns when the flag, which was up, has been lowered.
func (f *globalFlag) await() {
	f.mu.RLock()
	defer f.mu.RUnlock()
}

// TryLockGlobal takes the global lock if all slot locks are free, and reports whether it did.
func (st *Store) TryLockGlobal() bool {
	if !st.global.tryRaise() {
		return false
	}
	for i := range st.stripes {
		m := &st.stripes[i].mu
		if !m.idle() {
			st.global.lower()
			return false
		}
		m.flushDeferred()
	}
	st.global.held = true
	return true
}

// LockGlobal keeps everyone else from reading or changing data, until UnlockGlobal. If a slow
// command holds a slot lock for long, LockGlobal releases the others while it waits.
func (st *Store) LockGlobal() { st.LockGlobalUnless(nil) }

// LockGlobalUnless is LockGlobal for a caller that may give up, as LockUnless describes.
func (st *Store) LockGlobalUnless(giveUp func() bool) bool {
	return st.TryLockGlobal() || st.LockEachUnless(giveUp)
}

// LockEachUnless is LockGlobalUnless for a caller that may release the slot locks in parts, with UnlockSet.
func (st *Store) LockEachUnless(giveUp func() bool) bool {
	var all StripeSet
	all.AddAll()
	return st.lockInOrder(&all, globalPatience, giveUp)
}

// UnlockGlobal releases the global lock, also for a caller that has collected all slot locks in another way.
func (st *Store) UnlockGlobal() {
	st.PublishGlobal()
	if st.global.held {
		st.global.held = false
		st.global.lower()
		return
	}
	for i := range st.stripes {
		st.stripes[i].mu.Unlock()
	}
}

// PublishGlobal is Publish for the holder of the global lock.
func (st *Store) PublishGlobal() {
	var changed StripeSet
	if st.global.held {
		changed.addGroups(st.global.noted.take())
	} else {
		changed.AddAll()
	}
	st.PublishSet(&changed)
}

// PassGlobal waits while somebody has the global lock. The caller holds no locks.
func (st *Store) PassGlobal() {
	st.Lock(0)
	st.Unlock(0)
}
