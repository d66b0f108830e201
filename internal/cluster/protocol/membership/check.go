package membership

import (
	"fmt"
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
)

// Check returns the first contradiction among the nodes, their links and the last view.
func (tb *Table) Check(last *model.View) error {
	if len(tb.All) != tb.byID.count {
		return fmt.Errorf("cluster: %d nodes in the table, %d by id", len(tb.All), tb.byID.count)
	}
	if tb.Get(&tb.self.ID) != tb.self || !tb.self.Is(model.FlagMyself) {
		return fmt.Errorf("cluster: self is not in the table")
	}
	if tb.LastVoteEpoch > tb.currentEpoch {
		return fmt.Errorf("cluster: lastVoteEpoch %d above currentEpoch %d", tb.LastVoteEpoch, tb.currentEpoch)
	}
	if d := tb.members.digest; d != 0 && d != digestOf(tb.All) {
		return fmt.Errorf("cluster: the digest of the members is out of date")
	}
	// The table has as many nodes as the index by id, and the loop finds none twice, so
	// they hold the same nodes.
	ends := 0
	listed := make([]bool, len(tb.byIdx))
	for _, n := range tb.All {
		if listed[n.Idx] || tb.byIdx[n.Idx] != n || tb.Get(&n.ID) != n || n.Gone {
			return fmt.Errorf("cluster: node %v is misfiled", n.ID)
		}
		listed[n.Idx] = true
		if err := tb.checkNode(n, last); err != nil {
			return err
		}
		if n.Out != nil {
			ends++
		}
		if n.In != nil {
			ends++
		}
	}
	for _, p := range tb.links.open.places {
		l := p.value
		if l == nil {
			continue
		}
		if l.closed || tb.links.Get(l.Id) != l {
			return fmt.Errorf("cluster: link %d is closed or misfiled", l.Id)
		}
		if l.side {
			if l != tb.watch.side || l.Node != tb.watch.alertAbout || l.Node.Gone {
				return fmt.Errorf("cluster: side link %d has outlived its alert", l.Id)
			}
		} else if n := l.Node; n != nil {
			if n.Gone || n.Out != l && n.In != l {
				return fmt.Errorf("cluster: link %d points at a node that does not know it", l.Id)
			}
			ends--
		}
	}
	if ends != 0 { // each link is one end: checkNode makes sure that none is both
		return fmt.Errorf("cluster: %d links of nodes are not filed", ends)
	}
	return nil
}

func (tb *Table) checkNode(n *Node, last *model.View) error {
	switch {
	case n.Is(model.FlagMyself) != (n == tb.self):
		return fmt.Errorf("cluster: node %v: flag myself is wrong", n.ID)
	case n.ConfigEpoch > tb.currentEpoch:
		return fmt.Errorf("cluster: node %v has configEpoch %d above currentEpoch %d", n.ID, n.ConfigEpoch, tb.currentEpoch)
	case n.Flags.Has(model.FlagPFail | model.FlagFail):
		return fmt.Errorf("cluster: node %v is both suspected and failed", n.ID)
	case n.Flags.Has(model.FlagPrimary | model.FlagReplica):
		return fmt.Errorf("cluster: node %v is both primary and replica", n.ID)
	case n == tb.self && !n.Is(model.FlagPrimary|model.FlagReplica):
		return fmt.Errorf("cluster: self has no role")
	case n.Primary == n:
		return fmt.Errorf("cluster: node %v is its own primary", n.ID)
	case n.Primary != nil && (n.Primary.Gone || !slices.Contains(n.Primary.Replicas, n)):
		return fmt.Errorf("cluster: node %v is not in the list of its primary", n.ID)
	case n.IsPrimary() && n.Primary != nil:
		return fmt.Errorf("cluster: primary %v has a primary", n.ID)
	}
	if n.view != nil && last != nil && !tb.tableChanged && last.Nodes[tb.viewPos[n.Idx]] != n.view {
		return fmt.Errorf("cluster: the view shows an outdated %v", n.ID)
	}
	for i, r := range n.Replicas {
		if r.Primary != n || r.Gone {
			return fmt.Errorf("cluster: %v lists replica %v, which follows another", n.ID, r.ID)
		}
		if i > 0 && !n.Replicas[i-1].ID.Less(r.ID) {
			return fmt.Errorf("cluster: replicas of %v are out of order", n.ID)
		}
	}
	if len(n.reports) != int(n.accusers) {
		return fmt.Errorf("cluster: %v has %d reports, counted %d", n.ID, len(n.reports), n.accusers)
	}
	for i, r := range n.reports {
		if r.from.Gone || i > 0 && n.reports[i-1].from.Idx >= r.from.Idx {
			return fmt.Errorf("cluster: %v has a report of a deleted node, or out of order", n.ID)
		}
	}
	for _, l := range [2]*Link{n.Out, n.In} {
		if l != nil && (l.Node != n || l.closed) {
			return fmt.Errorf("cluster: %v has a dead link %d", n.ID, l.Id)
		}
	}
	if n.Out != nil && n.Out == n.In {
		return fmt.Errorf("cluster: %v has link %d for both directions", n.ID, n.Out.Id)
	}
	return nil
}
