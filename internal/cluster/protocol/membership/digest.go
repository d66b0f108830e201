package membership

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
	sorted []*Node // by ID; empty: it must be sorted again
}

// maxPongTimes is how many short entries fit into one ping extension, whatever their values.
const maxPongTimes = 8000

// MembersChanged must be called when a member comes or goes, or gets another address.
func (tb *Table) MembersChanged() {
	clear(tb.members.sorted)
	tb.members = members{sorted: tb.members.sorted[:0]}
}

// memberDigest returns the digest of the members, which is never 0.
func (tb *Table) memberDigest() uint64 {
	if tb.members.digest == 0 {
		tb.members.digest = digestOf(tb.All)
	}
	return tb.members.digest
}

// digestOf adds up a hash of each member, so their order does not matter.
func digestOf(nodes []*Node) (sum uint64) {
	const fnvBasis, fnvPrime = 14695981039346656037, 1099511628211
	for _, n := range nodes {
		if n.InHandshake() {
			continue
		}
		h := uint64(fnvBasis)
		for _, c := range n.ID {
			h = (h ^ uint64(c)) * fnvPrime
		}
		for _, c := range []byte(n.Addr.IP) {
			h = (h ^ uint64(c)) * fnvPrime
		}
		for _, port := range [...]uint16{n.Addr.Port, n.Addr.TLSPort, n.Addr.BusPort} {
			h = (h ^ uint64(port)) * fnvPrime
		}
		// Without this last mixing, two nodes that swap their ports could leave the sum unchanged.
		sum += (h ^ h>>32) * 0x9E3779B97F4A7C15
	}
	return max(sum, 1)
}

// sortedMembers returns the members in the order of their IDs, and sets the rank of each.
func (tb *Table) sortedMembers() []*Node {
	if len(tb.members.sorted) > 0 {
		return tb.members.sorted
	}
	list := tb.members.sorted
	for _, n := range tb.All {
		if !n.InHandshake() {
			list = append(list, n)
		}
	}
	slices.SortFunc(list, CompareID)
	for i, n := range list {
		n.rank = uint16(i)
	}
	tb.members.sorted = list
	return list
}
