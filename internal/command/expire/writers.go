package expire

import (
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/upkeep"
	"github.com/skeindb/skein/internal/data/store"
)

// helper is the state with which a client's goroutine deletes expired keys. One goroutine uses it at a time.
type helper struct {
	ctx command.Ctx
	at  place
}

const (
	helperBatch = 8  // in place of expireBatch, since a client is waiting
	maxMisses   = 32 // steps without a deletion after which Reclaim gives up
	restMs      = 2  // after a search in vain, so that not every write repeats it
)

// Help deletes the expired keys and fields that a batch owes for its TTLs. ran is the run time of its writes.
// Any goroutine may call it, without locks.
func (x *Expirer) Help(ttls command.TTLCount, ran time.Duration) {
	e := x.engine
	owed := x.debt.Charge(int64(ttls.N))
	if owed == 0 || !x.mayHelp() || e.Elapsed() < x.helpFromMs.Load() {
		return
	}

	h := x.takeHelper()
	defer x.helpers.Put(h)

	now, began, budget := e.Locks.ExpiryTime(e.Now()), time.Now(), upkeep.ExpiryBudget(ran)
	var paid int64
	for skipped := 0; paid < owed && skipped < maxMisses && time.Since(began) < budget; {
		found := x.seek(&h.at, now-upkeep.ExpiryGrace.Milliseconds())
		if !found {
			x.helpFromMs.Store(e.Elapsed() + restMs)
			break
		}

		// A writer must not wait for a slow command on other keys. But its own slot may be so busy that it is never free.
		slot := uint16(h.at.slot)
		locked := e.Store.TryLock(slot) || (slot == ttls.LastSlot && e.Locks.LockOrSkip(slot))
		if !locked {
			h.at.slot++
			skipped++
			continue
		}
		paid += x.helpStep(h, now)
		e.Store.Unlock(slot)
	}
	x.debt.Paid(paid)
}

// Reclaim deletes a few expired keys or fields to make room, and returns false if a short search finds none. now is
// a fresh reading of Engine.Now. Any goroutine may call it, without locks.
func (x *Expirer) Reclaim(now int64) bool {
	e := x.engine
	if since := now - x.reclaimFailedAt.Load(); (since >= 0 && since < restMs) || !x.mayHelp() {
		return false
	}

	h := x.takeHelper()
	defer x.helpers.Put(h)

	now = e.Locks.ExpiryTime(now)
	for range maxMisses {
		found := x.seek(&h.at, now)
		if !found {
			break
		}

		slot := uint16(h.at.slot)
		locked := e.Locks.LockOrSkip(slot)
		if !locked {
			h.at.slot++
			continue
		}
		deleted := x.helpStep(h, now)
		e.Store.Unlock(slot)
		if deleted > 0 {
			return true
		}
	}
	x.reclaimFailedAt.Store(e.Now())
	return false
}

func (x *Expirer) mayHelp() bool {
	e := x.engine
	return e.Env.Limits().ActiveExpire && !e.View().Replica && e.Gates.Load().MayDelete()
}

func (x *Expirer) takeHelper() *helper {
	if h, ok := x.helpers.Get().(*helper); ok {
		return h
	}

	const stride = 10125 // the golden section of the slots, which keeps helpers apart
	return &helper{ctx: command.Ctx{Env: x.engine.Env}, at: place{slot: int(x.helpersMade.Add(1) * stride % store.Slots)}}
}

// seek moves at to the next slot that was due at the given time, and returns false if no database has one.
func (x *Expirer) seek(at *place, dueAt int64) bool {
	e := x.engine
	n := e.Store.DBs()
	for i, from := 0, at.slot; i <= n; i, from = i+1, 0 { // the first database comes again at the end
		index := (at.db + i) % n
		db := e.Store.DB(index)
		for slot := db.NextDue(from, dueAt); slot < store.Slots; slot = db.NextDue(slot+1, dueAt) {
			if !e.Store.SlotHidden(uint16(slot)) {
				*at = place{index, slot}
				return true
			}
		}
	}
	return false
}

// helpStep takes one step in the helper's slot, whose lock the caller holds.
func (x *Expirer) helpStep(h *helper, now int64) (deleted int64) {
	deleted, done := x.sweepStep(&h.ctx, x.engine.Store.DB(h.at.db), uint16(h.at.slot), now, helperBatch, nil)
	if done {
		h.at.slot++
	}
	return deleted
}
