package cluster

import "slices"

// What a primary leaves behind that was replaced while slots moved.

// leaveRest leaves the slots that a successor does not claim to it as well: they have gone to
// another shard, and it sees to what is left of that. A claim that takes no slot from self says so
// only if self knows that it has given them.
func (m *Machine) leaveRest(successor *node, took bool) {
	if took || m.self.isPrimary() && m.notGiven(m.self.slots).Empty() {
		m.rebind(m.self.slots, successor)
	}
}

// followSuccessor does the same where self learns only later that the claimant leads its own shard.
// It reports whether there is such a node.
func (m *Machine) followSuccessor() bool {
	s := m.byID.get(&m.ownSet().Leader)
	if s == nil || s == m.self || !s.isPrimary() || s.shard != m.self.shard || s.configEpoch < m.self.configEpoch || m.loose() {
		return false
	}
	if left := m.self.shareSlots(); left != nil {
		m.task(SlotsLost{left})
	}
	m.rebind(m.self.slots, s)
	m.becomeReplica(s, false, false)
	m.todo |= todoState
	m.save(true)
	return true
}

// followOwner makes a primary without slots follow the node of its own shard that has taken them, and
// reports whether there is one. A claim does that too, unless it arrives before the sender's shard ID.
func (m *Machine) followOwner() bool {
	s := m.successorOf(m.self)
	if s == nil {
		return false
	}
	m.becomeReplica(s, true, false)
	m.todo |= todoState
	m.save(true)
	return true
}

// hasLeftSlots reports whether a replica of s owns slots, as far as known. They were its own as a
// primary, and s, its successor, did not claim them with the rest: they are for any other node that
// does.
func (m *Machine) hasLeftSlots(s *node) bool {
	return slices.ContainsFunc(s.replicas, func(r *node) bool { return m.leftSlots(r, s) })
}

func (m *Machine) leftSlots(r, s *node) bool {
	return r.slotCount > 0 && r != m.self && r.configEpoch < s.configEpoch
}

// freeLeftSlots gives them to the next node that claims them.
func (m *Machine) freeLeftSlots(s *node) {
	for _, r := range s.replicas {
		if m.leftSlots(r, s) {
			for first, last := range r.slots.Ranges() {
				m.setUnclaimed(first, last+1, true)
			}
			m.countLeftSeats()
			m.countVoters()
		}
	}
}

// countLeftSeats counts, while writes are safe, the replicas that have such slots beside a successor
// with a seat. A shard has one vote; with two the target of these slots might find no majority to
// claim them with.
func (m *Machine) countLeftSeats() {
	m.leftSeats = 0
	for _, n := range m.nodes {
		if m.cfg.SafeWrites && n.slotCount > 0 && n.isReplica() && n.primary != nil && n.primary.servesSlots() && m.leftSlots(n, n.primary) {
			m.leftSeats++
		}
	}
}

// dropStrays deletes keys that a new leader has of slots that its shard has given away: its
// predecessor may have come to its end before it had deleted them all. They would come to light when
// the slot comes back key by key. unmoved is as in DropSlotKeys.
func (m *Machine) dropStrays(unmoved bool) {
	var strays *SlotSet
	var open SlotSet
	m.addOpen(&open)
	for slot, o := range m.owners[:] {
		if o != NoSlotOwner && o != m.self.idx && m.cfg.keysInSlot(slot) > 0 && !open.Has(slot) && !m.comes(slot) {
			addTo(&strays, slot)
		}
	}
	if strays != nil {
		m.task(DropSlotKeys{Slots: strays, Unmoved: unmoved})
	}
}

// inheritImport makes self the owner of a slot that it is importing, when s claims that slot. s is
// the primary that self has replaced, and was given the slot while it was cut off. If s kept it,
// the shard would have two primaries.
func (m *Machine) inheritImport(slot int, s *node) bool {
	source := m.importing[uint16(slot)]
	if source == nil || source.shard == s.shard || !m.self.servesSlots() || m.cfg.SafeWrites || m.mayOutbidSuccessor() {
		return false
	}
	m.eventX(Event{Level: LevelWarn, What: "the replaced primary was given a slot that this shard imports, taking it", Slot: slot}, s)
	delete(m.importing, uint16(slot))
	m.unbind(slot)
	m.bindSlot(slot, m.self)
	m.movedIn[uint16(slot)] = source
	m.setOwnEpoch(m.topEpoch() + 1)
	m.todo |= todoPong | todoState
	return true
}

// closeImports ends the import of slots that self's shard owns and claims.
//
// A replica gets SETSLOT NODE before its primary runs it, and keeps its importing mark until then. If
// the primary dies in between, the source may keep the slot. Only the mark then says that this shard
// has the only copy of the keys.
func (m *Machine) closeImports(claimed *SlotSet) {
	for slot, source := range m.importing {
		if !claimed.Has(int(slot)) || m.owner(int(slot)) != m.myPrimary() || m.cfg.SafeWrites {
			continue
		}
		delete(m.importing, slot)
		if m.self.isPrimary() {
			m.movedIn[slot] = source
		}
		m.viewChanged = true
		m.save(false)
	}
}
