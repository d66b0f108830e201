package cluster

import "slices"

// What the commands of operators mean for safe writes (insync.go).

// seize begins a term without votes, for CLUSTER FAILOVER TAKEOVER. Its first set says that it is
// settled, so that voters record it whoever they know as members. Self is alone in it: the others
// may have more or less.
func (m *Machine) seize() {
	if !m.cfg.SafeWrites || !m.leadsShard() {
		return
	}
	m.gaps++
	m.holdVotes()
	m.leadWith(m.self.configEpoch, []Member{{m.self.id, m.life}}, true)
}

// endLife ends the life of self's data, which is about to be deleted or replaced by that of another
// shard. Should self come back, it is not the member that its old shard may still wait for.
func (m *Machine) endLife() {
	if !m.cfg.SafeWrites {
		return
	}
	m.life = 0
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
		if o.shard == n.shard && o.votingPrimary() && o.configEpoch > n.configEpoch {
			return o
		}
	}
	return nil
}

// passMarkers lets slots that are open towards n, which is about to be forgotten, be so towards its
// successor.
func (m *Machine) passMarkers(n *node) {
	heir := m.successorOf(n)
	if !m.cfg.SafeWrites || heir == nil || heir.shard == m.self.shard {
		return
	}
	for _, marks := range []map[uint16]*node{m.migrating, m.importing} {
		for slot, o := range marks {
			if o == n {
				marks[slot] = heir
			}
		}
	}
}
