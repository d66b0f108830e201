package cluster

import "testing"

// Tests of a primary that is cut off, replaced, and then hears from the others again. Peer 0 is
// that primary, and peer 3 its replica.

func TestSlotGivenToACutOffPrimaryGoesToItsSuccessor(t *testing.T) {
	const slot = SlotCount - 1
	for _, sourceIsTold := range []bool{false, true} {
		w := newCluster(t, []int{1, 0, 0})
		old, source, successor := w.peers[0], w.peers[2], w.peers[3]
		old.must(SetSlot{Slot: slot, Action: SlotImporting, Node: w.idText(2)})
		successor.must(SetSlot{Slot: slot, Action: SlotImporting, Node: w.idText(2), Propagated: true})
		source.must(SetSlot{Slot: slot, Action: SlotMigrating, Node: w.idText(0)})
		w.partition([]int{0}, []int{1, 2, 3})
		old.must(SetSlot{Slot: slot, Action: SlotNode, Node: w.idText(0)}) // it cannot know yet
		if sourceIsTold {
			source.must(SetSlot{Slot: slot, Action: SlotNode, Node: w.idText(0)})
		}
		w.until(5*testTimeout, "the replica is elected", successor.m.self.isPrimary)
		w.heal()
		w.until(10*testTimeout, "the shard has one primary, which owns the slot", func() bool {
			return w.settled() && old.m.self.isReplica() && successor.m.self.slots.Has(slot)
		})
	}
}

func TestCutOffPrimaryTakesNoEpoch(t *testing.T) {
	const slot = SlotCount - 1
	w := newCluster(t, []int{1, 0, 0})
	old := w.peers[0]
	old.must(SetSlot{Slot: slot, Action: SlotImporting, Node: w.idText(2)})
	w.partition([]int{0}, []int{1, 2, 3})
	w.until(2*testTimeout, "the voters are overdue", func() bool { return old.m.unheardAt != 0 })
	if old.m.rejoining() {
		t.Fatal("the primary already counts as being in a minority, so the test shows nothing")
	}
	epoch := old.m.self.configEpoch
	if got := old.admin(SetSlot{Slot: slot, Action: SlotNode, Node: w.idText(0)}); got != string(ErrMayBeReplaced) {
		t.Errorf("SETSLOT NODE answers %q", got)
	}
	old.m.resolveCollision(&node{id: nid("ffffffff")})
	if old.m.self.configEpoch != epoch {
		t.Errorf("the epoch has risen from %d to %d", epoch, old.m.self.configEpoch)
	}
}

// Nodes that trade addresses are not marked as failed, which would last for two node timeouts.
func TestRestartedNodesTradeAddresses(t *testing.T) {
	w := newCluster(t, []int{1, 0, 0}, func(_ int, s *Settings) { s.NodeTimeout = 15_000 })
	a, b := w.peers[0], w.peers[1]
	a.must(SaveConfig{})
	b.must(SaveConfig{})
	w.crash(0)
	w.crash(1)
	a.ip, b.ip = b.ip, a.ip
	w.restart(1)
	w.run(2000)
	w.restart(0)
	w.until(7000, "all nodes serve", func() bool { return w.settled() && a.serves() })
}

// A node whose address stays unknown fails after the node timeout.
func TestNodeWithoutAnAddressFails(t *testing.T) {
	w := newCluster(t, []int{1, 0, 0})
	w.peers[1].must(SaveConfig{})
	w.crash(0)
	w.crash(1)
	w.peers[0].ip, w.peers[1].ip = w.peers[1].ip, w.peers[0].ip
	w.restart(1)
	w.until(4*testTimeout, "the replica takes over", w.peers[3].serves)
}
