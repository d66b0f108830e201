package cluster

import "slices"

// Suspicion: how a node comes to think that another has failed, and how it tells others.
//
// In all implementations a node is suspected after T of silence. With CrashDetection it is
// also suspected when its host refuses connections, which means that the process is gone.
// Either way those who need to know are told at once. Redis and Valkey let reports travel
// with the next pings, which takes up to T/2 more.

// suspect sets PFAIL.
func (m *Machine) suspect(n *node) {
	n.flags |= FlagPFail
	m.pfails++ // gossip must have room for all suspects
	m.event(LevelDebug, "node suspected", n)
	m.changed(n)
	m.todo |= todoState
	if m.isVoter(m.self) {
		m.suspects = append(m.suspects, n)
		m.markFailIfAgreed(n)
	}
}

// refusal notes that n's host refused a connection. Refusals are evidence of a crash only
// if they go on for RefusedPeriod while nothing comes from n on other links.
func (m *Machine) refusal(n *node) {
	now := m.now.Mono
	if n.refusedSince == 0 || n.dataRecv > n.refusedSince {
		n.refusedSince = now
	}
	n.refusedLast = now
	if !m.cfg.CrashDetection || n.is(FlagPFail|FlagFail|FlagHandshake|FlagNoAddr) ||
		n.refusedLast-n.refusedSince < m.cfg.RefusedPeriod {
		if due := n.refusedSince + m.cfg.RefusedPeriod; m.cfg.CrashDetection && due > now && (m.redialAt == 0 || due < m.redialAt) {
			m.redialAt = due
		}
		return
	}
	m.event(LevelInfo, "connections refused, the process is gone", n)
	m.suspect(n)
}

// redial dials the hosts again that by now have refused for long enough, if they refuse
// once more.
func (m *Machine) redial() {
	m.redialAt = 0
	for _, n := range m.nodes {
		if n.refusedSince != 0 && n.out == nil && m.now.Mono-n.refusedSince >= m.cfg.RefusedPeriod &&
			!n.is(FlagPFail|FlagFail|FlagNoAddr) && n.addr.IP != "" {
			m.dial(n)
		}
	}
}

const (
	// maxCollectors limits how many voters are told of a suspicion at once. All nodes tell
	// the same ones, so that the reports come together there. The first to count a majority
	// tells everyone with FAIL.
	maxCollectors = 16
	// With many suspects in one step, as when half of a large cluster is cut off, fewer
	// voters are told, because the messages are then long.
	manySuspects  = 8
	fewCollectors = 4
)

// tellSuspects sends this step's suspicions to the nodes that can turn them into FAIL, the
// other voters, and to the suspects' replicas, which wait for that.
func (m *Machine) tellSuspects() {
	list := m.suspects
	m.suspects = nil
	list = slices.DeleteFunc(list, func(n *node) bool { return !n.isPFail() })
	if len(list) == 0 || !m.isVoter(m.self) {
		return
	}
	limit := maxCollectors
	to := make([]*node, 0, maxCollectors)
	reachable := func(n *node) bool {
		return n != m.self && n.out != nil && n.out.up && !n.is(FlagPFail|FlagFail|FlagHandshake)
	}
	if len(list) > manySuspects {
		limit = fewCollectors
	} else {
		for _, n := range list {
			for _, r := range n.replicas {
				if reachable(r) {
					to = append(to, r)
				}
			}
		}
	}
	to = append(to, m.collectors(list[0].id, limit, reachable)...)
	gossip := make([]GossipEntry, len(list))
	for i, n := range list {
		gossip[i] = m.gossipEntry(n)
	}
	for _, n := range to {
		msg := m.header(TypePong)
		msg.MFlags |= m.pingFlags()
		msg.Gossip = append(msg.Gossip, gossip...) // copied, as the message's memory is reused
		if n.is(FlagExtensions) {
			m.extend(&msg.Ext, n)
		}
		m.send(n.out, msg)
	}
}

// collectors returns up to limit usable voters, those whose ids follow id in a ring.
func (m *Machine) collectors(id NodeID, limit int, usable func(*node) bool) []*node {
	var list []*node
	for _, n := range m.nodes {
		if m.isVoter(n) && usable(n) {
			list = append(list, n)
		}
	}
	if len(list) <= limit {
		return list
	}
	slices.SortFunc(list, func(a, b *node) int {
		behind := id.Less(a.id)
		switch {
		case behind == id.Less(b.id):
			return compareID(a, b)
		case behind:
			return -1
		}
		return 1
	})
	return list[:limit]
}
