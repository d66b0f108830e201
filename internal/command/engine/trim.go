package engine

import "sync/atomic"

// TrimStats count the deletions of whole slots that the node does not own (Engine.Trim).
type TrimStats struct {
	Started, Completed atomic.Int64
	Keys, Trimmed      atomic.Int64 // of the latest one: the keys at its start, and those deleted so far
}

// Trim calls drop, which deletes the keys of a slot, for each of the slots, and counts that in
// Engine.Trims. The caller holds no slot locks, or all of them.
func (e *Engine) Trim(slots *SlotSet, drop func(slot uint16)) {
	t, keys := &e.Trims, 0
	eachSlot(slots, func(slot uint16) { keys += e.Store.SlotKeys(slot) })
	if keys > 0 {
		t.Keys.Store(int64(keys))
		t.Trimmed.Store(0)
		t.Started.Add(1)
		defer t.Completed.Add(1)
	}
	eachSlot(slots, func(slot uint16) {
		before := e.Store.SlotKeys(slot)
		drop(slot)
		t.Trimmed.Add(int64(max(before-e.Store.SlotKeys(slot), 0)))
	})
}

// DropSlotIf is DropSlot for a command of s that takes slot locks itself. It deletes nothing unless
// ok, which it calls under the slot's lock, returns true. A command from a primary or from the
// append-only file logs no DEL, because the command itself is in the log. It cannot fail, so it
// waits even for a slow script.
func (s *Session) DropSlotIf(slot uint16, ok func() bool) {
	if !s.held.has(slot) {
		s.e.Store.Lock(slot)
		defer s.e.Store.Unlock(slot)
	}
	if !ok() {
		return
	}
	if s.Link.OnDropSlot != nil {
		s.Link.OnDropSlot(slot)
	}
	s.e.dropLocked(slot, s.special&specialPrimary == 0)
}
