package cluster

import (
	"cmp"
	"fmt"
	"slices"
)

// Which voter set the cluster should have. These rules only serve availability: any sequence of
// sets is safe (voterschange.go).

const (
	// minVoters is the smallest number of voters that survives the loss of one.
	minVoters = 3
	// replaceTimeouts is how many node timeouts a failed voter keeps its place, so that a restart
	// or a failover does not change the list.
	replaceTimeouts = 2
)

// tickVoters begins a change of the voter set if one is due and self is the node to lead it.
func (m *Machine) tickVoters() {
	if v := &m.voters; v.Mode == 0 && v.Set.Version == 0 && v.Accepted == 0 {
		return
	}
	m.noteSince(&m.abstains, m.abstaining())
	m.todo |= todoState // voters that abstain stop counting after a while
	m.countVoters()
	list, why := m.wantedVoters()
	if m.noList != why {
		m.noList, m.viewChanged = why, true
	}
	if m.now.Mono < m.changeAt || m.local.Unsaved {
		return
	}
	m.change = nil
	if m.abstaining() || !slices.Equal(list, m.voters.Set.List) && m.plansVoters(list) {
		m.beginChange(list)
	}
}

// plansVoters reports whether self should propose a list now. That is left to one node, the working
// voter with the smallest ID, so that nodes with different views do not undo each other's changes.
func (m *Machine) plansVoters(list []NodeID) bool {
	if !m.isVoter(m.self) || m.unproven || m.mfEnd != 0 || !m.reachesMajority() {
		return false
	}
	reached := 0
	for _, n := range m.nodes {
		if m.fitToVote(n) {
			reached++
			if m.isVoter(n) && n.id.Less(m.self.id) {
				return false
			}
		} else if list == nil && n.servesSlots() && !m.answers(n) && n.healthyReplicas() > 0 && m.seats < minVoters && m.withinFailover(n) {
			return false // the list is needed for one more failover
		}
	}
	// The only primary is a majority by itself, also after it was replaced behind a partition.
	return m.listed() || reached > len(m.nodes)/2 && m.state == StateOK
}

// withinFailover reports whether n has not been FAIL for longer than a failover takes.
func (m *Machine) withinFailover(n *node) bool {
	return !n.isFail() || m.since(n.failTime) <= replaceTimeouts*m.cfg.NodeTimeout
}

// fitToVote reports whether n works, and has self's voter set.
func (m *Machine) fitToVote(n *node) bool {
	return n == m.self || n.features&FeatureVoters != 0 && n.voterVersion == m.voters.Set.Version && n.in != nil &&
		!n.is(FlagPFail|FlagFail|FlagHandshake|FlagNoAddr) && m.answers(n)
}

// wantedVoters returns the list that the cluster should have. If that is none although the mode is
// auto, it says why.
func (m *Machine) wantedVoters() (list []NodeID, whyNone string) {
	now := m.voters.Set.List
	if !m.voters.Mode.Auto() {
		return nil, ""
	}
	if m.shardsWithSlots() >= minVoters {
		return nil, "there are three shards or more, so the primaries vote"
	}
	var able []*node // fit, or listed and not yet given up
	members := 0
	for _, n := range m.nodes {
		gone := n.isFail() && n.slotCount == 0
		switch {
		case n.inHandshake(), n.leftAt != 0 && n.features&FeatureVoters != 0 && m.since(n.leftAt) > m.cfg.NodeTimeout:
			continue
		case n == m.self || gone || n.features&FeatureVoters != 0:
		case n.spoke:
			return nil, fmt.Sprintf("node %s runs Redis, Valkey or an older Skein, so the primaries vote", m.nameOf(n))
		case now == nil:
			return nil, fmt.Sprintf("node %s has not answered yet", m.nameOf(n))
		}
		members++
		if m.fitToVote(n) || slices.Contains(now, n.id) && m.withinFailover(n) {
			able = append(able, n)
		}
	}
	switch {
	case members < minVoters:
		return nil, "the cluster has fewer than three nodes"
	case len(able) < minVoters && now == nil:
		return nil, "fewer than three nodes are reachable"
	case len(able) < minVoters:
		return now, ""
	case len(able) < MaxVoters:
		list = m.spread(able, minVoters)
	default:
		list = m.spread(able, MaxVoters)
	}
	fit := 0
	for _, id := range list {
		if m.fitToVote(m.byID.get(&id)) {
			fit++
		}
	}
	if fit <= len(list)/2 && now != nil {
		return now, ""
	}
	return list, ""
}

// shardsWithSlots counts the shards that own slots, up to minVoters. During a failover a shard may
// have two owners.
func (m *Machine) shardsWithSlots() int {
	shards := make([]NodeID, 0, minVoters)
	for _, n := range m.nodes {
		if n.slotCount > 0 && len(shards) < minVoters && !slices.Contains(shards, n.shard) {
			shards = append(shards, n.shard)
		}
	}
	return len(shards)
}

// spread picks count nodes from as many availability zones and hosts as possible. Among equals it
// prefers present voters, then witnesses, then primaries.
func (m *Machine) spread(nodes []*node, count int) []NodeID {
	zones, hosts := map[string]int{}, map[string]int{}
	rank := func(n *node) int {
		switch {
		case m.isVoter(n):
			return 0
		case n.features&FeatureWitness != 0 || n == m.self && m.cfg.Witness:
			return 1
		case n.servesSlots():
			return 2
		}
		return 3
	}
	list := make([]NodeID, count)
	for i := range list {
		best := slices.MinFunc(nodes, func(a, b *node) int {
			return cmp.Or(cmp.Compare(zones[a.Zone], zones[b.Zone]), cmp.Compare(hosts[a.addr.IP], hosts[b.addr.IP]),
				cmp.Compare(rank(a), rank(b)), compareID(a, b))
		})
		list[i] = best.id
		zones[best.Zone]++
		hosts[best.addr.IP]++
		nodes = slices.DeleteFunc(nodes, func(n *node) bool { return n == best })
	}
	slices.SortFunc(list, func(a, b NodeID) int { return a.compare(&b) })
	return list
}
