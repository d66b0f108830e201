package gate

import (
	"slices"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/command"
)

// Slots has a bit for each slot.
type Slots = [hashslot.Count / 64]uint64

// SlotsOf returns the slots of some keys.
func SlotsOf(keys []command.Key) (slots Slots) {
	for _, k := range keys {
		slots[k.Slot>>6] |= 1 << (k.Slot & 63)
	}
	return slots
}

func has(slots *Slots, slot uint16) bool { return slots[slot>>6]&(1<<(slot&63)) != 0 }

func hasAny(slots *Slots, keys []command.Key) bool {
	return slices.ContainsFunc(keys, func(k command.Key) bool { return has(slots, k.Slot) })
}

// slotPauses are the pauses of slots. A migration that slows its writers ends one every 25 ms. That must
// not wake the commands that wait for other pauses, or visit all blocked clients.
type slotPauses struct {
	byReason     []*slotPause // entries stay when their pauses end
	resumed      signal
	anyKeyWaits  bool // a write to any key waits for all pauses to end
	blockedWaits bool // a blocked command was postponed
}

// slotPause is the union of the pauses for one reason.
type slotPause struct {
	reason        Reason
	count         int
	writes, reads Slots
}

// PauseSlots makes writes to slots wait until ResumeSlots, and with them all writes that may use
// any key. The slots must not be paused for the same reason already.
func (t *Table) PauseSlots(r Reason, slots *Slots) {
	t.mu.Lock()
	defer t.mu.Unlock()

	p := t.slots.of(r)
	p.count++
	for i, word := range slots {
		p.writes[i] |= word
	}
	t.publish()
}

// PauseSlotReads extends a call of PauseSlots to reads.
func (t *Table) PauseSlotReads(r Reason, slots *Slots) {
	t.mu.Lock()
	defer t.mu.Unlock()

	p := t.slots.of(r)
	for i, word := range slots {
		p.reads[i] |= word
	}
}

// ResumeSlots ends one call of PauseSlots.
func (t *Table) ResumeSlots(r Reason, slots *Slots) {
	t.mu.Lock()
	s := &t.slots
	p := s.of(r)
	p.count--
	for i, word := range slots {
		p.writes[i] &^= word
		p.reads[i] &^= word
	}
	t.publish()

	if s.gates() == 0 {
		s.anyKeyWaits = false
	}
	postponed := s.blockedWaits
	s.blockedWaits = false
	s.resumed.fire()
	t.mu.Unlock()

	if postponed {
		t.OnResume()
	}
}

// SlotPaused reports whether the writes to a slot are paused.
func (t *Table) SlotPaused(slot uint16) bool {
	if !t.Load().SlotsPaused() {
		return false
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(t.slots.byReason, func(p *slotPause) bool { return has(&p.writes, slot) })
}

// SlotReadsPaused reports whether the reads of a slot are paused.
func (t *Table) SlotReadsPaused(slot uint16) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(t.slots.byReason, func(p *slotPause) bool { return has(&p.reads, slot) })
}

// WaitForOwner returns the wait of a command, blocked or not, that cannot be routed while SlotReadsPaused is true.
func (t *Table) WaitForOwner() Wait {
	t.mu.Lock()
	defer t.mu.Unlock()

	w := t.withServerRules(t.slots.check(&Request{Access: AnyKey | Blocked}))
	w.Link = LinkWaits // the slot is leaving, so this node's other pauses do not delay the command
	return w
}

// of returns the entry of a reason.
func (s *slotPauses) of(r Reason) *slotPause {
	for _, p := range s.byReason {
		if p.reason == r {
			return p
		}
	}

	p := &slotPause{reason: r}
	s.byReason = append(s.byReason, p)
	return p
}

// gates returns the gates that the pauses close.
func (s *slotPauses) gates() (g Set) {
	for _, p := range s.byReason {
		if p.count > 0 {
			g |= rules[p.reason].closes
		}
	}
	return g
}

// check returns the wait of a command, which is zero if it may run.
func (s *slotPauses) check(q *Request) (w Wait) {
	for _, p := range s.byReason {
		if s.stops(p, q) {
			w.add(p.reason)
			w.Changed = s.resumed.next()
			s.anyKeyWaits = s.anyKeyWaits || q.Access&(Writes|AnyKey) == Writes|AnyKey
			s.blockedWaits = s.blockedWaits || q.Access&Blocked != 0
		}
	}
	return w
}

func (s *slotPauses) stops(p *slotPause, q *Request) bool {
	switch {
	case p.count == 0 || p.reason == q.Own:
		return false
	case q.Access&AnyKey != 0:
		return q.Access&Writes != 0 || p.reads != Slots{}
	case q.Access&(Writes|BeginsWatch) == 0:
		return hasAny(&p.reads, q.Keys)
	case q.Access&PausesSlots != 0 && s.anyKeyWaits && p.reason == KeyMigration:
		return true // or overlapping MIGRATE commands could keep a script waiting for ever
	}
	return hasAny(&p.writes, q.Keys)
}
