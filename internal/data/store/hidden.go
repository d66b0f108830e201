package store

import "sync/atomic"

// Hidden slots hold keys that clients must not see yet: a slot that arrives from another
// node is complete only when it has been handed over. Its keys can be found by name (by
// the commands that bring them), and are saved and replicated like all others, but they
// are not listed, counted, picked at random, expired or evicted. A slot that has left is hidden too,
// while its keys are being deleted. It is then called detached.
type hiddenSlots struct {
	n        atomic.Int32 // number of hidden slots; the usual path looks only at whether it is 0
	bits     [Slots / 64]atomic.Uint64
	detached [Slots / 64]atomic.Uint64
}

// HideSlot hides an arriving slot, or makes a slot visible again. Either way, the slot is no longer
// detached. The caller holds its lock.
func (st *Store) HideSlot(slot uint16, hide bool) {
	st.setHidden(slot, hide)
	st.hidden.detached[slot>>6].And(^(uint64(1) << (slot & 63)))
}

// DetachSlot hides a slot whose keys are being deleted. The caller holds its lock.
func (st *Store) DetachSlot(slot uint16) {
	st.hidden.detached[slot>>6].Or(1 << (slot & 63))
	st.setHidden(slot, true)
}

// SlotDetached reports whether DetachSlot has hidden a slot.
func (st *Store) SlotDetached(slot uint16) bool {
	return st.hidden.detached[slot>>6].Load()&(1<<(slot&63)) != 0
}

// SlotArriving reports whether HideSlot has hidden a slot.
func (st *Store) SlotArriving(slot uint16) bool { return st.SlotHidden(slot) && !st.SlotDetached(slot) }

func (st *Store) setHidden(slot uint16, hide bool) {
	bit := uint64(1) << (slot & 63)
	was := st.hidden.bits[slot>>6].Load()&bit != 0
	switch {
	case hide == was:
		return
	case hide:
		st.hidden.bits[slot>>6].Or(bit)
		st.hidden.n.Add(1)
	default:
		st.hidden.bits[slot>>6].And(^bit)
		st.hidden.n.Add(-1)
	}
	for i := range st.DBs() {
		db := st.DB(i)
		if db.Empty() {
			continue
		}
		n, v := db.slot(slot).n.Load(), db.slot(slot).volatile.Load()
		if hide {
			db.addVisible(slot, n, v, -n, -v)
		} else {
			db.addVisible(slot, 0, 0, n, v)
		}
	}
}

// SlotsMoving reports whether any slot is arriving or detached.
func (st *Store) SlotsMoving() bool { return st.hidden.n.Load() != 0 }

// SlotHidden reports whether a slot is hidden. Without the slot's lock the
// answer may be a moment old.
func (st *Store) SlotHidden(slot uint16) bool {
	return st.hidden.n.Load() != 0 && st.hidden.bits[slot>>6].Load()&(1<<(slot&63)) != 0
}
