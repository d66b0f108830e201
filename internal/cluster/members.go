package cluster

import "slices"

// Short gossip (Settings.CompactBus).
//
// All that a gossip entry tells about a known, healthy node is the time of its last PONG. So Skein
// nodes send each other a digest of their members' IDs and addresses. While two digests are equal,
// both nodes have the same list, and such an entry shrinks to a place in that list and the time.
// When they differ, the nodes send full entries, from which each learns what it lacks.

// members is the list of members as it is compared with other nodes.
type members struct {
	digest uint64  // 0: it must be computed again
	sorted []*node // by ID; empty: it must be sorted again
}

// maxPongTimes is how many short entries fit into one ping extension, whatever their values.
const maxPongTimes = 8000

// membersChanged must be called when a member comes or goes, or gets another address.
func (m *Machine) membersChanged() {
	clear(m.members.sorted)
	m.members = members{sorted: m.members.sorted[:0]}
}

// memberDigest returns the digest of the members, which is never 0.
func (m *Machine) memberDigest() uint64 {
	if m.members.digest == 0 {
		m.members.digest = digestOf(m.nodes)
	}
	return m.members.digest
}

// digestOf adds up a hash of each member, so their order does not matter.
func digestOf(nodes []*node) (sum uint64) {
	const fnvBasis, fnvPrime = 14695981039346656037, 1099511628211
	for _, n := range nodes {
		if n.inHandshake() {
			continue
		}
		h := uint64(fnvBasis)
		for _, c := range n.id {
			h = (h ^ uint64(c)) * fnvPrime
		}
		for _, c := range []byte(n.addr.IP) {
			h = (h ^ uint64(c)) * fnvPrime
		}
		for _, port := range [...]uint16{n.addr.Port, n.addr.TLSPort, n.addr.BusPort} {
			h = (h ^ uint64(port)) * fnvPrime
		}
		// Without this last mixing, two nodes that swap their ports could leave the sum unchanged.
		sum += (h ^ h>>32) * 0x9E3779B97F4A7C15
	}
	return max(sum, 1)
}

// sortedMembers returns the members in the order of their IDs, and sets the rank of each.
func (m *Machine) sortedMembers() []*node {
	if len(m.members.sorted) > 0 {
		return m.members.sorted
	}
	list := m.members.sorted
	for _, n := range m.nodes {
		if !n.inHandshake() {
			list = append(list, n)
		}
	}
	slices.SortFunc(list, compareID)
	for i, n := range list {
		n.rank = uint16(i)
	}
	m.members.sorted = list
	return list
}

// takePongTimes processes the short gossip entries of a member. If the digests differ, the ranks
// would name the wrong nodes, and the entries are dropped.
func (m *Machine) takePongTimes(sender *node, msg *Message) {
	if len(msg.PongTimes) == 0 || msg.Digest != m.memberDigest() {
		return
	}
	list := m.sortedMembers()
	var healthy GossipEntry
	for _, t := range msg.PongTimes {
		if int(t.Rank) < len(list) && list[t.Rank] != m.self {
			healthy.PongRecvSec = t.Sec
			m.heardOf(list[t.Rank], sender, &healthy)
		}
	}
}
