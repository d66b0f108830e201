package cluster

import "slices"

// What the commands of operators mean for safe writes (insync.go).

// seize begins a term without votes, for the named command of an operator. Its first set says that it is
// settled, so that voters record it whoever they know as members. Self is alone in it: the others
// may have more or less.
func (m *Machine) seize(command string) {
	if !m.cfg.SafeWrites || !m.leadsShard() {
		return
	}
	m.countGap("This node leads its shard by "+command+". Acknowledged writes may be missing", nil)
	m.restart = nil
	m.endRecovery()
	m.holdVotes()
	m.leadWith(m.self.configEpoch, []Member{{m.self.id, m.life}}, true)
}

// takeOverBest is CLUSTER FAILOVER TAKEOVER in a shard that has no working primary: it promotes the
// reachable node with the best data. It reports whether it has dealt with the command; if not,
// self is a replica that is to take over itself.
func (m *Machine) takeOverBest() (reply AdminReply, done bool, err error) {
	p := m.self.primary
	if !m.cfg.SafeWrites || m.whyWaiting() == "" && !m.primarySilent() {
		return reply, false, nil
	}
	if err := m.cannotCompare(); err != nil {
		return reply, true, err
	}
	if m.primaryCannotLead() && m.answers(p) {
		m.send(p.out, m.safeMessage(safeChoose, nil))
		return AdminReply{Chooser: p.id}, true, nil
	}
	if best := m.bestCopy(); best != nil {
		m.event(LevelWarn, "CLUSTER FAILOVER TAKEOVER is passed on to the node with the best data", best)
		m.send(best.out, m.safeMessage(safeSeize, appendTime(nil, m.copyOf(best).theirAt)))
		return AdminReply{Promoted: best.id}, true, nil
	}
	if p != nil {
		return reply, false, nil
	}
	m.forceVotersIfLost()
	m.setOwnEpoch(m.topEpoch() + 1)
	m.todo |= todoPong
	m.seize("CLUSTER FAILOVER TAKEOVER")
	return AdminReply{Promoted: m.self.id}, true, nil
}

// cannotCompare returns an error while a node of the shard may still turn out to have the best data.
func (m *Machine) cannotCompare() error {
	if m.restart != nil && m.since(m.restart.began) < recoveryListen {
		return errf("This node has just started and is asking the other nodes of its shard. Try again in a second")
	}
	early := m.stuckAt == 0 || m.since(m.stuckAt) < minReplicaWait
	for _, n := range m.nodes {
		if n == m.self || !n.sharesShard(m.self) {
			continue
		}
		c := m.copyOf(n)
		switch {
		case c != nil && c.Loading:
			return errf("Node %s is loading its data, which may be the newest. Try again when it has finished, or stop that node", n.id)
		case c != nil:
		case n == m.self.primary && (n.out == nil || !n.out.up || n.out.ponged): // it is known to be silent
		case early:
			return errf("This node is asking node %s how new its data is. Try again in two seconds", n.id)
		case m.answers(n):
			return errf("Node %s is reachable but does not say how new its data is. Set cluster-safe-writes yes on it, or stop it", n.id)
		}
	}
	return nil
}

// bestCopy returns the reachable replica that TAKEOVER promotes, nil if self is at least as good.
// The newest data wins, because a node may not know that it has left the set. A member wins a tie.
func (m *Machine) bestCopy() *node {
	best := m.betterCopyAmong(func(n *node) bool { return n != m.self.primary })
	newest, member := m.ownPosition(), m.inSet() && !m.local.Unsynced
	if best != nil {
		newest, member = m.copyOf(best).Position, m.copyOf(best).complete
	}
	if n := m.completeCopy(); !member && n != nil && n != m.self.primary && !newest.ahead(&m.copyOf(n).Position) {
		return n
	}
	return best
}

// forcePatience is how long CLUSTER FAILOVER FORCE waits for a primary to give up its lease.
const forcePatience Millis = 500

// forceSafely is CLUSTER FAILOVER FORCE. Voters elect nobody while the primary has a lease, so a
// primary that still runs is asked to give it up, as in a coordinated failover.
func (m *Machine) forceSafely() error {
	if !m.complete() {
		return errf("This replica is not in the in-sync set and may lack acknowledged writes. Promote a replica that is, or use CLUSTER FAILOVER TAKEOVER")
	}
	m.startManual(FailoverDefault)
	if m.mfForceAt = m.now.Mono + forcePatience; m.self.primary.isFail() || m.self.primary.out == nil {
		m.mfForceAt = m.now.Mono
		m.todo |= todoManual
	}
	return nil
}

// forceWhenDue goes on without the primary, for long enough to outlast its lease.
func (m *Machine) forceWhenDue() {
	if m.mfForceAt != 0 && m.now.Mono >= m.mfForceAt && !m.mfCanStart {
		if !m.mfHasOffs {
			m.mfEnd += max(m.longestLease, m.cfg.NodeTimeout)
		}
		m.mfForceAt, m.mfCanStart = 0, true
		m.authTime, m.authSent = 0, false
		m.event(LevelInfo, "forced manual failover", m.self.primary)
	}
}

// endLife ends the life of self's data, which has turned out incomplete, or is about to be deleted
// or replaced by that of another shard. Self is then not the member that its shard may wait for.
func (m *Machine) endLife() {
	if !m.cfg.SafeWrites {
		return
	}
	m.life, m.lifeOffset = 0, 0
	if m.recovery == nil {
		m.restart = nil
	}
	m.drawLife()
	m.viewChanged = true
	m.save(true)
}

// needed reports whether a node must not be forgotten. Without a voter self would take fewer for a
// majority than the others do, and without the other side of a move not know where keys are.
func (m *Machine) needed(n *node) bool {
	if !m.cfg.SafeWrites || m.successorOf(n) != nil {
		return false
	}
	return n.slotCount > 0 || slices.ContainsFunc(append(markers(m.migrating), markers(m.importing)...), func(k SlotMark) bool { return k.Node == n.id })
}

// successorOf returns the node that has taken n's place in its shard, nil if there is none.
func (m *Machine) successorOf(n *node) *node {
	for _, o := range m.nodes {
		if o.shard == n.shard && o.servesSlots() && o.configEpoch > n.configEpoch {
			return o
		}
	}
	return nil
}

// passMarkers lets slots that are open towards n, which is about to be forgotten, be so towards its
// successor.
func (m *Machine) passMarkers(n *node) {
	successor := m.successorOf(n)
	if !m.cfg.SafeWrites || successor == nil || successor.shard == m.self.shard {
		return
	}
	for _, marks := range []map[uint16]*node{m.migrating, m.importing} {
		for slot, o := range marks {
			if o == n {
				marks[slot] = successor
			}
		}
	}
}
