package cluster

import "slices"

// Who knows which slots a shard has, and who has its seat among the voters, while writes are safe.

// compareSlots notes whether a replica of self knows which slots self has.
func (m *Machine) compareSlots(r *node, msg *Message) {
	r.agreed = 0
	if msg.ConfigEpoch != m.self.configEpoch {
		return
	}
	if !m.self.slots.Equal(msg.Slots) {
		for run := range m.runs(msg.Slots) {
			if run.owner != nil && run.owner != m.self { // nobody claims the others
				m.sendUpdate(r.out, run.owner)
				return
			}
		}
		if !msg.Slots.Contains(m.self.slots) {
			return
		}
	}
	if r.agreed = m.slotsGen; m.lead.term != 0 {
		m.forgetSettled()
	}
}

// membersAgree reports whether every member of the set knows which slots self has.
func (m *Machine) membersAgree() bool {
	all := true
	for _, o := range m.lead.set.Members {
		if n := m.byID.get(&o.ID); n != m.self && !m.agrees(n) {
			all = false
		}
	}
	return all
}

// agrees reports whether a replica of self knows which slots self has. If not, it is asked.
func (m *Machine) agrees(n *node) bool {
	if n == nil || n.agreed == m.slotsGen {
		return n != nil
	}
	if n.out != nil && n.out.up && n.pingSent == 0 {
		m.sendPing(n)
	}
	return false
}

// mayJoin reports whether a replica that has caught up may become a member.
func (m *Machine) mayJoin(id NodeID, now *InSync) bool {
	n := m.byID.get(&id)
	if !m.agrees(n) {
		return false
	}
	if len(now.Moves) > 0 && !n.knowsMoves {
		m.askAble(n)
		return false
	}
	return true
}

// rumour reports whether a slot of self's shard is claimed for another shard in the words of a
// third node. While writes are safe these do not count: the shard itself says when it gives a
// slot away.
func (m *Machine) rumour(s *node, slot int) bool {
	p := m.myPrimary()
	return m.cfg.SafeWrites && m.updateBy != nil && m.updateBy != p && p != nil && m.owner(slot) == p &&
		!s.sharesShard(m.self) && !m.notClaimed.Has(slot) && !m.gives(slot)
}

// seatLeaves reports whether self gives all its slots away, and its vote with them: what it has
// recorded goes to the new owner, and what it recorded now would not. So it answers only that
// one, and its own shard.
func (m *Machine) seatLeaves(asks NodeID) bool {
	moves := m.moves()
	if len(moves) == 0 || m.listed() || asks == m.self.shard || !m.self.servesSlots() || !m.notGiven(m.self.slots).Empty() {
		return false
	}
	return !slices.ContainsFunc(moves, func(h SlotMove) bool { return h.Stage == MoveGiven && h.Other == asks })
}

// seatDoubted reports whether another node may have won self's seat among the voters. A majority
// must not have both their votes in it.
func (m *Machine) seatDoubted() bool {
	l := &m.lead
	return m.cfg.SafeWrites && !m.listed() && m.self.servesSlots() && (l.released || l.doubted != 0 && l.until < l.doubted+m.leaseTime())
}

// abstain answers a leader without a word for or against it, so that it does not take self for a node
// that knows nothing of safe writes.
func (m *Machine) abstain(leader *node) {
	m.send(leader.out, m.safeMessage(safeRefused, make([]byte, 8)))
}
