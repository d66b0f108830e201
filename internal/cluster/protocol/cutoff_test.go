package protocol

import (
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// Tests of a primary that is cut off, replaced, and then hears from the others again. Peer 0 is
// that primary, and peer 3 its replica.

func TestSlotGivenToACutOffPrimaryGoesToItsSuccessor(t *testing.T) {
	const slot = model.SlotCount - 1
	for _, sourceIsTold := range []bool{false, true} {
		w := newCluster(t, []int{1, 0, 0})
		old, source, successor := w.peers[0], w.peers[2], w.peers[3]
		old.must(model.SetSlot{Slot: slot, Action: model.SlotImporting, Node: w.idText(2)})
		successor.must(model.SetSlot{Slot: slot, Action: model.SlotImporting, Node: w.idText(2), Propagated: true})
		source.must(model.SetSlot{Slot: slot, Action: model.SlotMigrating, Node: w.idText(0)})
		w.partition([]int{0}, []int{1, 2, 3})
		old.must(model.SetSlot{Slot: slot, Action: model.SlotNode, Node: w.idText(0)}) // it cannot know yet
		if sourceIsTold {
			source.must(model.SetSlot{Slot: slot, Action: model.SlotNode, Node: w.idText(0)})
		}
		w.until(5*testTimeout, "the replica is elected", successor.m.self.IsPrimary)
		w.heal()
		w.until(10*testTimeout, "the shard has one primary, which owns the slot", func() bool {
			return w.settled() && old.m.self.IsReplica() && successor.m.self.Slots.Has(slot)
		})
	}
}

func TestCutOffPrimaryTakesNoEpoch(t *testing.T) {
	const slot = model.SlotCount - 1
	w := newCluster(t, []int{1, 0, 0})
	old := w.peers[0]
	old.must(model.SetSlot{Slot: slot, Action: model.SlotImporting, Node: w.idText(2)})
	w.partition([]int{0}, []int{1, 2, 3})
	w.until(2*testTimeout, "the voters are overdue", func() bool { return old.m.quorum.Majority.MayBeReplaced() })
	if old.m.quorum.Majority.Rejoining() {
		t.Fatal("the primary already counts as being in a minority, so the test shows nothing")
	}
	epoch := old.m.self.ConfigEpoch
	if got := old.admin(model.SetSlot{Slot: slot, Action: model.SlotNode, Node: w.idText(0)}); got != string(model.ErrMayBeReplaced) {
		t.Errorf("SETSLOT NODE answers %q", got)
	}
	old.m.slots.Claims.ResolveCollision(&node{ID: nid("ffffffff")})
	if old.m.self.ConfigEpoch != epoch {
		t.Errorf("the epoch has risen from %d to %d", epoch, old.m.self.ConfigEpoch)
	}
}

// Nodes that trade addresses are not marked as failed, which would last for two node timeouts.
func TestRestartedNodesTradeAddresses(t *testing.T) {
	w := newCluster(t, []int{1, 0, 0}, func(_ int, s *model.Settings) { s.NodeTimeout = 15_000 })
	a, b := w.peers[0], w.peers[1]
	a.must(model.SaveConfig{})
	b.must(model.SaveConfig{})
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
	w.peers[1].must(model.SaveConfig{})
	w.crash(0)
	w.crash(1)
	w.peers[0].ip, w.peers[1].ip = w.peers[1].ip, w.peers[0].ip
	w.restart(1)
	w.until(4*testTimeout, "the replica takes over", w.peers[3].serves)
}

// A replica gets SETSLOT NODE before its primary runs it. If it is promoted in between, the primary must
// not mistake it for a replaced node and outbid it.
func TestPromotedReplicaKeepsAnImportedSlot(t *testing.T) {
	w := newCluster(t, []int{0, 0, 1})
	target, replica := w.peers[2], w.peers[3]
	target.must(model.SetSlot{Action: model.SlotImporting, Node: w.idText(0)})
	replica.must(model.SetSlot{Action: model.SlotImporting, Node: w.idText(0), Propagated: true})
	replica.must(model.SetSlot{Action: model.SlotNode, Node: w.idText(2), Propagated: true})
	replica.must(model.Failover{Mode: model.FailoverTakeover})
	if w.run(testTimeout); !replica.m.self.Slots.Has(0) || !target.m.self.IsReplica() {
		t.Errorf("the promotion is undone:\n%s", w.dump())
	}
}
