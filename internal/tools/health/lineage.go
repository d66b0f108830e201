package health

import "slices"

// lineage follows shards across failovers. CLUSTER NODES cannot: it lists a replaced primary as a
// primary without slots.
type lineage struct {
	shardOf map[string]int // Shard.Number by node ID; 0 for a node that is down and has no known shard
	led     map[string]int // the same for the primaries alone
	last    int            // the highest number given
}

// follow sets Shard.Number and Node.SucceededBy. members returns the node IDs of each shard. It is
// called only for a node that was already down when the watcher first saw it.
func (l *lineage) follow(p *Picture, members func() [][]string) {
	if !slices.ContainsFunc(p.Nodes, func(n *Node) bool { return n.Up }) {
		return
	}
	primaryOf, shardOf, led := map[int]string{}, map[string]int{}, map[string]int{}
	// A primary keeps its number. Otherwise a shard gets that of its promoted replica, or a new one.
	for _, choose := range []func(id string) int{
		func(id string) int { return l.led[id] },
		func(id string) int { return l.shardOf[id] },
		func(string) int { l.last++; return l.last },
	} {
		for i := range p.Shards {
			s := &p.Shards[i]
			if s.Number != 0 || p.Cluster && s.Count == 0 {
				continue
			}
			id := p.Nodes[s.Primary].ID
			if number := choose(id); number != 0 && primaryOf[number] == "" {
				s.Number, primaryOf[number], shardOf[id], led[id] = number, id, number, number
				for _, r := range s.Replicas {
					shardOf[p.Nodes[r].ID] = number
				}
			}
		}
	}
	var groups [][]string
	for _, s := range p.Shards {
		n := p.Nodes[s.Primary]
		if s.Number != 0 || n.Running() {
			continue
		}
		number, known := l.shardOf[n.ID]
		if !known && groups == nil {
			groups = members()
		}
		for _, ids := range groups {
			if !known && slices.Contains(ids, n.ID) {
				for _, id := range ids {
					number = max(number, led[id])
				}
			}
		}
		shardOf[n.ID], n.SucceededBy = number, primaryOf[number]
		for _, r := range s.Replicas {
			shardOf[p.Nodes[r].ID] = number
		}
	}
	for _, n := range p.Nodes { // during a failover, a table may briefly list no primary for a shard
		if n.Replica && shardOf[n.ID] == 0 {
			shardOf[n.ID] = l.shardOf[n.ID]
		}
	}
	l.shardOf, l.led = shardOf, led
}

// askShards returns the node IDs of each shard, from the CLUSTER SHARDS of one node.
func (w *Watcher) askShards(p *Picture) (groups [][]string) {
	for _, n := range p.Nodes {
		s := w.at[n.Addr]
		if !n.Up || s.conn == nil {
			continue
		}
		v, err := s.tell("CLUSTER", "SHARDS")
		if err != nil {
			s.hangUp()
		}
		for _, shard := range v.Elems {
			var ids []string
			for _, member := range shard.Field("nodes").Elems {
				ids = append(ids, member.Field("id").Text())
			}
			groups = append(groups, ids)
		}
		break
	}
	return groups
}
