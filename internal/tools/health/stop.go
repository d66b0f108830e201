package health

import (
	"fmt"
	"slices"
)

// CheckStop returns an error if stopping a running node now would take away the last serving copy
// of its shard, or the majority of the listed voters. A primary is expected to hand over as it stops.
// A primary without replicas may stop, since waiting would not help.
func (p *Picture) CheckStop(n *Node) error {
	for _, s := range p.Shards {
		primary := p.Nodes[s.Primary]
		inSync := slices.ContainsFunc(s.Replicas, func(i int) bool { return p.Nodes[i].InSync() && !p.Nodes[i].Failed })
		switch {
		case s.Count == 0:
		case n == primary && len(s.Replicas) > 0 && (!inSync || n.Unprotected()):
			return fmt.Errorf("primary %s has no replica in sync, so it is the only serving copy of its shard", n.Addr)
		case n.Primary == primary.ID && (!primary.Up || primary.Failed || primary.withholdsData()):
			return fmt.Errorf("replica %s may be the only copy of its shard, because primary %s does not serve", n.Addr, primary.Addr)
		}
	}
	voters, others := p.VoterList(), 0
	for _, id := range voters {
		if v := p.ByID(id); v != nil && v != n && v.Up && !v.unsaved && !v.Failed {
			others++
		}
	}
	if slices.Contains(voters, n.ID) && others <= len(voters)/2 {
		return fmt.Errorf("without %s, only %d of %d voters could vote", n.Addr, others, len(voters))
	}
	return nil
}
