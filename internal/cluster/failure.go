package cluster

import "slices"

// addReport notes that from thinks n has failed. It returns true for a new report.
func (n *node) addReport(from *node, now Millis) bool {
	i, known := n.reportOf(from)
	if known {
		n.reports[i].at = now
		return false
	}
	if len(n.reports) == 0 {
		n.oldestReport = now
	}
	n.reports = slices.Insert(n.reports, i, report{from, now})
	n.accusers++
	return true
}

// dropReport removes from's report about n, and reports whether there was one.
func (n *node) dropReport(from *node) bool {
	if n.accusers == 0 {
		return false
	}
	i, known := n.reportOf(from)
	if !known {
		return false
	}
	n.reports = slices.Delete(n.reports, i, i+1)
	n.accusers--
	return true
}

// reportOf returns the place of from's report among those about n. When a large cluster is
// divided, every node has hundreds of reports and every message hundreds of suspects. But
// then the same nodes accuse all of them, so a node's reports have the same place
// everywhere.
func (n *node) reportOf(from *node) (i int, known bool) {
	if i = int(from.reportAt); i < len(n.reports) && n.reports[i].from == from {
		return i, true
	}
	i, known = slices.BinarySearchFunc(n.reports, from.idx, func(r report, idx uint16) int { return int(r.from.idx) - int(idx) })
	from.reportAt = uint16(i)
	return i, known
}

// expireReports drops reports that are too old or come from a node without a vote. It looks
// at them only if there may be one to drop, because it is called for every gossip entry
// about n.
func (m *Machine) expireReports(n *node) {
	limit := reportTimeouts * m.cfg.NodeTimeout
	if n.votesLost == m.votesLost && m.since(n.oldestReport) <= limit {
		return
	}
	n.votesLost, n.oldestReport = m.votesLost, m.now.Mono
	n.reports = slices.DeleteFunc(n.reports, func(r report) bool {
		if m.since(r.at) > limit || !m.isVoter(r.from) {
			return true
		}
		n.oldestReport = min(n.oldestReport, r.at)
		return false
	})
	n.accusers = uint16(len(n.reports))
}

// countVoters updates the size of the cluster. A replica that still holds slots counts
// until a primary claims them. If it did not, the quorum would drop for a moment, and two
// candidates could both find a majority in the same epoch.
func (m *Machine) countVoters() {
	if m.leftSeats > 0 {
		m.countLeftSeats()
	}
	if size := m.seats - m.leftSeats; m.size != size {
		m.size = size
		m.viewChanged = true
	}
}

// markFailIfAgreed turns suspicion into FAIL when a majority shares it.
func (m *Machine) markFailIfAgreed(n *node) {
	if !n.isPFail() || n.isFail() {
		return
	}
	// A node that has just joined has no vote and does not know the owners of all slots. It
	// would take a few nodes for the majority, and its FAIL would bind everyone.
	if !m.isVoter(m.self) && m.assigned < SlotCount {
		return
	}
	m.countVoters() // this step may have brought some
	m.expireReports(n)
	votes := len(n.reports)
	if m.isVoter(m.self) {
		votes++
	}
	if votes < m.quorum() {
		return
	}
	m.event(LevelInfo, "node failed: quorum reached", n)
	m.markFail(n)
	m.broadcastFail(n)
}

// markFail sets FAIL on n.
func (m *Machine) markFail(n *node) {
	n.flags = n.flags&^FlagPFail | FlagFail
	n.failTime = m.now.Mono
	m.changed(n)
	m.save(false)
	m.todo |= todoState
	if n == m.self.primary && !m.cfg.ModuleNoFailover {
		m.todo |= todoFailover // schedules the election now
	}
}

func (m *Machine) broadcastFail(n *node) {
	msg := m.header(TypeFail)
	msg.Fail = n.id
	m.broadcast(msg)
}

// recvFail obeys a FAIL message.
func (m *Machine) recvFail(sender *node, msg *Message) {
	if sender == nil {
		return
	}
	n := m.byID.get(&msg.Fail)
	if n == m.self && n.healthyReplicas() > 0 {
		m.onlyPaused = false // one of them may be about to be elected
	}
	if n == nil || n == m.self || n.isFail() {
		return
	}
	m.eventX(Event{Level: LevelInfo, What: "node failed: told by a member", Other: sender.id, Slot: -1}, n)
	m.markFail(n)
}

// clearFail clears FAIL on a node that answered, unless one of its replicas may still take
// its slots.
func (m *Machine) clearFail(n *node) {
	if n.servesSlots() && m.since(n.failTime) <= failUndoTimeouts*m.cfg.NodeTimeout {
		return
	}
	n.flags &^= FlagFail
	m.event(LevelInfo, "node is back", n)
	if m.cfg.FreshElection && n == m.self.primary && !m.manualReady() {
		m.authTime, m.authSent = 0, false // its next failure needs a new election
	}
	m.changed(n)
	m.save(false)
	m.todo |= todoState
}
