package cluster

import (
	"strings"
	"testing"
)

// TAKEOVER beside a primary that leads makes the replica the leader, at the price of one epoch.
func TestTakeoverFromALeader(t *testing.T) {
	w := safeCluster(t)
	w.run(3000) // all hear of the last epoch
	before := w.peers[3].m.currentEpoch
	w.peers[3].must(Failover{Mode: FailoverTakeover})
	w.until(1000, "the replica leads, and the old primary follows it", func() bool {
		return w.peers[3].m.confirmed() && w.peers[0].m.self.primary == w.sees(0, 3)
	})
	if got := w.peers[3].m.currentEpoch; got != before+1 {
		t.Errorf("epoch %d after %d", got, before)
	}
}

// TAKEOVER is the way out for a shard whose members are all dead: voters accept a node that is none.
func TestTakeoverByNoMember(t *testing.T) {
	w := safeCluster(t)
	w.crash(3)
	p := w.peers[0]
	p.step(Local{Failing: []NodeID{w.id(3)}, Report: 1 << 40})
	p.step(Tick{})
	w.until(5000, "the replica is out of the set", func() bool { return len(p.m.lead.set.Members) == 1 })
	w.crash(0)
	w.restart(3)
	r := w.peers[3]
	if w.run(10000); r.m.self.isPrimary() {
		t.Fatal("a node that is no member was elected")
	}
	r.must(Failover{Mode: FailoverTakeover})
	w.until(1000, "it leads", r.m.confirmed)
	if r.m.gaps != 1 {
		t.Errorf("%d gaps are counted, want 1", r.m.gaps)
	}
}

// A replica that leaves its shard is neither of that shard nor the member that it was.
func TestLeavingEndsMembership(t *testing.T) {
	for name, cmd := range map[string]func(w *world) Command{
		"RESET":            func(*world) Command { return Reset{} },
		"REPLICATE NO ONE": func(*world) Command { return Leave{} },
		"REPLICATE":        func(w *world) Command { return Replicate{Node: w.idText(1)} },
	} {
		w := safeCluster(t)
		m := w.peers[3].m
		life, shard := m.life, m.self.shard
		w.peers[3].must(cmd(w))
		if m.life == life || m.self.shard == shard {
			t.Errorf("%s: life %d after %d, shard %v after %v", name, m.life, life, m.self.shard, shard)
		}
	}
}

// A voter is forgotten only when another has its seat, and what is open towards it stays so.
func TestVotersAreNotForgotten(t *testing.T) {
	w := safeCluster(t)
	p := w.peers[1]
	if got := p.admin(Forget{Node: w.idText(0)}); !strings.Contains(got, "cannot be forgotten") {
		t.Fatalf("FORGET of a voter: %q", got)
	}
	p.must(SetSlot{Slot: 0, Action: SlotImporting, Node: w.idText(0)})
	w.crash(0)
	w.until(20000, "a successor is known", func() bool { return p.m.owner(0) == w.sees(1, 3) })
	p.m.importing[0] = w.sees(1, 0) // as if the command had come late
	p.must(Forget{Node: w.idText(0)})
	if p.m.importing[0] != w.sees(1, 3) {
		t.Error("the slot is not open towards the successor")
	}
}

// A member of the in-sync set must not copy the data of a primary that has been replaced.
func TestReplicateRefusesAReplacedPrimary(t *testing.T) {
	for _, safe := range []bool{false, true} {
		l := newLab(t, []labNode{
			{name: "a", flags: FlagReplica, primary: "b"},
			{name: "b", flags: FlagPrimary, epoch: 2, slots: slotRange(0, SlotCount-1)},
			{name: "c", flags: FlagPrimary, epoch: 1, shard: "5b"},
		}, func(s *Settings) { s.SafeWrites = safe })
		why := l.admin(Replicate{Node: nid("c").String()})
		if refused := strings.Contains(why, "has been replaced"); refused != safe {
			t.Errorf("safe writes %v: %q", safe, why)
		}
	}
}

// A primary that has lost its slots to a node of its own shard follows that node, also if it still
// has an open slot.
func TestPrimaryWithoutSlotsFollowsTheOwner(t *testing.T) {
	l := newLab(t, []labNode{
		{name: "a", flags: FlagPrimary, epoch: 1, shard: "5b"},
		{name: "b", flags: FlagPrimary, epoch: 2, slots: slotRange(0, SlotCount-1)},
	}, func(s *Settings) { s.SafeWrites = true })
	l.m.importing[7] = l.node("b")
	if l.run(TickPeriod); l.m.self.primary != l.node("b") {
		t.Error("the shard keeps two primaries")
	}
}
