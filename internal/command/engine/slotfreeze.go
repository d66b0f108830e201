package engine

import (
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// Slots that move to another node are frozen for a moment while the last effects reach the
// target, and sometimes earlier if the target cannot keep up. Writes to them wait as for
// any freeze (freeze.go), and so do FLUSHALL and scripts that may write anywhere. Their keys
// do not expire meanwhile, because the target would not hear of it, and would send the event again.

// FreezeSlots holds back writes to slots until ThawSlots. It first waits for the running
// commands that could write to them (barrier.go), and calls cut before any other starts. The
// slots must not be frozen already.
func (e *Engine) FreezeSlots(slots *SlotSet, cut func()) {
	e.exclude(slots, func() {
		e.HoldSlots(slots)
		cut()
	})
}

// HoldSlots is like FreezeSlots, but does not wait for running writes. It takes no slot locks.
func (e *Engine) HoldSlots(slots *SlotSet) {
	f := &e.freezes
	f.mu.Lock()
	for i, w := range slots {
		f.moving[i] |= w
	}
	f.n++
	f.movers++
	e.gates.Or(GateFrozen)
	f.mu.Unlock()
}

// ShutSlots holds back reads of frozen slots too. When it returns, none is still running.
func (e *Engine) ShutSlots(slots *SlotSet) {
	e.exclude(slots, func() {
		f := &e.freezes
		f.mu.Lock()
		defer f.mu.Unlock()
		for i, w := range slots {
			f.shut[i] |= w
		}
	})
}

// SlotShut reports whether commands on a slot wait because of ShutSlots.
func (e *Engine) SlotShut(slot uint16) bool {
	e.freezes.mu.Lock()
	defer e.freezes.mu.Unlock()
	return e.freezes.isShut(slot)
}

// ThawSlots ends FreezeSlots and ShutSlots. It takes no slot locks.
func (e *Engine) ThawSlots(slots *SlotSet) {
	f := &e.freezes
	f.mu.Lock()
	for i, w := range slots {
		f.moving[i] &^= w
		f.shut[i] &^= w
	}
	f.movers--
	e.endFreeze()
}

// slotFrozen reports whether writes to a slot are held back.
func (e *Engine) slotFrozen(slot uint16) bool {
	if !e.Gate(GateFrozen) {
		return false
	}
	e.freezes.mu.Lock()
	defer e.freezes.mu.Unlock()
	return e.freezes.has(slot)
}

// isMoving reports whether one of the keys' slots is frozen by FreezeSlots.
func (f *freezes) isMoving(keys []command.Key) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.movers == 0 {
		return false
	}
	for _, k := range keys {
		if f.moving[k.Slot>>6]&(1<<(k.Slot&63)) != 0 {
			return true
		}
	}
	return false
}

// FlushSlot deletes the keys of a slot as a command would, with events, and returns their
// number. The caller holds the slot's lock.
func (e *Engine) FlushSlot(slot uint16) (n int) {
	var changes []command.Change
	logged, observed := e.logOn.Load(), e.interest.Load() != 0
	for i := range e.Store.DBs() {
		var effects []byte
		n += e.Store.DB(i).ClearSlot(slot, func(o *store.Obj) {
			if logged {
				effects = resp.AppendCommand(effects, []byte("DEL"), o.Key())
			}
			if observed {
				changes = append(changes, command.Change{DB: i, Slot: slot, Key: append([]byte(nil), o.Key()...), Event: "del"})
			}
		})
		if len(effects) > 0 {
			e.Propagate(i, effects)
		}
	}
	e.Carry(changes...)
	e.AddDirty(int64(n))
	return n
}
