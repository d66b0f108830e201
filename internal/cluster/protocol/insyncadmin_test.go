package protocol

import (
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// TAKEOVER beside a primary that leads makes the replica the leader, at the price of one epoch.
func TestTakeoverFromALeader(t *testing.T) {
	w := safeCluster(t)
	w.run(3000) // all hear of the last epoch
	before := w.peers[3].m.nodes.CurrentEpoch()
	w.peers[3].must(model.Failover{Mode: model.FailoverTakeover})
	w.until(1000, "the replica leads, and the old primary follows it", func() bool {
		return w.peers[3].m.safe.Leader.Confirmed() && w.peers[0].m.self.Primary == w.sees(0, 3)
	})
	if got := w.peers[3].m.nodes.CurrentEpoch(); got != before+1 {
		t.Errorf("epoch %d after %d", got, before)
	}
}

// TAKEOVER is the way out for a shard whose members are all dead: voters accept a node that is none.
func TestTakeoverByNoMember(t *testing.T) {
	w := safeCluster(t)
	w.crash(3)
	p := w.peers[0]
	p.step(model.Local{Failing: []model.NodeID{w.id(3)}, Report: 1 << 40})
	p.step(model.Tick{})
	w.until(5000, "the replica is out of the set", func() bool { return len(p.m.safe.Shard.OwnSet().Members) == 1 && len(p.m.View().Safe.Must) == 0 })
	w.crash(0)
	w.restart(3)
	r := w.peers[3]
	if w.run(10000); r.m.self.IsPrimary() {
		t.Fatal("a node that is no member was elected")
	}
	r.must(model.Failover{Mode: model.FailoverTakeover})
	w.until(1000, "it leads", r.m.safe.Leader.Confirmed)
	if r.m.View().Safe.Gaps != 1 {
		t.Errorf("%d gaps are counted, want 1", r.m.View().Safe.Gaps)
	}
}

// A replica that leaves its shard is neither of that shard nor the member that it was.
func TestLeavingEndsMembership(t *testing.T) {
	for name, cmd := range map[string]func(w *world) model.Command{
		"RESET":            func(*world) model.Command { return model.Reset{} },
		"REPLICATE NO ONE": func(*world) model.Command { return model.Leave{} },
		"REPLICATE":        func(w *world) model.Command { return model.Replicate{Node: w.idText(1)} },
	} {
		w := safeCluster(t)
		m := w.peers[3].m
		life, shard := m.safe.Shard.Life(), m.self.Shard
		w.peers[3].must(cmd(w))
		if m.safe.Shard.Life() == life || m.self.Shard == shard {
			t.Errorf("%s: life %d after %d, shard %v after %v", name, m.safe.Shard.Life(), life, m.self.Shard, shard)
		}
	}
}

// A voter is forgotten only when another has its seat, and what is open towards it stays so.
func TestVotersAreNotForgotten(t *testing.T) {
	w := safeCluster(t)
	p := w.peers[1]
	if got := p.admin(model.Forget{Node: w.idText(0)}); !strings.Contains(got, "cannot be forgotten") {
		t.Fatalf("FORGET of a voter: %q", got)
	}
	p.must(model.SetSlot{Slot: 0, Action: model.SlotImporting, Node: w.idText(0)})
	w.crash(0)
	w.until(20000, "a successor is known", func() bool { return p.m.slots.Table.Owner(0) == w.sees(1, 3) })
	p.m.slots.Markers.Replace(model.LoadMarkers{Importing: []model.SlotMark{{Slot: 0, Node: w.sees(1, 0).ID}}}) // as if the command had come late
	p.must(model.Forget{Node: w.idText(0)})
	if p.m.slots.Markers.ImportingFrom(0) != w.sees(1, 3) {
		t.Error("the slot is not open towards the successor")
	}
}

// A member of the in-sync set must not copy the data of a primary that has been replaced.
func TestReplicateRefusesAReplacedPrimary(t *testing.T) {
	for _, safe := range []bool{false, true} {
		l := newLab(t, []labNode{
			{name: "a", flags: model.FlagReplica, primary: "b"},
			{name: "b", flags: model.FlagPrimary, epoch: 2, slots: slotRange(0, model.SlotCount-1)},
			{name: "c", flags: model.FlagPrimary, epoch: 1, shard: "5b"},
		}, func(s *model.Settings) { s.SafeWrites = safe })
		why := l.admin(model.Replicate{Node: nid("c").String()})
		if refused := strings.Contains(why, "has been replaced"); refused != safe {
			t.Errorf("safe writes %v: %q", safe, why)
		}
	}
}

// A primary that has lost its slots to a node of its own shard follows that node, also if it still
// has an open slot.
func TestPrimaryWithoutSlotsFollowsTheOwner(t *testing.T) {
	l := newLab(t, []labNode{
		{name: "a", flags: model.FlagPrimary, epoch: 1, shard: "5b"},
		{name: "b", flags: model.FlagPrimary, epoch: 2, slots: slotRange(0, model.SlotCount-1)},
	}, func(s *model.Settings) { s.SafeWrites = true })
	l.m.slots.Markers.Replace(model.LoadMarkers{Importing: []model.SlotMark{{Slot: 7, Node: l.node("b").ID}}})
	if l.run(model.TickPeriod); l.m.self.Primary != l.node("b") {
		t.Error("the shard keeps two primaries")
	}
}
