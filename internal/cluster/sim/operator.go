package sim

import (
	"fmt"
	"slices"

	"github.com/skeindb/skein/internal/base/reasons"
	"github.com/skeindb/skein/internal/cluster/model"
)

// Faults that operators make: commands that are allowed at any time, but given to the wrong
// node or at the wrong moment. Some damage cannot be repaired by the protocol (a forgotten
// node, a new identity after RESET HARD). The operator repairs it after the faults, also
// with commands: see repair.

func (f *faults) refuse() {
	for _, n := range f.victims() {
		n.diskRefuses = true
		f.w.tracef(n, "disk refuses writes")
		f.lasting(func() { n.diskRefuses = false; n.restart() })
	}
}

// awake returns a random running node, nil if none is found.
func (f *faults) awake() *node {
	for range 20 {
		if n := f.any(); n.up && !n.paused {
			return n
		}
	}
	return nil
}

func (f *faults) meet() {
	n := f.awake()
	if n == nil {
		return
	}
	ip := f.any().ip
	if f.w.chance(4) {
		ip = "10.255.255.1" // nobody has this address
	}
	n.admin(model.Meet{IP: ip, Port: clientPort})
}

// forget makes one node, or all running ones, forget another.
func (f *faults) forget() {
	victim := f.any()
	f.membership = true
	all := f.w.chance(3)
	for _, n := range f.w.nodes {
		if n == victim || !n.up || n.paused || !all && !f.w.chance(len(f.w.nodes)) {
			continue
		}
		known := n.view.Node(victim.id) != nil // otherwise it is already forgotten, and this does not make that last longer
		if n.admin(model.Forget{Node: victim.id.String()}) == nil && known {
			n.state.forgot(victim.id, n.times().Mono+f.w.cfg.BlacklistTTL)
		}
	}
}

// reset takes a replica out of the cluster, with HARD also under a new id.
func (f *faults) reset() {
	if n := f.replica(); n != nil {
		f.membership = true
		n.admin(model.Reset{Hard: f.w.chance(2)})
	}
}

// replicate makes a replica follow another primary.
func (f *faults) replicate() {
	n, p := f.replica(), f.awake()
	if n != nil && p != nil && p != n {
		n.admin(model.Replicate{Node: p.id.String()})
	}
}

// setslot opens, closes or moves a slot. It does what redis-cli does, completely or in
// part, and sometimes something senseless. Only the target, or a node that sees the target
// own the slot, gives the slot away. So it always has an owner.
func (f *faults) setslot() {
	w := f.w
	slot := w.rnd.IntN(model.SlotCount)
	from, to := f.awake(), f.awake()
	for _, n := range w.nodes {
		if n.up && !n.paused && n.view.Mine.Has(slot) {
			from = n
		}
	}
	if from == nil || to == nil || from == to {
		return
	}
	set := func(n *node, a model.SlotAction, of *node) error {
		id := ""
		if of != nil {
			id = of.id.String()
		}
		if w.opt.Safe && a == model.SlotNode { // as a server does
			return n.admin(model.HandSlot{Slot: slot, Node: id, ID: w.randomID()})
		}
		return n.admin(model.SetSlot{Slot: slot, Action: a, Node: id})
	}
	switch w.rnd.IntN(6) {
	case 0:
		set(f.awake(), model.SlotStable, nil)
	case 1:
		set(to, model.SlotImporting, from)
	case 2:
		set(from, model.SlotMigrating, to)
	default:
		err := set(to, model.SlotImporting, from)
		if e := set(from, model.SlotMigrating, to); err == nil {
			err = e
		}
		if err == nil && from.up && to.up && set(to, model.SlotNode, to) == nil && from.up && w.chance(2) {
			set(from, model.SlotNode, to)
		}
	}
}

// takeSlots lets a primary claim up to half of the slots of another one, as if that had
// granted them a moment ago. No other node has heard of it, so the claim may meet anything
// that happens to either side.
func (f *faults) takeSlots() {
	w := f.w
	from, to := f.awake(), f.awake()
	if from == nil || to == nil || from == to || !to.view.Myself().Flags.Has(model.FlagPrimary) {
		return
	}
	n := from.view.Mine.Len() / 2
	if n < 50 { // no shard may lose all its slots, since the checker relies on their number
		return
	}
	slots := new(model.SlotSet)
	slot := from.view.Mine.Next(0)
	for range 1 + w.rnd.IntN(n) {
		slots.Add(slot)
		slot = from.view.Mine.Next(slot + 1)
	}
	to.admin(model.TakeSlots{Slots: slots, From: from.id})
}

// repair does what an operator does after membership was changed. Once a second, all nodes
// forget ids that no node has, and nodes that do not know each other meet. It returns how
// much there still was to do.
func (f *faults) repair() (todo int) {
	w := f.w
	alive := map[model.NodeID]*node{}
	for _, n := range w.nodes {
		if n.up && !n.paused {
			alive[n.view.Myself().ID] = n
		}
	}
	for _, n := range w.nodes {
		if !n.up || n.paused {
			continue
		}
		known := map[model.NodeID]bool{}
		for _, nv := range n.view.Nodes {
			known[nv.ID] = true
			if alive[nv.ID] == nil && !nv.Flags.Has(model.FlagHandshake) && nv.ID != n.view.Myself().Primary {
				todo++
				if n.admin(model.Forget{Node: nv.ID.String()}) != nil {
					n.closeSlots(nv.ID)
				}
			}
		}
		if p := n.view.Myself().Primary; !p.IsZero() && alive[p] == nil {
			todo++
			n.admin(model.Reset{})
		}
		for _, o := range w.nodes {
			if alive[o.id] == o && !known[o.id] {
				todo++
				n.admin(model.Meet{IP: o.ip, Port: clientPort})
				break // gossip does the rest
			}
		}
	}
	return todo
}

// mergeIDs does what "skein cluster merge" does if the cluster IDs of the nodes differ. Two IDs that were
// drawn during a partition remain if FORGET then keeps their primaries from hearing each other.
func (f *faults) mergeIDs() {
	nodes := f.w.nodes
	differs := func(n *node) bool { return n.view.ClusterID != nodes[0].view.ClusterID }
	if slices.ContainsFunc(nodes, func(n *node) bool { return !n.up || n.paused }) || !slices.ContainsFunc(nodes, differs) {
		return
	}
	for _, n := range nodes {
		other := func(o *node) bool { return o.view.ClusterID != 0 && o.view.ClusterID != n.view.ClusterID }
		if i := slices.IndexFunc(nodes, other); i >= 0 {
			n.admin(model.AcceptClusterID{ID: nodes[i].view.ClusterID})
		}
	}
}

// closeSlots closes the slots that are open towards a node that is gone.
func (n *node) closeSlots(gone model.NodeID) {
	for _, k := range slices.Concat(n.view.Markers()) {
		if k.Node == gone {
			n.admin(model.SetSlot{Slot: int(k.Slot), Action: model.SlotStable})
		}
	}
}

// cover gives an owner to slots that nobody serves after a TAKEOVER. A node that took over with an
// old idea of its slots wins them from others, and takes them along if it loses its own; and it may
// not know of slots that were given to its shard.
func (f *faults) cover() {
	owners := slices.DeleteFunc(slices.Clone(f.w.nodes), func(n *node) bool { return n.view.Mine.Empty() })
	free := new(model.SlotSet)
	for slot := range model.SlotCount {
		free.Add(slot)
	}
	for _, n := range owners {
		free = free.Without(n.view.Mine)
		for _, h := range n.view.Safe.Moves {
			if i := slices.IndexFunc(owners, func(o *node) bool { return o.view.Myself().ShardID == h.Other }); i >= 0 && h.Stage == model.MoveGiven {
				owners[i].adopt(h.Slots)
			}
		}
	}
	if len(owners) > 0 && !free.Empty() {
		owners[0].adopt(free)
	}
}

// promoteWaiting sends CLUSTER FAILOVER TAKEOVER to a primary that asks for it. An earlier TAKEOVER
// may have taken away the member of its in-sync set for which it waits.
func (f *faults) promoteWaiting() {
	for _, n := range f.w.nodes {
		if code := n.view.Safe.Refusal.Code; !n.view.Mine.Empty() && (code == reasons.NoSafeSuccessor || code == reasons.RestoredIncomplete) {
			n.admin(model.Failover{Mode: model.FailoverTakeover})
		}
	}
}

// adopt makes slots a node's own, as redis-cli's fix does.
func (n *node) adopt(set *model.SlotSet) {
	slots := slices.Collect(set.All())
	n.admin(model.DelSlots{Slots: slices.DeleteFunc(slices.Clone(slots), func(slot int) bool { return n.view.Owner(slot) == nil })})
	n.admin(model.AddSlots{Slots: slots})
	n.admin(model.BumpEpoch{})
}

// agreedOrRepaired checks for agreement, and repairs the cluster if there is none.
func (w *Simulation) agreedOrRepaired() error {
	if w.faults.membership {
		w.faults.restoreVoters()
		if n := w.faults.repair(); n > 0 {
			if w.now-w.faults.until > w.faults.timeouts(30) {
				w.faults.mergeIDs()
			}
			return fmt.Errorf("the operator made %d repairs", n)
		}
	}
	if f := &w.faults; f.seized && w.now-f.until > f.timeouts(15) {
		f.cover()
		f.promoteWaiting()
	}
	return w.checker.agreed()
}
