package cluster

import "maps"

// Who owns which slot. Slots change hands in runs, from a first one up to, and without, an end.
//
// owners, the nodes' slot sets and their counts always agree: only bindRun and unbindRun change
// them. A node's set may also be replaced by an equal one: see sameSlots.

// slotTable records who owns which slot.
type slotTable struct {
	byIdx          []*node
	freeIdx        []uint16
	owners         *[SlotCount]uint16 // idx of the owner, or NoSlotOwner
	notClaimed     SlotSet            // the owner no longer claims the slot
	unclaimedSlots int                // size of notClaimed
	assigned       int                // slots with an owner
	seats          int                // nodes with slots
	leftSeats      int                // those of them that do not count (left.go)
	votesLost      uint32             // counts how often another node lost its vote
	slotsGen       uint64             // counts changes of self's slots and epoch
	updateBy       *node              // sender of the UPDATE that is being applied
	oddSlots       bool               // ADDSLOTS was used on a replica, which is allowed
}

// bindSlot makes n the owner of an unowned slot.
func (m *Machine) bindSlot(slot int, n *node) { m.bindRun(slot, slot+1, n) }

// bindRun makes n the owner of unowned slots.
func (m *Machine) bindRun(first, end int, n *node) {
	if m.owners[first] != NoSlotOwner || m.owners[end-1] != NoSlotOwner {
		panic("cluster: slot already has an owner")
	}
	fill(m.owners[first:end], n.idx)
	m.assigned += end - first
	if n == m.self {
		m.claimNow = true
		forgetRun(m.draining, first, end)
	}
	forgetRun(m.deleted, first, end)
	n.ownSlots().setRange(first, end, true)
	if n.slotCount += end - first; n.slotCount == end-first {
		m.gotSeat(n)
	}
	m.slotsChanged(n)
}

// bindFree makes n the owner of all slots in set that have none, as nodes.conf says. set is
// immutable.
func (m *Machine) bindFree(set *SlotSet, n *node) {
	saved := m.claimNow
	for r := range m.runs(set) {
		if r.owner == nil {
			m.bindRun(r.first, r.end, n)
		}
	}
	m.claimNow = saved
	n.sameSlots(set)
}

// rebind makes n the owner of the slots of set; nil: nobody. set may be that of their owner.
func (m *Machine) rebind(set *SlotSet, n *node) {
	for r := range m.runs(set) {
		m.unbindRun(r.first, r.end)
		if n != nil {
			m.bindRun(r.first, r.end, n)
		}
	}
}

// gotSeat notes that n owns its first slot.
func (m *Machine) gotSeat(n *node) {
	m.seats++
	if m.anyReplica() {
		n.flags |= FlagMigrateTo // other primaries' replicas may migrate to it
	}
}

// unbind removes the owner of a slot.
func (m *Machine) unbind(slot int) { m.unbindRun(slot, slot+1) }

// unbindRun removes the owner of slots that all have the same.
func (m *Machine) unbindRun(first, end int) {
	n := m.owner(first)
	if n == nil {
		return
	}
	fill(m.owners[first:end], NoSlotOwner)
	m.assigned -= end - first
	m.setUnclaimed(first, end, false)
	if n == m.self {
		if m.blind != nil {
			m.blind.setRange(first, end, false)
		}
		forgetRun(m.divided, first, end)
		forgetRun(m.withheld, first, end)
		forgetRun(m.movedIn, first, end)
		forgetRun(m.revoked, first, end)
	}
	if n.ownSlots().setRange(first, end, false) != end-first {
		panic("cluster: a run of slots has several owners")
	}
	if n.slotCount -= end - first; n.slotCount == 0 {
		n.slots, n.shared = nil, false
		m.seats--
		m.votesLost++
	}
	m.slotsChanged(n)
}

func (m *Machine) slotsChanged(n *node) {
	m.dirtyOwners = true
	switch {
	case n == m.self:
		m.slotsGen++
	case m.self != nil && n == m.self.primary && m.cfg.SafeWrites:
		m.todo |= todoTell
	}
	m.slotsChecked = false
	m.outdate(n)
	m.viewChanged = true
}

func (m *Machine) owner(slot int) *node {
	if i := m.owners[slot]; i != NoSlotOwner {
		return m.byIdx[i]
	}
	return nil
}

// unclaimed reports whether a slot goes to any node that claims it.
func (m *Machine) unclaimed(slot int) bool {
	return m.owners[slot] == NoSlotOwner || m.notClaimed.Has(slot)
}

// setUnclaimed notes whether the owner of slots no longer claims them.
func (m *Machine) setUnclaimed(first, end int, yes bool) {
	if yes {
		m.unclaimedSlots += m.notClaimed.setRange(first, end, true)
	} else if m.unclaimedSlots > 0 {
		m.unclaimedSlots -= m.notClaimed.setRange(first, end, false)
	}
}

// slotRun is slots that have one owner, who claims all of them or none.
type slotRun struct {
	first, end int
	owner      *node // nil: nobody
}

// runs iterates over the slots of set in ascending order. The run at hand may change its owner
// meanwhile.
func (m *Machine) runs(set *SlotSet) func(yield func(slotRun) bool) {
	return func(yield func(slotRun) bool) {
		for first, last := range set.Ranges() {
			for first <= last {
				r := m.runAt(first, last+1)
				if !yield(r) {
					return
				}
				first = r.end
			}
		}
	}
}

// runAt returns the longest run that begins at first and ends at limit or before.
func (m *Machine) runAt(first, limit int) slotRun {
	o, end := m.owner(first), first+1
	if o == nil {
		for end < limit && m.owners[end] == NoSlotOwner {
			end++
		}
	} else if end = o.slots.RunEnd(first, limit); m.unclaimedSlots > 0 {
		end = m.notClaimed.RunEnd(first, end)
	}
	return slotRun{first, end, o}
}

// fill sets all of a list that is not empty.
func fill(list []uint16, v uint16) {
	list[0] = v
	for n := 1; n < len(list); n *= 2 {
		copy(list[n:], list[:n])
	}
}

// forgetRun deletes what a table has about a run of slots.
func forgetRun[T any](t map[uint16]T, first, end int) {
	if len(t) < end-first {
		maps.DeleteFunc(t, func(slot uint16, _ T) bool { return first <= int(slot) && int(slot) < end })
		return
	}
	for slot := first; slot < end; slot++ {
		delete(t, uint16(slot))
	}
}

// addKeys puts the slots that a table has into s.
func addKeys[T any](s *SlotSet, t map[uint16]T) {
	for slot := range t {
		s.Add(int(slot))
	}
}
