// Package locking decides which locks a request needs, takes them in an order that cannot deadlock, and knows which ones
// a command holds. The locks themselves are the store's. ARCHITECTURE.md has the order of all locks.
//
// Read held.go, acquire.go, more.go and table.go (the write barrier). Then plain.go, loans.go, scripttime.go and streak.go.
//
// Invariants:
//
//   - A request takes the lock of the primary's stream, then that for undeclared keys, then slot locks in ascending order.
//   - Only the holder of the lock for undeclared keys may wait for further slot locks without a limit (AwaitMore). Others release
//     theirs first (Exchange), or fail rather than deadlock.
//   - A script may never end. It is counted before it takes a lock, and while one is counted, no wait begins that cannot be given up.
//   - A writer holds something that Table.Running waits for, from before it reads the gates until its effects are in the log.
//   - Unlock must follow each Try, even if that or Await has failed.
//
// A Held belongs to the goroutine that runs its command. Its methods never block, except Relock and those whose names begin with Await,
// which a session calls within Session.wait. Any goroutine may use a Table.
package locking

import "github.com/skeindb/skein/internal/data/store"

// Held is what one command has locked. After Unlock it still says which slot locks those were.
type Held struct {
	t       *Table
	keyless *Group // registers a writer that takes no lock with the write barrier; usually nil

	kind       kind
	undeclared bool // it has the lock for undeclared keys, and so may take more slot locks
	confined   bool // it is a script that builds key names, but may not leave its slot
	stream     bool // it has store.Store.Stream; set only with undeclared
	script     bool // it is counted in Table.scripts
	todo       steps
	slot       uint16
	loan       loan // what the handler has borrowed besides
	set        store.StripeSet
}

// kind says which field of Held names the slot locks.
type kind uint8

const (
	none kind = iota
	oneSlot
	someSlots
	global
)

// Init must precede all other methods.
func (h *Held) Init(t *Table) { h.t = t }

// Any reports whether h names a slot lock.
func (h *Held) Any() bool { return h.kind != none }

// Global reports whether h names all of them.
func (h *Held) Global() bool { return h.kind == global }

// OnlySlot returns the slot, if h names just one.
func (h *Held) OnlySlot() (slot uint16, ok bool) { return h.slot, h.kind == oneSlot }

// Undeclared reports whether h has the lock for undeclared keys.
func (h *Held) Undeclared() bool { return h.undeclared }

// Confined reports whether h is that of a script which builds key names, but may not leave its slot.
func (h *Held) Confined() bool { return h.confined }

// Stream reports whether h keeps the primary's stream from being applied.
func (h *Held) Stream() bool { return h.stream }

// Has reports whether h holds the lock of a slot.
func (h *Held) Has(slot uint16) bool {
	switch h.kind {
	case oneSlot:
		return store.StripeOf(h.slot) == store.StripeOf(slot)
	case someSlots:
		return h.set.Has(slot)
	}
	return h.kind == global
}

// Covers reports whether h holds all locks of a set that is not empty.
func (h *Held) Covers(set *store.StripeSet) bool {
	switch h.kind {
	case oneSlot:
		return set.Has(h.slot) && set.Len() == 1
	case someSlots:
		return h.set.Covers(set)
	}
	return h.kind == global
}

// Stripes returns the locks that h holds, unless that is the global lock.
func (h *Held) Stripes() (set store.StripeSet) {
	switch h.kind {
	case oneSlot:
		set.Add(h.slot)
	case someSlots:
		set = h.set
	}
	return set
}

// NameSlot says that h holds the lock of one slot, which the caller has taken, or that it is about to wait for that slot.
func (h *Held) NameSlot(slot uint16) { h.kind, h.slot = oneSlot, slot }

// NameSet says that the command runs under a set of locks, which somebody else has taken and will release.
func (h *Held) NameSet(set *store.StripeSet) { h.kind, h.set = someSlots, *set }

// NameNone says that h holds no slot lock.
func (h *Held) NameNone() { h.kind = none }

// Unlock releases all locks.
func (h *Held) Unlock() {
	st := h.t.store
	if h.kind == oneSlot { // the usual case of release
		st.Unlock(h.slot)
	} else {
		h.release()
	}

	if h.undeclared {
		h.undeclared = false
		st.UnlockUndeclared()
		if h.stream {
			h.stream = false
			st.Stream.Unlock()
		}
	}
	if h.script {
		h.t.scripts.Add(-1)
		h.script, h.confined = false, false
	}
	if h.keyless != nil {
		h.keyless.Leave()
		h.keyless = nil
	}
}

// UnlockSlots releases the slot locks before the command ends.
func (h *Held) UnlockSlots() {
	h.release()
	h.kind = none
}

// Relock takes the slot locks again that Unlock has released.
func (h *Held) Relock() { h.lockUnless(nil) }

// Publish lets DBSIZE and INFO see what was changed under h. It comes before another client is told of the change.
func (h *Held) Publish() {
	switch st := h.t.store; h.kind {
	case oneSlot:
		st.Publish(h.slot)
	case someSlots:
		st.PublishSet(&h.set)
	case global:
		st.PublishGlobal()
	}
}

func (h *Held) release() {
	switch st := h.t.store; h.kind {
	case oneSlot:
		st.Unlock(h.slot)
	case someSlots:
		st.UnlockSet(&h.set)
	case global:
		st.UnlockGlobal()
	}
}

// try takes the slot locks that h names, if all of them are free.
func (h *Held) try() bool {
	switch st := h.t.store; h.kind {
	case oneSlot:
		return st.TryLock(h.slot)
	case someSlots:
		return st.TryLockSet(&h.set)
	case global:
		return st.TryLockGlobal()
	}
	return true
}

// lockUnless takes them, but may give up waiting (store.Store.LockUnless).
func (h *Held) lockUnless(giveUp func() bool) bool {
	switch st := h.t.store; h.kind {
	case oneSlot:
		return st.LockUnless(h.slot, giveUp)
	case someSlots:
		return st.LockSetUnless(&h.set, giveUp)
	case global:
		return st.LockGlobalUnless(giveUp)
	}
	return true
}
