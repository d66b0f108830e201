package protocol

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// A primary that is started from an old nodes.conf with the highest epoch of all
// does not take its slots back from the node that was elected meanwhile; without
// the guard the successor gives way to it, as by the rule of epochs it must.
func TestStalePrimaryYields(t *testing.T) {
	for _, guard := range []bool{true, false} {
		w := newCluster(t, []int{1, 1, 1}, func(_ int, s *model.Settings) { s.StalePrimaryGuard = guard })
		old := w.peers[0]
		old.must(model.SaveConfig{})
		w.run(testTimeout)
		backup := old.saved
		w.crash(0)
		w.until(5*testTimeout, "successor elected", func() bool { return w.peers[3].m.self.IsPrimary() })
		epoch := w.peers[3].m.self.ConfigEpoch

		conf := *backup
		conf.CurrentEpoch = 1000
		conf.Nodes = slices.Clone(conf.Nodes)
		for i := range conf.Nodes {
			if conf.Nodes[i].Flags.Has(model.FlagMyself) {
				conf.Nodes[i].ConfigEpoch = 1000
			}
		}
		old.saved = &conf
		w.peers[3].tasks = nil
		w.restart(0)
		w.until(20*testTimeout, "settled", w.settled)
		// Whatever comes later: a successor that follows has thrown its data away.
		_, followed := lastFollow(w.peers[3])
		if followed == guard {
			t.Errorf("guard %v: the successor followed the old primary: %v", guard, followed)
		}
		if next := w.peers[3].m.self; guard && (!next.IsPrimary() || next.ConfigEpoch != epoch || !old.m.self.IsReplica()) {
			t.Errorf("the successor has flags %04x, epoch %d, had %d", next.Flags, next.ConfigEpoch, epoch)
		}
	}
}

// One node's word does not unseat a primary: it may be the stale one.
func TestUnprovenWeighsVoters(t *testing.T) {
	l := newLab(t, []labNode{
		{name: "a", flags: model.FlagPrimary, epoch: 9, slots: third(0)},
		{name: "b", flags: model.FlagPrimary, epoch: 2, slots: third(1)},
		{name: "c", flags: model.FlagPrimary, epoch: 3, slots: third(2)},
		{name: "r", flags: model.FlagReplica, primary: "a"},
	})
	l.m.quorum.Majority.StartFromFile()
	update := func(from string) {
		m := l.msg(from, model.TypeUpdate)
		m.Update = &model.Update{ConfigEpoch: 4, Node: nid("r"), Slots: third(0)}
		l.recv(from, m)
	}
	l.clear()
	l.m.members.Gossip.SendPing(l.node("b"))
	l.drain()
	if p := l.sentOf(model.TypePing); len(p) != 1 || p[0].Msg.ConfigEpoch != 0 || !p[0].Msg.Slots.Equal(third(0)) {
		t.Fatalf("an unproven primary sends %+v, want its slots with epoch 0", p)
	}
	for range 3 {
		update("b")
		update("r") // who claims is no witness
	}
	if !l.m.self.IsPrimary() {
		t.Fatalf("yields to the word of one voter")
	}
	l.node("r").Flags |= model.FlagNoAddr
	update("c")
	if !l.m.self.IsPrimary() {
		t.Fatalf("yields to a node that is gone")
	}
	l.node("r").Flags &^= model.FlagNoAddr
	update("c")
	if !l.m.self.IsReplica() || l.m.self.Primary != l.node("r") || l.node("r").SlotCount == 0 {
		t.Errorf("does not yield to a majority")
	}
	if l.m.quorum.Majority.Unproven() {
		t.Errorf("a replica is unproven")
	}
}

// What counts as a majority is known from the first moment: words may come before
// the first tick. Seed 6 of six nodes once ended with two replicas of each other
// and nobody to serve their slots.
func TestUnprovenWeighsVotersBeforeTheFirstTick(t *testing.T) {
	l := newLab(t, []labNode{
		{name: "a", flags: model.FlagPrimary, epoch: 9, slots: third(0)},
		{name: "b", flags: model.FlagPrimary, epoch: 2, slots: third(1)},
		{name: "c", flags: model.FlagPrimary, epoch: 3, slots: third(2)},
		{name: "r", flags: model.FlagReplica, primary: "a"},
	})
	l.m = New(l.cfg, rand.NewPCG(3, 4), l.m.Conf(), l.times())
	l.drain()
	for _, from := range []string{"b", "c"} {
		if !l.m.quorum.Majority.Unproven() || !l.m.self.IsPrimary() {
			t.Fatalf("yields before %s said anything", from)
		}
		l.accept(nid(from))
		m := l.msg(from, model.TypeUpdate)
		m.Update = &model.Update{ConfigEpoch: 4, Node: nid("r"), Slots: third(0)}
		l.recv(from, m)
	}
	if l.m.env.Ticks != 0 || !l.m.self.IsReplica() {
		t.Errorf("after %d ticks a majority was not yielded to", l.m.env.Ticks)
	}
}

// The majority may be wrong: the node that it names follows this one, and says so
// a moment later. Seed 97 of 13 nodes had them follow each other for good.
func TestUnprovenTakesBack(t *testing.T) {
	for _, tt := range []struct {
		epoch uint64 // of its primary, as the named node knows it
		back  bool
	}{{9, true}, {8, false}, {4, false}} {
		l := newLab(t, []labNode{
			{name: "a", flags: model.FlagPrimary, epoch: 9, slots: third(0)},
			{name: "b", flags: model.FlagPrimary, epoch: 2, slots: third(1)},
			{name: "c", flags: model.FlagPrimary, epoch: 3, slots: third(2)},
			{name: "r", flags: model.FlagPrimary, epoch: 4, shard: "5a"},
		})
		l.m.quorum.Majority.StartFromFile()
		for _, from := range []string{"b", "c"} {
			m := l.msg(from, model.TypeUpdate)
			m.Update = &model.Update{ConfigEpoch: 4, Node: nid("r"), Slots: third(0)}
			l.recv(from, m)
		}
		if !l.m.self.IsReplica() {
			t.Fatal("did not yield")
		}
		m := l.msg("r", model.TypePing)
		m.Flags = m.Flags&^model.FlagPrimary | model.FlagReplica
		m.ReplicaOf, m.ConfigEpoch, m.Slots = nid("a"), tt.epoch, third(0)
		l.recv("r", m)
		r := l.node("r")
		if back := l.m.self.IsPrimary() && l.m.self.Slots.Equal(third(0)) && l.m.self.ConfigEpoch == 9 && r.IsReplica() && r.Primary == l.m.self; back != tt.back {
			t.Errorf("told of epoch %d: primary again %v, r is a replica %v", tt.epoch, l.m.self.IsPrimary(), r.IsReplica())
		}
	}
}

// A shard's claim to single slots of another one is left to the epochs.
func TestUnprovenKeepsImportedSlots(t *testing.T) {
	l := newLab(t, []labNode{
		{name: "a", flags: model.FlagPrimary, epoch: 9, slots: third(0)},
		{name: "b", flags: model.FlagPrimary, epoch: 2, slots: third(1)},
		{name: "c", flags: model.FlagPrimary, epoch: 3, slots: third(2)},
	})
	l.m.quorum.Majority.StartFromFile()
	b := *third(1)
	b.Add(100) // a had it from b, and nobody knows yet
	for _, from := range []string{"b", "c"} {
		m := l.msg(from, model.TypeUpdate)
		m.Update = &model.Update{ConfigEpoch: 4, Node: nid("b"), Slots: &b}
		l.recv(from, m)
	}
	if l.m.slots.Table.Owner(100) != l.m.self {
		t.Errorf("gave an imported slot up")
	}
}

// A primary that everybody forgot while it was down does not go on when it is back
// from its nodes.conf, though all answer its PINGs and its successor cannot reach
// it: who is asked by it says by UPDATE whose its slots are. Seed 576 of 13 nodes
// had it serve for good.
func TestForgottenPrimaryIsCorrected(t *testing.T) {
	w := newCluster(t, []int{1, 1, 1})
	old, next := w.peers[0], w.peers[3]
	id := w.id(0)
	w.crash(0)
	w.until(5*testTimeout, "successor elected", func() bool { return next.m.self.IsPrimary() })
	w.run(testTimeout)
	for _, p := range w.peers[1:] {
		p.must(model.Forget{Node: text(id)})
	}
	w.cut[[2]int{0, 3}] = true
	w.restart(0)
	w.until(2*testTimeout, "yielded", func() bool { return old.m.self.IsReplica() })
	if old.m.self.Primary == nil || old.m.self.Primary.ID != next.m.self.ID {
		t.Errorf("it follows another node than its successor")
	}
	for i, p := range w.peers[1:] {
		if p.m.node(id) != nil {
			t.Errorf("node %d knows it again", i+1)
		}
	}
}

// Of a stranger's claim only what has a newer owner is corrected, and only if the
// stranger is a primary and not of another cluster.
func TestStrangersClaim(t *testing.T) {
	for _, tt := range []struct {
		name    string
		edit    func(m *model.Message)
		updates int
	}{
		{"older claim", func(*model.Message) {}, 1},
		{"as old", func(m *model.Message) { m.ConfigEpoch = 3 }, 0},
		{"newer", func(m *model.Message) { m.ConfigEpoch = 4 }, 0},
		{"no slots", func(m *model.Message) { m.Slots = nil }, 0},
		{"a replica", func(m *model.Message) { m.ReplicaOf = nid("c") }, 0},
		{"another cluster", func(m *model.Message) { m.ClusterID = 77 }, 0},
		{"a PONG", func(m *model.Message) { m.Type = model.TypePong }, 0},
	} {
		l := newLab(t, []labNode{
			{name: "a", flags: model.FlagPrimary, epoch: 1, slots: third(0)},
			{name: "b", flags: model.FlagPrimary, epoch: 2, slots: third(1)},
			{name: "c", flags: model.FlagPrimary, epoch: 3, slots: third(2)},
		})
		l.m.members.Identity.Load(5)
		m := l.msg("f", model.TypePing)
		m.ConfigEpoch, m.Slots = 2, slotRange(model.SlotCount-5, model.SlotCount-1)
		tt.edit(m)
		l.recv("f", m)
		up := l.sentOf(model.TypeUpdate)
		if len(up) != tt.updates {
			t.Errorf("%s: %d UPDATEs, want %d", tt.name, len(up), tt.updates)
			continue
		}
		for _, e := range up {
			u := e.Msg.Update
			if e.Link != l.in[nid("f")] || u.Node != nid("c") || u.ConfigEpoch != 3 || !u.Slots.Equal(third(2)) {
				t.Errorf("%s: UPDATE on link %d says %v", tt.name, e.Link, u)
			}
		}
	}
}

// A primary that yields to a successor with the same epoch as its own leaves its
// slots to it in the eyes of those, too, who knew it as their owner with that
// epoch. Seed 1958 of 13 nodes, where a BUMPEPOCH behind a cut had met an election,
// never agreed.
func TestYieldedWithTheSameEpoch(t *testing.T) {
	for _, tt := range []struct {
		name    string
		claims  uint64 // by the successor
		follows bool
		want    string // the owner
	}{
		{"same epoch", 9, true, "d"},
		{"newer", 10, true, "d"},
		{"older", 8, true, "c"},
		{"same epoch, and it does not follow", 9, false, "c"},
	} {
		l := newLab(t, []labNode{
			{name: "a", flags: model.FlagPrimary, epoch: 1, slots: third(0)},
			{name: "b", flags: model.FlagPrimary, epoch: 2, slots: third(1)},
			{name: "c", flags: model.FlagPrimary, epoch: 9, slots: third(2)},
			{name: "d", flags: model.FlagReplica, primary: "c"},
		})
		if tt.follows {
			m := l.msg("c", model.TypePing)
			m.Flags, m.ReplicaOf, m.ConfigEpoch = m.Flags&^model.FlagPrimary|model.FlagReplica, nid("d"), 9
			l.recv("c", m)
			if c := l.node("c"); !c.IsReplica() || c.Primary != l.node("d") {
				t.Fatalf("%s: c does not follow d", tt.name)
			}
		}
		m := l.msg("d", model.TypePing)
		m.Flags = m.Flags&^model.FlagReplica | model.FlagPrimary
		m.ReplicaOf, m.ConfigEpoch, m.Slots = model.NodeID{}, tt.claims, third(2)
		l.recv("d", m)
		for _, slot := range []int{2*model.SlotCount/3 + 1, model.SlotCount - 1} {
			if o := l.m.slots.Table.Owner(slot); o != l.node(tt.want) {
				t.Errorf("%s: slot %d is not %s's", tt.name, slot, tt.want)
			}
		}
	}
}

// Two restarted primaries may each know only the other's predecessor as a voter. Neither takes the
// other's claim while it is unproven, so the answer has to count without it.
func TestUnprovenPrimariesDoNotWaitForEachOther(t *testing.T) {
	l := newLab(t, []labNode{
		{name: "a", flags: model.FlagPrimary, epoch: 3, slots: slotRange(0, 99)},
		{name: "b", flags: model.FlagReplica, primary: "c", slots: slotRange(100, model.SlotCount-1)},
		{name: "c", flags: model.FlagPrimary},
	}, func(s *model.Settings) { s.StalePrimaryGuard = true })
	if l.m.slots.Table.Size() != 2 || l.m.quorum.Majority.Unproven() {
		t.Errorf("%d voters, unproven: %v", l.m.slots.Table.Size(), l.m.quorum.Majority.Unproven())
	}
}

// A restarted primary must hear of its successor, even if its first slots belong to another shard.
func TestUnprovenHearsOfItsSuccessor(t *testing.T) {
	l := newLab(t, []labNode{
		{name: "a", flags: model.FlagPrimary, epoch: 1, slots: third(2)},
		{name: "b", flags: model.FlagPrimary, epoch: 2, slots: third(0)},
		{name: "r", flags: model.FlagPrimary, epoch: 4, slots: third(1), shard: "5c"},
		{name: "c", flags: model.FlagPrimary, epoch: 3, shard: "5c"},
	})
	l.clear()
	m := l.msg("c", model.TypePing)
	m.ConfigEpoch, m.Slots = 0, third(0)
	m.Slots.AddAll(third(1))
	l.recv("c", m)
	var named []model.NodeID
	for _, sent := range l.sentOf(model.TypeUpdate) {
		named = append(named, sent.Msg.Update.Node)
	}
	if want := []model.NodeID{nid("b"), nid("r")}; !slices.Equal(named, want) {
		t.Errorf("the updates name %v, want %v", named, want)
	}
}
