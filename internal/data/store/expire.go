package store

import (
	"math"
	"sync/atomic"
)

// noteExpire updates the lower bounds for a key of the slot that now expires at at.
func (db *DB) noteExpire(slot uint16, at int64) {
	if at == 0 {
		return
	}
	if all := db.upcoming.Load(); all != nil && at < all.horizon[slot] {
		all.horizon[slot] = at
	}
	db.noteDue(slot, at)
}

// noteKeyExpire is noteExpire for the expiry of the key with a hash. It lists the key if that saves a sweep.
func (db *DB) noteKeyExpire(slot uint16, hash uint64, at int64) {
	if at != 0 && db.listUpcoming(slot, upcomingKey{at, hash}) {
		db.noteDue(slot, at)
	} else {
		db.noteExpire(slot, at)
	}
}

// noteDue makes the slot due no later than at.
func (db *DB) noteDue(slot uint16, at int64) {
	if s := &db.st.stripes[StripeOf(slot)]; s.noted == 0 || at < s.noted {
		s.noted = at
	}
	if next := db.slot(slot).nextExpire.Load(); next == 0 || at < next {
		db.setNextExpiry(slot, at)
	}
}

// setNextExpiry sets the slot's bound, and then its group's: NextDue relies on that order.
func (db *DB) setNextExpiry(slot uint16, at int64) {
	db.slot(slot).nextExpire.Store(at)
	lower(&db.groupExpire[slot/groupSlots], at)
}

// lower sets bound to at if that is earlier. 0 is never, for both.
func lower(bound *atomic.Int64, at int64) {
	for was := bound.Load(); at != 0 && (was == 0 || at < was) && !bound.CompareAndSwap(was, at); {
		was = bound.Load()
	}
}

// groupSlots is how many slots share a bound, so that a search for expired keys need not read them all, which
// takes a third of a millisecond.
const groupSlots = 64

// NextDue returns the first slot at or after slot for which DueSlot holds, or Slots. It needs no lock.
func (db *DB) NextDue(slot int, now int64) int {
	if db.Empty() {
		return Slots // there may be thousands of databases
	}
	for slot < Slots {
		bound := &db.groupExpire[slot/groupSlots]
		end := slot - slot%groupSlots + groupSlots
		if at := bound.Load(); at != 0 && at <= now {
			for ; slot < end; slot++ {
				if db.DueSlot(uint16(slot), now) {
					return slot
				}
			}
			// The bound may be too low. Other searches read it meanwhile, and writers may lower a slot's.
			bound.Store(db.earliestExpiry(end-groupSlots, end))
			lower(bound, db.earliestExpiry(end-groupSlots, end))
		}
		slot = end
	}
	return Slots
}

// earliestExpiry returns when the first of some slots is due, 0 for never.
func (db *DB) earliestExpiry(from, end int) (earliest int64) {
	for slot := from; slot < end; slot++ {
		if at := db.NextExpiry(uint16(slot)); at != 0 && (earliest == 0 || at < earliest) {
			earliest = at
		}
	}
	return earliest
}

// DueSlot reports whether a key of the slot may have expired by now. Without the slot's
// lock the answer is only a hint.
func (db *DB) DueSlot(slot uint16, now int64) bool {
	n := db.NextExpiry(slot)
	return n != 0 && n <= now
}

// NextExpiry returns when the slot is due, 0 for never.
func (db *DB) NextExpiry(slot uint16) int64 { return db.slot(slot).nextExpire.Load() }

// ExpireCursor is a position within a slot's sweep for expired keys.
type ExpireCursor struct {
	pos    uint64
	next   int64    // earliest expiry seen in this sweep of the slot that is not in soon, 0: none
	looked int64    // records looked at
	soon   *soonest // nil in a small slot
	sweep  uint32   // the stripe's number for this sweep; 0: it has not begun
}

// looksPerMilli spaces sweeps out. A sweep looks at each key of the slot that has an
// expiry, 0.1 to 0.4 us per key. If there are many and one expires every moment, the next
// sweep waits 1 ms for each looksPerMilli keys, so that sweeps take a few per cent of the
// time. It waits less if a quarter of the keys will have expired before.
const looksPerMilli = 100

// dueKeys is room for the expired keys of one bucket. It is reused, because a step often finds only one or two.
type dueKeys [64]Obj

func (st *Store) takeDueKeys() *dueKeys {
	if due, ok := st.dueKeys.Get().(*dueKeys); ok {
		return due
	}
	return new(dueKeys)
}

// ExpireStep continues a sweep of the slot for expired keys and for hashes with expired
// fields. It calls expire for about max of them at most, and reports whether the sweep of
// the slot is complete. expire deletes the key or fields; if there are many fields, it
// may delete only some. The lock may be released between steps.
func (db *DB) ExpireStep(slot uint16, now int64, c *ExpireCursor, max int, expire func(o *Obj)) (done bool) {
	s := db.slot(slot)
	h := db.st.Heap
	stripe := &db.st.stripes[StripeOf(slot)]
	due := db.st.takeDueKeys()
	defer db.st.dueKeys.Put(due)

	if c.sweep == 0 {
		if done, ok := db.expireUpcoming(slot, now, max, due, expire); ok {
			return done
		}
		c.soon = newSoonest(int(s.n.Load()))
		stripe.sweep = stripe.sweep%math.MaxUint32 + 1
		c.sweep, stripe.noted = stripe.sweep, 0
	}
	for n := 0; n < max; {
		k, more := 0, false
		db.touchBucket(&s.dict, c.pos)
		next := s.dict.Scan(h, c.pos, func(ref memRef, volatile bool) {
			if !volatile {
				return
			}
			var o Obj
			o.open(db, slot, 0, ref)
			at := o.nextTime()
			c.looked++
			if at != 0 && at <= now {
				if more = k == len(due); !more {
					o.hash = Hash(o.Key())
					due[k] = o
					k++
				}
				return
			}
			c.soon.countLife(at - now)
			c.saw(c.soon.offer(at, &o))
		})
		for i := range due[:k] {
			// A deletion before this one may have moved table memory, but never records.
			if expire(&due[i]); due[i].Exists() {
				c.saw(due[i].nextTime())
			}
		}
		n += k + 1
		if more { // more than due can hold: repeat from the same place
			continue
		}
		c.pos = next
		if next == 0 {
			// Between two steps, keys that the cursor had passed may have got an expiry.
			c.saw(stripe.noted)
			if stripe.sweep != c.sweep { // another sweep has reset that note
				c.saw(now + 1)
			}
			keys, rest := c.soon.finish()
			c.saw(rest)
			if wait := now + min(c.looked/looksPerMilli, c.soon.quarterLife()); c.next != 0 && c.next < wait {
				c.next = wait
			}
			db.setUpcoming(slot, keys, c.next)
			*c = ExpireCursor{}
			return true
		}
	}
	return false
}

// nextTime returns when the key or its next field expires, whichever is first; 0 for
// never.
func (o *Obj) nextTime() int64 {
	at := o.ExpireAt()
	if f := o.FieldTime(); f != 0 && (at == 0 || f < at) {
		return f
	}
	return at
}

func (c *ExpireCursor) saw(at int64) {
	if at != 0 && (c.next == 0 || at < c.next) {
		c.next = at
	}
}
