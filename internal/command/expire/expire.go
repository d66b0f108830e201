// Package expire deletes expired keys and hash fields that no command accesses. Commands delete those
// that they find themselves (command.ExpireMode).
//
// Read expire.go, then replica.go. One goroutine, the cron, owns an Expirer.
package expire

import (
	"cmp"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/store"
)

// Expirer runs the active expiry of one node.
type Expirer struct {
	engine *engine.Engine
	at     place
}

// New returns an Expirer that begins with the first slot.
func New(e *engine.Engine) *Expirer { return &Expirer{engine: e} }

// expireBatch is the most keys that are expired before the lock is released.
const expireBatch = 32

// place is where the next expiry cycle resumes. A cycle that ran out of time must not start
// again with the same slots, or at the beginning of a big slot. Only the cycle's goroutine uses it.
type place struct {
	db, slot int

	within  store.ExpireCursor // in slot
	of      *store.DB
	flushes int64
}

// Cycle deletes expired keys and hash fields in all databases until it has visited
// every slot or stop returns true; the next call goes on from there. On a replica it does
// so only with keys that the replica's own clients have written. Only one goroutine calls
// it.
func (x *Expirer) Cycle(stop func() bool) {
	e := x.engine
	if !e.Gates.Load().MayDelete() {
		return
	}
	if e.View().Replica {
		x.expireLocal(stop)
		return
	}
	e.LocalKeys.Take() // left from when the node was a replica; this cycle covers every key
	began := time.Now()
	before := e.Stats.Expired.Load()
	if !x.expireAll(stop) {
		e.Stats.ExpireCapped.Add(1)
	}
	e.Stats.NoteStale(x.percentOfVolatile(e.Stats.Expired.Load() - before))
	e.Stats.ExpireNanos.Add(int64(time.Since(began)))
}

// percentOfVolatile returns what share of the keys with an expiry some keys were, which have just been deleted.
func (x *Expirer) percentOfVolatile(deleted int64) float64 {
	e := x.engine
	if deleted <= 0 {
		return 0
	}
	counts, all := make([]store.Count, e.Store.DBs()), deleted
	e.Store.Counts(counts, 0, false)
	for _, c := range counts {
		all += int64(max(c.Volatile, 0))
	}
	return 100 * float64(deleted) / float64(all)
}

// expireAll makes one round through all databases from where the last one stopped.
func (x *Expirer) expireAll(stop func() bool) (through bool) {
	e := x.engine
	var c *command.Ctx // made when a slot is due
	now := e.ExpiryTime(e.Now())
	at := &x.at
	n := e.Store.DBs()
	at.db %= n
	first := *at
	var room [64]dueSlot
	if db := e.Store.DB(at.db); at.of != db || at.flushes != e.Flushes() || db.NextOccupied(at.slot) != at.slot {
		at.within = store.ExpireCursor{} // that slot's cursor means nothing in another
	}
	for i := 0; i <= n; i++ { // the database it starts in comes again at the end
		db, end := e.Store.DB(at.db), store.Slots
		if i == n {
			end = first.slot
		}
		for next := at.slot; next < end; {
			var due []dueSlot
			due, next = x.dueSlots(room[:0], db, next, end, now)
			for _, d := range due {
				if at.slot != int(d.slot) {
					at.slot, at.within = int(d.slot), store.ExpireCursor{}
				}
				if c == nil {
					c = &command.Ctx{Env: e.Env}
				}
				if !x.expireSlot(c, db, d.slot, now, stop) {
					return false
				}
			}
		}
		if i < n {
			*at = place{db: (at.db + 1) % n}
		}
	}
	*at = place{}
	return true
}

// dueSlot is a slot whose earliest expiry time, since, has passed.
type dueSlot struct {
	slot  uint16
	since int64
}

// dueSlots fills due with such slots between from and end, the one that has waited longest first, so that
// a few keys expire in the order of their times. next is where the search goes on.
func (x *Expirer) dueSlots(due []dueSlot, db *store.DB, from, end int, now int64) (_ []dueSlot, next int) {
	e := x.engine
	for next = db.NextDue(from, now); next < end && len(due) < cap(due); next = db.NextDue(next+1, now) {
		if slot := uint16(next); !e.Store.SlotHidden(slot) {
			d := dueSlot{slot, db.NextExpiry(slot)}
			if next == x.at.slot && x.at.within != (store.ExpireCursor{}) {
				d.since = 0 // its sweep goes on
			}
			due = append(due, d)
		}
	}
	slices.SortFunc(due, func(a, b dueSlot) int { return cmp.Compare(a.since, b.since) })
	return due, next
}

// expireSlot deletes the expired keys of the slot at x.at. It returns false if stop interrupted
// it.
func (x *Expirer) expireSlot(c *command.Ctx, db *store.DB, slot uint16, now int64, stop func() bool) bool {
	e := x.engine
	at := &x.at
	for done := false; !done; {
		if !e.LockOrSkip(slot) {
			at.within = store.ExpireCursor{}
			return !stop()
		}
		at.of, at.flushes = db, e.Flushes()
		if !db.DueSlot(slot, now) || !x.mayExpire(slot) {
			e.Store.Unlock(slot)
			at.within = store.ExpireCursor{}
			return true
		}
		done = x.expireStep(c, db, slot, now, &at.within)
		e.Store.Unlock(slot)
		if stop() {
			return false
		}
	}
	return true
}

// mayExpire reports whether this node may delete the expired keys of a slot now. The caller holds its lock.
func (x *Expirer) mayExpire(slot uint16) bool {
	e := x.engine
	return !e.Store.SlotHidden(slot) && !e.Gates.SlotPaused(slot) && !e.View().Replica && e.Gates.Load().MayDelete()
}

// expireStep deletes some of the keys of a slot whose time has come, and reports whether
// none is left. The caller holds the slot's lock.
func (x *Expirer) expireStep(c *command.Ctx, db *store.DB, slot uint16, now int64, within *store.ExpireCursor) (done bool) {
	e := x.engine
	c.Reset(nil, nil)
	c.Now, c.LogOn = now, e.LogOn()
	done = db.ExpireStep(slot, now, within, expireBatch, c.ExpireDue)
	if len(c.Effects) > 0 {
		e.Propagate(db.Index(), c.Effects)
	}
	// If a hash has many expired fields, some are left for the next step.
	done = done && !db.DueSlot(slot, now)
	e.Store.Publish(slot)
	if gone := e.View().Gone; gone != nil && gone(slot) { // the new owner sends the events
		for i := range c.Changes {
			c.Changes[i].Event = ""
		}
	}
	e.Carry(c.Changes...)
	e.AddDirty(c.ExpiredFields + c.ExpiredKeys)
	e.Stats.ExpiredFields.Add(c.ExpiredFields)
	e.Stats.Expired.Add(c.ExpiredKeys)
	e.Stats.ActiveExpiredFields.Add(c.ExpiredFields)
	e.Stats.ActiveExpired.Add(c.ExpiredKeys)
	c.ExpiredFields, c.ExpiredKeys = 0, 0
	return done
}

// Awaited deletes expired keys that appeared under blocked clients, as after SWAPDB. It runs even if active expiry is off.
func (x *Expirer) Awaited() {
	e := x.engine
	for _, at := range e.TakeExpiredAwaited() {
		c := command.Ctx{Env: e.Env}
		if !e.LockOrSkip(at.Slot) {
			continue // left to the expiry cycle
		}
		if x.mayExpire(at.Slot) { // else they are deleted later, or by the primary
			x.expireStep(&c, e.Store.DB(at.DB), at.Slot, e.ExpiryTime(e.Now()), new(store.ExpireCursor))
		}
		e.Store.Unlock(at.Slot)
	}
}
