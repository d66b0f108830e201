// Package expire deletes expired keys and hash fields that no command accesses. Commands delete those
// that they find themselves (command.ExpireMode).
//
// Read expire.go, writers.go, ondisk.go and replica.go. One goroutine, the cron, runs the cycle. Clients help it through writers.go.
package expire

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/upkeep"
	"github.com/skeindb/skein/internal/data/store"
)

// Expirer runs the active expiry of one node.
type Expirer struct {
	engine      *engine.Engine
	at          place                // where the next cycle resumes
	interrupted bool                 // the cycle has stopped in the middle of that slot
	deleted     int64                // keys and fields, by the running cycle
	late        lateKeys             // of the cycle
	sweeps      [store.Stripes]sweep // each is guarded by its slot lock

	debt            upkeep.ExpiryDebt
	helpers         sync.Pool
	helpersMade     atomic.Uint32
	helpFromMs      atomic.Int64 // see restMs; by Engine.Elapsed
	reclaimFailedAt atomic.Int64 // likewise; by Engine.Now, which eviction reads anyway
}

// New returns an Expirer that begins with the first slot.
func New(e *engine.Engine) *Expirer { return &Expirer{engine: e} }

// expireBatch is the most keys that are expired before the lock is released.
const expireBatch = 32

// place is a slot of a database. A search that ran out of time must not start again with the same slots.
type place struct{ db, slot int }

// sweep is a walk through one slot, which the cycle and the writers continue in turn. The store allows one
// at a time for each slot lock.
type sweep struct {
	within  store.ExpireCursor // zero: none is under way
	db      *store.DB
	slot    uint16
	flushes int64
	passed  bool // over a key whose value is on the disk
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
	e.Effects.LocalKeys.Take() // left from when the node was a replica; this cycle covers every key
	began := time.Now()
	before := e.Stats.Expired.Load()
	x.deleted = 0
	through := x.expireAll(stop)
	x.debt.CycleEnded(x.deleted, through)
	if !through {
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
	now := e.Locks.ExpiryTime(e.Now())
	at := &x.at
	n := e.Store.DBs()
	at.db %= n
	first := *at
	var room [64]dueSlot
	for i := 0; i <= n; i++ { // the database it starts in comes again at the end
		db, end := e.Store.DB(at.db), store.Slots
		if i == n {
			end = first.slot
		}
		for next := at.slot; next < end; {
			var due []dueSlot
			due, next = x.dueSlots(room[:0], db, next, end, now)
			for _, d := range due {
				at.slot = int(d.slot)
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
	*at, x.interrupted = place{}, false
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
			if next == x.at.slot && x.interrupted {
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
	for {
		x.interrupted = false
		if !e.Locks.LockOrSkip(slot) {
			return !stop()
		}
		deleted, done := x.sweepStep(c, db, slot, now, expireBatch, &x.late)
		e.Store.Unlock(slot)
		deleted += x.expireLate(c, now)

		x.deleted += deleted
		x.interrupted = !done
		if stop() {
			return false
		}
		if done {
			return true
		}
	}
}

// sweepStep brings the sweep of a slot one step nearer to its end, and reports whether nothing is left to do there. The
// caller holds the slot's lock. If another slot of that lock has a sweep under way, that one comes first.
func (x *Expirer) sweepStep(c *command.Ctx, db *store.DB, slot uint16, now int64, most int, late *lateKeys) (deleted int64, done bool) {
	e := x.engine
	if !db.DueSlot(slot, now) || !x.mayExpire(slot) {
		return 0, true
	}

	s := &x.sweeps[store.StripeOf(slot)]
	underWay := s.within != (store.ExpireCursor{}) && s.flushes == e.Flushes() && e.Store.DB(s.db.Index()) == s.db
	if !underWay || s.db.NextExpiry(s.slot) == 0 || !x.mayExpire(s.slot) {
		*s = sweep{db: db, slot: slot, flushes: e.Flushes()}
	}
	deleted, done = x.expireStep(c, s, now, most, late)
	return deleted, done && s.db == db && s.slot == slot
}

// mayExpire reports whether this node may delete the expired keys of a slot now. The caller holds its lock.
func (x *Expirer) mayExpire(slot uint16) bool {
	e := x.engine
	return !e.Store.SlotHidden(slot) && !e.Gates.SlotPaused(slot) && !e.View().Replica && e.Gates.Load().MayDelete()
}

// expireStep deletes some of the keys of a slot whose time has come, and reports whether
// none is left. The caller holds the slot's lock. late may be nil.
func (x *Expirer) expireStep(c *command.Ctx, s *sweep, now int64, most int, late *lateKeys) (deleted int64, done bool) {
	db, slot := s.db, s.slot
	x.begin(c, now)
	done = db.ExpireStep(slot, now, &s.within, most, func(o *store.Obj) {
		if o.ExpiryReadsDisk(now) && !late.fetch(o) {
			s.passed = true
		} else {
			c.ExpireDue(o)
		}
	})
	// If a hash has many expired fields, some are left for the next step. Those that wait for room or for the disk must not hold up other slots.
	done = done && (!db.DueSlot(slot, now) || s.passed || x.engine.Store.Heap.Exhausted())
	return x.commit(c, db, slot), done
}

// begin prepares c for deletions.
func (x *Expirer) begin(c *command.Ctx, now int64) {
	c.Reset(nil, nil)
	c.Now, c.LogOn = now, x.engine.Effects.LogOn()
}

// commit logs, announces and counts the deletions in a slot, whose lock the caller holds.
func (x *Expirer) commit(c *command.Ctx, db *store.DB, slot uint16) (deleted int64) {
	e := x.engine
	if len(c.Effects) > 0 {
		e.Effects.Propagate(db.Index(), c.Effects)
	}
	e.Store.Publish(slot)
	if gone := e.View().Gone; gone != nil && gone(slot) { // the new owner sends the events
		for i := range c.Changes {
			c.Changes[i].Event = ""
		}
	}
	e.Effects.Carry(c.Changes...)
	e.AddDirty(c.ExpiredFields + c.ExpiredKeys)
	e.Stats.ExpiredFields.Add(c.ExpiredFields)
	e.Stats.Expired.Add(c.ExpiredKeys)
	e.Stats.ActiveExpiredFields.Add(c.ExpiredFields)
	e.Stats.ActiveExpired.Add(c.ExpiredKeys)
	deleted = c.ExpiredFields + c.ExpiredKeys
	c.ExpiredFields, c.ExpiredKeys = 0, 0
	return deleted
}

// Awaited deletes expired keys that appeared under blocked clients, as after SWAPDB. It runs even if active expiry is off.
func (x *Expirer) Awaited() {
	e := x.engine
	for _, at := range e.Waiters.TakeExpired() {
		c := command.Ctx{Env: e.Env}
		if !e.Locks.LockOrSkip(at.Slot) {
			continue // left to the expiry cycle
		}
		if x.mayExpire(at.Slot) { // else they are deleted later, or by the primary
			x.expireStep(&c, &sweep{db: e.Store.DB(at.DB), slot: at.Slot}, e.Locks.ExpiryTime(e.Now()), expireBatch, nil)
		}
		e.Store.Unlock(at.Slot)
	}
}
