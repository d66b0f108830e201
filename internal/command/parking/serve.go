package parking

import (
	"slices"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/locking"
	"github.com/skeindb/skein/internal/data/store"
)

// Ready is the keys that a running command has made ready. The zero value is empty.
type Ready struct{ lists []*keyList }

// Any reports whether Serve has something to do.
func (r *Ready) Any() bool { return len(r.lists) != 0 }

// Take moves the keys of a command that has just been served to r.
func (r *Ready) Take(from *Ready) {
	for _, list := range from.lists {
		r.add(list)
	}
	from.lists = from.lists[:0]
}

func (r *Ready) add(list *keyList) {
	if n := len(r.lists); n == 0 || r.lists[n-1] != list {
		r.lists = append(r.lists, list)
	}
}

// Widen adds to h the locks needed by the commands that wait for keys under those of h. It may release all in between.
// await calls h.AwaitSlots. If that gives up, the result is false and h holds no slot lock.
func (t *Table) Widen(h *locking.Held, await func() bool) bool {
	slot, onlySlot := h.OnlySlot()
	if !h.Any() || h.Global() || (onlySlot && !t.Under(slot)) {
		return true
	}

	for set := h.Stripes(); t.Extend(&set); {
		h.Exchange(&set)
		locked := h.TryAgain() || await()
		if !locked {
			return false
		}
	}
	return true
}

// Extend adds to a set of locks those needed by the commands that wait for keys under it. It reports whether it added any.
func (t *Table) Extend(set *store.StripeSet) (grew bool) {
	for more := true; more; {
		more = false
		set.Each(func(i int) {
			st := &t.stripes[i]
			if st.n.Load() == 0 {
				return
			}
			t.mu.Lock()
			if len(st.sets) > 0 && !set.Covers(&st.reach) {
				set.Union(&st.reach)
				more, grew = true, true
			}
			t.mu.Unlock()
		})
	}
	return grew
}

// Near reports whether a command waits for a key under the lock of one of some keys.
func (t *Table) Near(keys []command.Key) bool {
	return slices.ContainsFunc(keys, func(k command.Key) bool { return t.Under(k.Slot) })
}

// Under reports whether a command waits for a key under the lock of a slot.
func (t *Table) Under(slot uint16) bool { return t.stripes[store.StripeOf(slot)].n.Load() != 0 }

// Awaits reports whether a command waits for a key.
func (t *Table) Awaits(db int, key []byte) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.lists[dbKey{db, string(key)}] != nil
}

// Signal marks a changed key ready if someone waits for it. ready belongs to the command that changed it, and is nil if no command did.
func (t *Table) Signal(ready *Ready, ch *command.Change) {
	if !t.Under(ch.Slot) {
		return
	}
	switch ch.Event {
	case "", "xgroup-create", "xgroup-createconsumer", "xgroup-delconsumer", "xdel", "xtrim":
		return // these events unblock no client, and many may wait for the stream
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	if list := t.lists[dbKey{ch.DB, string(ch.Key)}]; list != nil {
		t.mark(ready, list)
	}
}

// SignalDB is Signal for all keys of a database, or of all databases if db is negative. With gone set, it marks only those where
// a command wants to know that the key is gone.
func (t *Table) SignalDB(ready *Ready, db int, gone bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, list := range t.lists {
		if (db < 0 || list.id.db == db) && (!gone || list.gone > 0) {
			t.mark(ready, list)
		}
	}
}

// SignalKeysOf leaves the keys that w waits for to ServeQueued.
func (t *Table) SignalKeysOf(w *Waiter) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range w.places {
		t.mark(nil, w.places[i].list)
	}
}

// mark adds a key to ready or, if that is nil, leaves it to ServeQueued. The caller holds mu.
func (t *Table) mark(ready *Ready, list *keyList) {
	switch {
	case ready != nil:
		ready.add(list)
	case !list.queued:
		list.queued = true
		t.queue = append(t.queue, list)
		t.ready.Store(1)
	}
}

func (t *Table) postpone(list *keyList) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mark(nil, list)
}

// Serve calls run for each command whose turn has come because of the ready keys, under the locks of h. run may remove
// the command, and may add to ready. That is empty afterwards.
func (t *Table) Serve(h *locking.Held, ready *Ready, run func(*Waiter)) {
	for i := 0; i < len(ready.lists); i++ {
		t.serveList(h, ready.lists[i], run)
	}
	clear(ready.lists)
	ready.lists = ready.lists[:0]
}

func (t *Table) serveList(h *locking.Held, list *keyList, run func(*Waiter)) {
	key := []byte(list.id.key)
	var o store.Obj
	if t.o.Store.DB(list.id.db).Find(list.slot, list.hash, key, &o) && o.Expired(t.o.Now()) {
		t.noteExpired(list) // no client has asked for the key, so its deletion does not belong to this command
		return
	}

	idle := false
	for at, gone := t.after(list, nil, false); at != nil; at, gone = t.after(list, at, idle) {
		exists := t.o.Store.DB(list.id.db).Find(list.slot, list.hash, key, &o)
		idle = exists && at.w.Idle != nil && at.w.Idle(&o)
		switch {
		case idle:
		case !exists && !at.w.Gone:
			if !gone {
				return
			}
		case !h.Covers(&at.w.Locks): // a command that did not name the key has changed it
			t.postpone(list)
			return
		default:
			run(at.w)
		}
	}
}

// after returns the place behind at, or behind its whole group if that is idle, or the first one if at is nil. It also
// returns whether any command in the list wants to know that the key is gone.
func (t *Table) after(list *keyList, at *place, idle bool) (next *place, gone bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case at == nil:
		next = list.first()
	case idle && at.queue.mustRun == 0:
		next = at.afterGroup()
	default:
		next = at.following()
	}
	return next, list.gone > 0
}

// HasQueued reports whether ServeQueued has something to do. It takes no lock.
func (t *Table) HasQueued() bool { return t.ready.Load() != 0 }

// ServeQueued takes the locks for each key that nobody has served when it became ready, as after a pause, and calls serve, which
// calls Serve. It leaves the keys of a running script to its next call. The caller holds no locks.
func (t *Table) ServeQueued(serve func(*locking.Held, *Ready)) {
	var skipped []*keyList
	for list := t.next(); list != nil; list = t.next() {
		locked := t.o.Locks.LockOrSkip(list.slot)
		if !locked {
			skipped = append(skipped, list)
			continue
		}

		h := new(locking.Held)
		h.Init(t.o.Locks)
		h.NameSlot(list.slot)
		t.Widen(h, func() bool { return h.AwaitSlots(nil) })
		serve(h, &Ready{[]*keyList{list}})
		h.Unlock()
	}

	for _, list := range skipped {
		t.postpone(list)
	}
}

// next takes a key from the queue.
func (t *Table) next() *keyList {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.queue) == 0 {
		t.queue = nil
		t.ready.Store(0)
		return nil
	}

	list := t.queue[0]
	t.queue = t.queue[1:]
	list.queued = false
	return list
}

// metWait is how long an expired key under a waiting client is left to readers and to the expiry
// cycle, like any other. Redis 7.0 deletes it even if that cycle is off; later versions do not.
const metWait = 500 * time.Millisecond

func (t *Table) noteExpired(list *keyList) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.expired) == 0 {
		t.metAt = t.o.Nanos()
	}
	t.expired = append(t.expired, list)
}

// DBSlot names a slot of a database.
type DBSlot struct {
	DB   int
	Slot uint16
}

// TakeExpired returns the slots in which Serve has found an expired key, once they have waited, and forgets them.
func (t *Table) TakeExpired() (slots []DBSlot) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.o.Nanos()-t.metAt < int64(metWait) {
		return nil
	}

	for _, list := range t.expired {
		slots = append(slots, DBSlot{list.id.db, list.slot})
	}
	t.expired = nil
	return slots
}
