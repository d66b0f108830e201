package skeintest

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/cluster/model"
)

// Dial connects to the node with this address through memory, without a socket. It is made
// for the dialer option of client libraries.
func (c *Nodes) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	n := c.w.at(addr)
	if n == nil {
		return nil, fmt.Errorf("skeintest: dial: no node has the address %s", addr)
	}
	return n.Dial(ctx, network, addr)
}

// Owner returns the primary that has a key of database 0, whether or not it exists.
func (c *Nodes) Owner(key string) *Node {
	c.w.t.Helper()
	return c.DB(0).Owner(key)
}

// Replicas returns the nodes that follow n and run.
func (n *Node) Replicas() (all []*Node) {
	for _, r := range n.w.nodes {
		if s := r.server(); s != nil && s.Bus() != nil && s.Bus().InForce().Myself().Primary == n.id {
			all = append(all, r)
		}
	}
	return all
}

// Failover makes a replica take over from its primary while both run, and returns when it
// has. Of a primary the first replica takes over.
func (n *Node) Failover() {
	n.w.t.Helper()
	r := n
	if !n.up().Bus().InForce().Myself().Flags.Has(model.FlagReplica) {
		all := n.Replicas()
		if len(all) == 0 {
			n.w.t.Fatalf("skeintest: Failover: %v has no replica", n)
		}
		r = all[0]
	}
	n.w.converge()
	old := r.up().Bus().InForce().Myself().Primary
	if _, err := r.do("CLUSTER", "FAILOVER"); err != nil {
		n.w.t.Fatalf("skeintest: Failover: %v: %v", r, err)
	}
	swapped := func() bool {
		for _, o := range n.w.nodes {
			if (o == r || o.id == old) && o.up().Bus().InForce().Myself().Flags.Has(model.FlagReplica) == (o == r) {
				return false
			}
		}
		return true
	}
	// The clock is not advanced meanwhile, or the failover could time out on a busy machine.
	if !n.w.awaitReal(swapped) {
		n.w.t.Fatalf("skeintest: not within %v: %v takes over", patience, r)
	}
	n.w.converge()
}

// Partition cuts nodes off from all others: they reach each other and their clients, and
// nobody else. It replaces an earlier partition. The others notice when time passes: see
// Advance.
func (c *Nodes) Partition(nodes ...*Node) { c.w.partition(nodes) }

// Heal ends a partition, and returns when the cluster is one again.
func (c *Nodes) Heal() {
	c.w.partition(nil)
	c.w.converge()
}

// MoveSlots moves the slots from first to last, with their keys, to a primary, and returns
// when all nodes know.
func (c *Nodes) MoveSlots(first, last int, to *Node) {
	c.w.t.Helper()
	if first < 0 || last >= model.SlotCount || first > last {
		c.w.t.Fatalf("skeintest: MoveSlots: no slots from %d to %d", first, last)
	}
	owners := c.w.owners()
	for slot := first; slot <= last; {
		from, end := owners[slot], slot
		for end < last && owners[end+1] == from {
			end++
		}
		if from == nil {
			c.w.t.Fatalf("skeintest: MoveSlots: no node has slot %d", slot)
		}
		if from != to {
			if err := from.migrate(slot, end, to); err != nil {
				c.w.t.Fatalf("skeintest: MoveSlots: %v: %v", from, err)
			}
			c.w.await(fmt.Sprintf("slots %d to %d move to %v", slot, end, to), func() bool { return c.w.agree(slot, end, to) })
		}
		slot = end + 1
	}
	c.w.converge()
}

// migrate moves a range of n's slots. The clock is not advanced meanwhile, because a hand-over is
// given up after a second. A busy machine can stall for that long, so it gets several attempts.
func (n *Node) migrate(first, last int, to *Node) error {
	const attempts = 3
	idle := func(node *Node, field string) bool {
		info, err := node.do("INFO", "cluster")
		return err != nil || strings.Contains(info.Text(), field+":0\r\n")
	}
	for range attempts {
		if _, err := n.do("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", strconv.Itoa(first), strconv.Itoa(last), "NODE", to.id.String()); err != nil {
			return err
		}
		if !n.w.awaitReal(func() bool {
			return idle(n, "slot_migration_active_exports") && idle(to, "slot_migration_active_imports")
		}) {
			return fmt.Errorf("the migration to %v has not ended within %v", to, patience)
		}
		if n.w.settle(); to.up().Bus().View().Mine.Has(first) {
			return nil
		}
	}
	return fmt.Errorf("the migration to %v has failed %d times; the log of the nodes says why", to, attempts)
}

// agree reports whether all nodes that run say that the slots are n's.
func (w *group) agree(first, last int, n *Node) bool {
	for _, o := range w.nodes {
		s := o.server()
		if s == nil || o.paused() {
			continue
		}
		v := s.Bus().InForce()
		for slot := first; slot <= last; slot++ {
			if i := v.Owners[slot]; i == model.NoSlotOwner || v.Nodes[i].ID != n.id {
				return false
			}
		}
	}
	return true
}
