package clusteradmin

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/health"
)

var errFaulty = errors.New("the cluster has the problems listed above")

// check prints the findings, and fails if one of them is a fault.
func (t *tool) check(seed string) error {
	p, err := t.inspect(seed, false)
	if err != nil {
		return err
	}
	fmt.Fprint(t.out, p.Report(false))
	if p.Faulty() {
		return errFaulty
	}
	return nil
}

// fix closes open slots, and assigns slots that have no owner.
func (t *tool) fix(seed string) error {
	p, err := t.inspect(seed, false)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(p.Shards, func(s health.Shard) bool { return s.Count > 0 }) {
		return fmt.Errorf("%s knows no node that owns slots, so it is new or has lost its data. Name a member of the cluster, or make a new cluster with %s", seed, t.suggest("skein cluster create"))
	}
	if len(p.Moves)+len(p.Free) == 0 {
		fmt.Fprint(t.out, p.Report(false))
		if p.Faulty() {
			return errors.New("fix only repairs open and unassigned slots; follow the advice above")
		}
		fmt.Fprintln(t.out, "There is nothing to fix.")
		return nil
	}
	var finish, cancel, refused []transfer
	for _, m := range p.Moves {
		from, to := p.ByID(m.From), p.ByID(m.To)
		if from == nil || to == nil {
			return fmt.Errorf("slot %d is being moved to or from a node that has left the cluster. Close it with CLUSTER SETSLOT %d STABLE on the other node", m.Slot, m.Slot)
		}
		move := transfer{from, to, []int{m.Slot}}
		if err := reachable(move); err != nil {
			return fmt.Errorf("slot %d is open: %w. Start that node, or use %s or %s", m.Slot, err, t.suggest("skein cluster replace"), t.suggest("skein cluster abandon"))
		}
		switch err := t.canReceive(p, to); {
		case t.neverBegan(p, m):
			fmt.Fprintf(t.out, "Cancel importing slot %d at %s, because the slot is being moved to another node\n", m.Slot, to.Addr)
			refused = append(refused, move)
		case err == nil:
			fmt.Fprintf(t.out, "Finish moving slot %d from %s to %s\n", m.Slot, from.Addr, to.Addr)
			finish = append(finish, move)
		case t.untouched(p, move):
			why := "has no replica in sync and none of the slot's keys"
			if to.Witness {
				why = "is a witness"
			}
			fmt.Fprintf(t.out, "Cancel moving slot %d from %s to %s, which %s\n", m.Slot, from.Addr, to.Addr, why)
			cancel = append(cancel, move)
		default:
			return fmt.Errorf("slot %d is partly moved: %w", m.Slot, err)
		}
	}
	adoption, err := t.planUnowned(p)
	if err != nil {
		return err
	}
	never := func(transfer) bool { return false }
	if err := t.checkRoom(p, slices.Concat(finish, adoption.merges), never); err != nil { // no reason to leave the other slots broken
		fmt.Fprintf(t.out, "Warning: %v.\n", err)
	}
	if err := t.confirm(); err != nil {
		return err
	}
	if err := t.assignUnowned(adoption); err != nil {
		return err
	}
	for _, m := range refused {
		if err := t.closeSlot(m.to, m.slots[0]); err != nil {
			return err
		}
	}
	for _, m := range cancel {
		for _, n := range []*health.Node{m.to, m.from} { // the target first, so that it accepts no more keys
			if err := t.closeSlot(n, m.slots[0]); err != nil {
				return err
			}
			if !t.untouched(p, m) {
				return fmt.Errorf("keys of slot %d have just arrived at %s; run the command again", m.slots[0], m.to.Addr)
			}
		}
		if err := t.awaitClosed(m.from, m.slots[0]); err != nil {
			return err
		}
	}
	for _, m := range finish {
		if err := t.keyByKey(p, m, func(int) {}); err != nil {
			return err
		}
	}
	if p, err = t.converge(seed); err == nil && p.Faulty() {
		err = errFaulty
	}
	return err
}

// awaitClosed waits while the source of a cancelled move shows its slot as open: until it has learned that the target has no keys.
func (t *tool) awaitClosed(source *health.Node, slot int) error {
	return t.await(fmt.Sprintf("%s to close slot %d", source.Addr, slot), func() string {
		table, err := t.table(source.Addr)
		if err != nil {
			return err.Error()
		}
		if _, open := table.Myself().Migrating[slot]; open {
			return "the slot is open"
		}
		return ""
	})
}

// neverBegan reports whether only the target knows of a move, because the source has keys of the slot at another node.
func (t *tool) neverBegan(p *health.Picture, m health.Move) bool {
	untouched := func(m health.Move) bool {
		from, to := p.ByID(m.From), p.ByID(m.To)
		return from != nil && to != nil && t.untouched(p, transfer{from, to, []int{m.Slot}})
	}
	return slices.ContainsFunc(p.Moves, func(o health.Move) bool {
		return o.Slot == m.Slot && o.From == m.From && o.To != m.To && !untouched(o) && untouched(m)
	})
}

// untouched reports whether the source of a move still owns the slot and has all its keys.
func (t *tool) untouched(p *health.Picture, m transfer) bool {
	_, owned := primaries(p)
	keys, err := t.keysPerSlot(m.to.Addr, m.slots[:1])
	return err == nil && keys[m.slots[0]] == 0 && slices.Contains(owned[m.from], m.slots[0])
}

func (t *tool) closeSlot(n *health.Node, slot int) error {
	_, err := t.do(n.Addr, "CLUSTER", "SETSLOT", strconv.Itoa(slot), "STABLE")
	return err
}

// leastLoaded returns the running primary with the fewest slots that can take more.
func (t *tool) leastLoaded(p *health.Picture) (*health.Node, error) {
	nodes, owned := primaries(p)
	nodes = slices.DeleteFunc(nodes, func(n *health.Node) bool { return !n.Up })
	if len(nodes) == 0 {
		return nil, errors.New("no primary answers. " + p.Verdict)
	}
	slices.SortStableFunc(nodes, func(a, b *health.Node) int { return len(owned[a]) - len(owned[b]) })
	return nodes[max(slices.IndexFunc(nodes, func(n *health.Node) bool { return t.canReceive(p, n) == nil }), 0)], nil
}

func slotRanges(subcommand string, ranges []health.Range) []string {
	args := []string{"CLUSTER", subcommand}
	for _, r := range ranges {
		args = append(args, strconv.Itoa(r[0]), strconv.Itoa(r[1]))
	}
	return args
}

// deadNode returns the member that an operator has named, which must not be running. When a new
// server answers at a member's address, the cluster forgets that address. The address then names
// the member that lost it, if there is only one.
func (t *tool) deadNode(p *health.Picture, name string) (*health.Node, error) {
	n, err := node(p, name)
	if strings.Contains(name, ":") && (errors.Is(err, errNoSuchNode) || err == nil && n.Up && !n.Replica && len(n.Slots()) == 0) {
		lost := slices.DeleteFunc(slices.Clone(p.Nodes), func(o *health.Node) bool {
			return !o.Replaced || o.HasAddr() && !sameAddr(o.Addr, client.Addr(name))
		})
		if len(lost) == 1 {
			if m, err := t.describe(client.Addr(name)); err == nil && !m.HasSlots() {
				return lost[0], nil
			}
		}
	}
	if err == nil && n.Running() {
		return nil, fmt.Errorf("%s is running. To take a running node out of the cluster, use %s", n.Addr, t.suggest("skein cluster remove"))
	}
	return n, err
}

// label names a node together with its ID, because a dead node's address may be in use again.
func label(n *health.Node) string {
	if !n.HasAddr() {
		return n.Addr
	}
	return fmt.Sprintf("%s (node %.8s)", n.Addr, n.ID)
}

// replace puts the empty node at addr in the place of a dead one. If addr is "", the new node
// has the dead one's address.
func (t *tool) replace(seed, name, addr string) error {
	p, err := t.inspect(seed, false)
	if err != nil {
		return err
	}
	old, err := t.deadNode(p, name)
	switch {
	case err != nil:
		return err
	case addr != "":
		addr = client.Addr(addr)
	case strings.Contains(name, ":"):
		addr = client.Addr(name)
	case old.HasAddr():
		addr = old.Addr
	case old.FormerAddr != "":
		addr = old.FormerAddr
	default:
		return fmt.Errorf("the cluster no longer knows the address of %s: add the new node's HOST:PORT", old.Addr)
	}
	if err := t.confirmDead(p, old); err != nil {
		return err
	}
	id, err := t.checkNew(p, addr)
	if err != nil {
		return fmt.Errorf("the new node: %w", err)
	}
	shard, known := shardOf(p, old)
	witness := t.isWitness(addr)
	if witness && (old.Replica || shard.Count > 0) {
		return fmt.Errorf("%s has cluster-witness yes and holds no data, so it cannot replace %s", addr, label(old))
	}
	var primary *health.Node
	option := ""
	switch {
	case known && p.Nodes[shard.Primary].Up:
		primary = p.Nodes[shard.Primary]
	case shard.Count == 0: // a primary that has been failed over
		if primary, err = t.successorOf(p, seed, old); err != nil {
			return err
		}
	case p.Successor(shard) == nil:
		return fmt.Errorf("no running node has the data of %s. Start a node of that shard with its data directory. To give the data up instead, run: %s",
			health.SlotsText(shard.Slots), t.suggest("skein cluster abandon", "--to", addr, seed, old.ID))
	case old.Replica:
		return fmt.Errorf("the primary of %s is down too: replace %s first", label(old), label(p.Nodes[shard.Primary]))
	default:
		primary, option = p.Successor(shard), p.Promotion(shard)
		fmt.Fprintf(t.out, "Promote replica %s with CLUSTER FAILOVER %s. Writes that it has not received are lost\n", primary.Addr, option)
	}
	role, follows := "a replica of "+primary.Addr, primary
	if witness {
		role, follows = "a witness", nil
	} else if err := t.checkReplication(addr, primary.Addr); err != nil {
		return err
	}
	t.warnOfOneDatabase(p, addr, primary)
	fmt.Fprintf(t.out, "Add %s as %s\nRemove %s from the cluster\n", addr, role, label(old))
	if err := t.confirm(); err != nil {
		return err
	}
	if option != "" {
		if err := t.promote(primary, option); err != nil {
			return err
		}
	}
	if err := t.admit(seed, addr, id, follows); err != nil {
		return err
	}
	for _, n := range p.Nodes {
		if n.Up && n.Primary == old.ID && n != primary { // a node cannot forget its primary
			if err := t.replicate(n.Addr, primary.ID); err != nil {
				return err
			}
		}
	}
	if p, err = t.look(seed); err != nil { // now with the new node, which may have heard of the old one
		return err
	}
	if err := t.forget(p, old); err != nil {
		return err
	}
	return t.finish(seed)
}

// successorOf returns the primary that took over from a dead one. If the cluster does not
// remember which that was, it returns the one that needs a replica most.
func (t *tool) successorOf(p *health.Picture, seed string, old *health.Node) (*health.Node, error) {
	shards, _ := t.do(seed, "CLUSTER", "SHARDS")
	for _, shard := range shards.Elems {
		var members []*health.Node
		for _, n := range shard.Field("nodes").Elems {
			members = append(members, p.ByID(n.Field("id").Text()))
		}
		i := slices.IndexFunc(members, func(n *health.Node) bool { return n != nil && n.Up && len(n.Slots()) > 0 })
		if i >= 0 && slices.Contains(members, old) {
			return members[i], nil
		}
	}
	return neediest(p)
}

// abandon gives up a shard of which no node runs: its slots go, empty, to another primary, and
// its nodes leave the cluster. to names that primary, or a new node; "" lets the tool choose.
func (t *tool) abandon(seed, name, to string) error {
	p, err := t.look(seed)
	if err != nil {
		return err
	}
	named, err := t.deadNode(p, name)
	if err != nil {
		return err
	}
	shard, ok := shardOf(p, named)
	if !ok {
		return fmt.Errorf("%s belongs to no shard: use %s", label(named), t.suggest("skein cluster remove"))
	}
	primary := p.Nodes[shard.Primary]
	gone := []*health.Node{primary}
	for _, i := range shard.Replicas {
		gone = append(gone, p.Nodes[i])
	}
	if i := slices.IndexFunc(gone, (*health.Node).Running); i >= 0 {
		return fmt.Errorf("the shard is not lost: %s is running. Use %s or %s", gone[i].Addr, t.suggest("skein cluster replace"), t.suggest("skein cluster failover"))
	}
	if err := t.confirmDead(p, gone...); err != nil {
		return err
	}
	owner, newID, err := t.successor(p, to)
	if err != nil {
		return err
	}
	if t.isWitness(owner.Addr) {
		return fmt.Errorf("--to: %w", errWitness(owner.Addr))
	}
	reset, err := votersLost(p, gone)
	if err != nil {
		return err
	}
	if shard.Count > 0 {
		fmt.Fprintf(t.out, "WARNING: all keys in %s are lost for good. Assign these %d slots, empty, to %s\n", health.SlotsText(shard.Slots), shard.Count, owner.Addr)
	}
	for _, n := range gone {
		fmt.Fprintf(t.out, "Remove %s from the cluster. Never start it again with its old data directory\n", label(n))
	}
	if reset {
		fmt.Fprintln(t.out, "Drop the voter list with CLUSTER VOTERS RESET, because it has no majority without these nodes")
	}
	if err := t.confirm(); err != nil {
		return err
	}
	if newID != "" {
		if err := t.admit(seed, owner.Addr, newID, nil); err != nil {
			return err
		}
	}
	if err := t.reassign(p, primary, owner); err != nil {
		return err
	}
	if p, err = t.look(seed); err != nil {
		return err
	}
	if reset {
		if err := t.resetVoters(p, gone); err != nil {
			return err
		}
	}
	if err := t.forget(p, gone...); err != nil {
		return err
	}
	return t.finish(seed)
}

// noticeTime is how long the nodes may take to notice that a process has ended.
const noticeTime = 5 * time.Second

// confirmDead returns an error if a running node is still in contact with one of the given nodes.
// Then only our own network may be at fault.
func (t *tool) confirmDead(p *health.Picture, nodes ...*health.Node) error {
	return t.within(noticeTime, "the cluster to notice the failure", func() string {
		for _, witness := range p.Nodes {
			if !witness.Up {
				continue
			}
			table, err := t.table(witness.Addr)
			if err != nil {
				return err.Error()
			}
			for _, n := range nodes {
				if seen := table.ByID(n.ID); !n.Replaced && seen.Connected && !seen.Failed && !seen.Suspect {
					return fmt.Sprintf("%s still has a link to %s. If that node is dead, try again after cluster-node-timeout", witness.Addr, label(n))
				}
			}
		}
		return ""
	})
}

// successor returns the primary that is to receive abandoned slots. For a node that has yet to join, it
// also returns its ID.
func (t *tool) successor(p *health.Picture, name string) (owner *health.Node, newID string, err error) {
	if name == "" {
		if owner, err = t.leastLoaded(p); err != nil {
			err = errors.New("no running primary can take the slots. Start an empty node, and name it with --to")
		}
		return owner, "", err
	}
	owner, err = node(p, name)
	if strings.Contains(name, ":") && (errors.Is(err, errNoSuchNode) || err == nil && owner.Replaced) {
		addr := client.Addr(name)
		newID, err = t.checkNew(p, addr)
		return &health.Node{ID: newID, Addr: addr}, newID, err
	}
	if err == nil && (!owner.Up || owner.Replica) {
		err = fmt.Errorf("--to %s is not a running primary", owner.Addr)
	}
	return owner, "", err
}

// reassign gives the slots of a dead primary to owner, and closes the slots that were on their way
// to or from the dead one. A slot that was partly moved goes to the node that has some of its keys.
func (t *tool) reassign(p *health.Picture, dead, owner *health.Node) error {
	_, owned := primaries(p)
	claims := map[*health.Node][]int{owner: owned[dead]}
	for _, m := range p.Moves {
		from, to := p.ByID(m.From), p.ByID(m.To)
		live := from
		if from == dead {
			live = to
		}
		if from != dead && to != dead || live == nil || !live.Up {
			continue
		}
		if err := t.closeSlot(live, m.Slot); err != nil {
			return err
		}
		if i := slices.Index(claims[owner], m.Slot); i >= 0 && live != owner {
			claims[owner] = slices.Delete(claims[owner], i, i+1)
			claims[live] = append(claims[live], m.Slot)
		}
	}
	for n, slots := range claims {
		if len(slots) == 0 {
			continue
		}
		if err := t.outrank(p, n, dead); err != nil {
			return err
		}
		// A node that has just joined may not know that the slots have an owner.
		if _, err := t.do(n.Addr, slotRanges("DELSLOTSRANGE", ranges(slots))...); err != nil && !client.Is(err, client.SlotUnassigned) {
			return err
		}
		// With the highest epoch, the claim wins over the dead node's at all other nodes.
		for _, args := range [][]string{slotRanges("ADDSLOTSRANGE", ranges(slots)), {"CLUSTER", "BUMPEPOCH"}} {
			if _, err := t.do(n.Addr, args...); err != nil {
				return err
			}
		}
	}
	return nil
}

// outrank gives n an epoch above that of a dead primary. If it claimed that node's slots with a lower
// one, the other nodes would correct it, and it could become a replica of the dead node.
func (t *tool) outrank(p *health.Picture, n, dead *health.Node) error {
	var beat uint64
	for _, witness := range p.Nodes {
		if witness.Up {
			table, err := t.table(witness.Addr)
			if err != nil {
				return err
			}
			beat = max(beat, table.ByID(dead.ID).Epoch)
		}
	}
	err := t.within(time.Minute, n.Addr+" to learn the cluster's epoch", func() string {
		info, err := t.do(n.Addr, "CLUSTER", "INFO")
		if err != nil {
			return err.Error()
		}
		if known, _ := strconv.ParseUint(client.Fields(info.Text())["cluster_current_epoch"], 10, 64); known < beat {
			return fmt.Sprintf("it knows epoch %d, and %s has %d", known, label(dead), beat)
		}
		return ""
	})
	if err == nil {
		_, err = t.do(n.Addr, "CLUSTER", "BUMPEPOCH")
	}
	return err
}
