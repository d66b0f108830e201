package protocol

import (
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// claimMsg is a header of the node that claims slots with an epoch.
func (l *lab) claimMsg(from string, epoch uint64, slots *model.SlotSet) *model.Message {
	m := l.msg(from, model.TypePing)
	m.ReplicaOf = model.NodeID{}
	m.Flags = m.Flags&^model.FlagReplica | model.FlagPrimary
	m.ConfigEpoch, m.Slots = epoch, slots
	m.CurrentEpoch = max(m.CurrentEpoch, epoch)
	return m
}

// Only a greater epoch rebinds; the loser's data goes; the claim is
// saved with sync.
func TestClaims(t *testing.T) {
	l := observerLab(t)
	q := model.SlotCount / 5
	l.keys[5], l.keys[6] = 3, 1
	mine := *l.m.self.Slots
	b := *l.node("b").Slots
	b.Add(5)
	l.recv("b", l.claimMsg("b", 1, &b))
	if l.m.slots.Table.Owner(5) != l.m.self {
		t.Fatalf("a claim with an equal epoch took a slot")
	}
	if up := l.sentOf(model.TypeUpdate); len(up) != 0 {
		t.Errorf("UPDATE sent although the epochs are equal")
	}
	l.clear()
	l.recv("b", l.claimMsg("b", 2, &b))
	if l.m.slots.Table.Owner(5) != l.node("b") || l.m.self.SlotCount != q-1 {
		t.Fatalf("a claim with a greater epoch did not take the slot")
	}
	if l.syncs == 0 {
		t.Errorf("not synced")
	}
	if d, ok := taskOf[model.DropSlotKeys](l); !ok || d.Slots.Len() != 1 || !d.Slots.Has(5) {
		t.Errorf("dropped %v, want slot 5", d.Slots)
	}
	if s, ok := taskOf[model.SlotsLost](l); !ok || !s.Slots.Has(5) || s.Slots.Len() != 1 {
		t.Errorf("no SlotsLost of slot 5")
	}
	if !l.m.self.IsPrimary() {
		t.Errorf("demoted by the loss of one slot")
	}

	// The last slot goes: self follows the new owner.
	l.clear()
	for s := range mine.All() {
		b.Add(s)
	}
	l.recv("b", l.claimMsg("b", 12, &b))
	s := l.m.self
	if !s.IsReplica() || s.Primary != l.node("b") {
		t.Fatalf("not a replica after losing all slots")
	}
	if f, ok := taskOf[model.Follow](l); !ok || f.Primary != nid("b") || !f.FullResync || f.Port != 7000 || f.IP != "10.0.0.2" {
		t.Errorf("follow %+v, want a full resync with b", f)
	}
	if _, ok := taskOf[model.DropSlotKeys](l); ok {
		t.Errorf("keys dropped although a full resync comes")
	}
}

// A primary that is back after its replica won its slots, except for some that a third
// took, follows the replica, whoever it hears last.
func TestLastClaimDoesNotChooseThePrimary(t *testing.T) {
	for _, order := range [][]string{{"b", "c"}, {"c", "b"}} {
		l := observerLab(t)
		successor := l.node("c")
		successor.Shard = l.m.self.Shard
		claims := map[string]*model.SlotSet{"b": new(model.SlotSet), "c": new(model.SlotSet)}
		for name, set := range claims {
			*set = *l.node(name).Slots
		}
		for slot := range l.m.self.Slots.All() {
			who := "c"
			if slot < 10 {
				who = "b"
			}
			claims[who].Add(slot)
		}
		for _, name := range order {
			l.recv(name, l.claimMsg(name, 12, claims[name]))
		}
		if s := l.m.self; !s.IsReplica() || s.Primary != successor {
			t.Errorf("%v: replica %v of %v, want of c", order, s.IsReplica(), s.Primary)
		}
		if f, ok := taskOf[model.Follow](l); !ok || f.Primary != nid("c") || f.FullResync {
			t.Errorf("%v: follow %+v", order, f)
		}
	}
}

// A header that a replica sent before its election, and that comes after the news of
// it on the other link, takes nothing back.
func TestLateHeaderOfWinner(t *testing.T) {
	l := observerLab(t)
	successor := l.node("r") // of c
	old := l.msg("r", model.TypePing)
	old.ReplicaOf, old.Flags, old.ConfigEpoch, old.Slots = nid("c"), model.FlagReplica|model.FlagMyself, l.node("c").ConfigEpoch, l.node("c").Slots
	won := new(model.SlotSet)
	for slot := range l.node("c").Slots.All() {
		if slot != l.node("c").Slots.Next(0) { // one was taken by another
			won.Add(slot)
		}
	}
	l.recv("r", l.claimMsg("r", 20, won))
	if !successor.IsPrimary() || successor.SlotCount != won.Len() {
		t.Fatalf("r has not won: %+v", successor)
	}
	l.recv("r", old)
	if !successor.IsPrimary() {
		t.Error("r is a replica again by an old message")
	}
	l.run(testTimeout + model.TickPeriod)
	l.recv("r", old)
	if successor.IsPrimary() {
		t.Error("r is never heeded again")
	}
}

// Without replica migration an empty primary stays one if the
// winner is of another shard, and follows if it is of the same.
func TestLosingAllSlotsWithoutMigration(t *testing.T) {
	for _, same := range []bool{false, true} {
		l := observerLab(t, func(s *model.Settings) { s.AllowReplicaMigration = false })
		if same {
			l.node("b").Shard = l.m.self.Shard
		}
		l.keys[5] = 1
		all := *l.node("b").Slots
		for s := range l.m.self.Slots.All() {
			all.Add(s)
		}
		l.recv("b", l.claimMsg("b", 12, &all))
		if l.m.self.IsReplica() != same {
			t.Errorf("same shard %v: replica %v", same, l.m.self.IsReplica())
		}
		f, follows := taskOf[model.Follow](l)
		if follows != same || same && f.FullResync {
			t.Errorf("same shard %v: follow %v %+v", same, follows, f)
		}
		if _, ok := taskOf[model.DropSlotKeys](l); ok == same {
			t.Errorf("same shard %v: keys dropped %v", same, ok)
		}
	}
}

// A slot its owner stops claiming stays bound, but any claim gets it.
func TestUnclaimedSlot(t *testing.T) {
	l := observerLab(t)
	q := model.SlotCount / 5
	f := *l.node("f").Slots
	slot := 4*q + 1
	f.Remove(slot)
	l.recv("f", l.claimMsg("f", 5, &f))
	if l.m.slots.Table.Owner(slot) != l.node("f") || !l.m.slots.Table.Unclaimed(slot) {
		t.Fatalf("slot not bound any more, or not marked")
	}
	b := *l.node("b").Slots
	b.Add(slot)
	l.recv("b", l.claimMsg("b", 2, &b)) // 2 < 5
	if l.m.slots.Table.Owner(slot) != l.node("b") || l.m.slots.Table.Unclaimed(slot) {
		t.Errorf("unclaimed slot not given to a lower epoch")
	}
}

// Stale claims are answered with UPDATE, one per message, and UPDATE is
// obeyed unless it is old or about self.
func TestUpdate(t *testing.T) {
	l := observerLab(t)
	b := *l.node("b").Slots
	b.Add(model.SlotCount - 1) // f's, epoch 5
	b.Add(model.SlotCount/2 + 100)
	l.recv("b", l.claimMsg("b", 2, &b))
	up := l.sentOf(model.TypeUpdate)
	if len(up) != 1 || up[0].Link != l.out[nid("b")] {
		t.Fatalf("%d UPDATEs, want one to b", len(up))
	}
	if u := up[0].Msg.Update; u.Node != nid("c") && u.Node != nid("d") {
		t.Errorf("update about %v", u.Node)
	}

	send := func(about string, epoch uint64, slots *model.SlotSet) {
		m := l.msg("b", model.TypeUpdate)
		m.Update = &model.Update{ConfigEpoch: epoch, Node: nid(about), Slots: slots}
		l.recv("b", m)
	}
	l.clear()
	before := l.m.self.SlotCount
	send("a", 99, slotRange(0, 0))
	if l.m.self.SlotCount != before || l.m.self.ConfigEpoch != 1 {
		t.Errorf("UPDATE about self obeyed")
	}
	send("f", 4, slotRange(0, model.SlotCount-1))
	if l.m.self.SlotCount != before {
		t.Errorf("old UPDATE obeyed")
	}
	send("r", 30, l.node("c").ShareSlots()) // c's replica has won
	r := l.node("r")
	if !r.IsPrimary() || r.ConfigEpoch != 30 || r.SlotCount == 0 || l.node("c").SlotCount != 0 || l.m.nodes.CurrentEpoch() < 30 {
		t.Errorf("UPDATE about a promoted replica: %04x epoch %d slots %d", r.Flags, r.ConfigEpoch, r.SlotCount)
	}
	if l.syncs == 0 {
		t.Errorf("not synced")
	}
}

// Of two primaries with one configEpoch the smaller id moves on.
func TestEpochCollision(t *testing.T) {
	l := observerLab(t)
	m := l.msg("b", model.TypePing)
	m.ConfigEpoch = 1
	l.node("b").ConfigEpoch = 1
	l.recv("b", m)
	if got := l.m.self.ConfigEpoch; got != 11 {
		t.Errorf("smaller id: configEpoch %d, want 11", got)
	}
	if l.syncs == 0 || len(l.sentOf(model.TypePong)) < 6 {
		t.Errorf("not synced or not told")
	}
	l = newLab(t, []labNode{
		{name: "b", flags: model.FlagPrimary, epoch: 1, slots: third(0)},
		{name: "a", flags: model.FlagPrimary, epoch: 1, slots: third(1)},
	})
	l.recv("a", l.msg("a", model.TypePing))
	if got := l.m.self.ConfigEpoch; got != 1 {
		t.Errorf("larger id: configEpoch %d, want 1", got)
	}
}

// A primary that stood still finds a collision in its sockets, beside the epoch in which it was
// replaced. With a newer one it would take its slots back, without the writes since.
func TestWokenNodeLeavesACollision(t *testing.T) {
	l := observerLab(t, func(s *model.Settings) { s.WakeGuard = true })
	l.node("b").ConfigEpoch = 1
	m := l.msg("b", model.TypePing)
	m.CurrentEpoch++
	l.now += 2 * testTimeout
	l.recv("b", m)
	if got := l.m.self.ConfigEpoch; got != 1 {
		t.Errorf("configEpoch %d, want 1", got)
	}
}

// Nodes that start with equal epochs end with distinct ones (invariant 5).
func TestEpochCollisionsSettle(t *testing.T) {
	w := newWorld(t, 5)
	for i, p := range w.peers {
		p.must(model.AddSlots{Slots: []int{i}})
	}
	w.meetAll()
	w.until(20*testTimeout, "distinct epochs", func() bool {
		seen := map[uint64]bool{}
		for _, p := range w.peers {
			if e := p.m.self.ConfigEpoch; seen[e] {
				return false
			} else {
				seen[e] = true
			}
		}
		return true
	})
}

// A replica's header does not teach an epoch; epochs never fall.
func TestEpochFromHeaders(t *testing.T) {
	l := observerLab(t)
	m := l.msg("r", model.TypePing)
	m.ConfigEpoch, m.CurrentEpoch = 25, 30
	l.recv("r", m)
	if l.node("r").ConfigEpoch != 0 || l.m.nodes.CurrentEpoch() != 30 {
		t.Errorf("epochs %d, %d, want 0, 30", l.node("r").ConfigEpoch, l.m.nodes.CurrentEpoch())
	}
	m = l.msg("b", model.TypePing)
	m.ConfigEpoch, m.CurrentEpoch = 1, 2
	l.recv("b", m)
	if l.node("b").ConfigEpoch != 2 || l.m.nodes.CurrentEpoch() != 30 {
		t.Errorf("an epoch fell")
	}
}

// Roles seen in headers.
func TestRoleChanges(t *testing.T) {
	l := observerLab(t)
	// A replica that shows no primary is a primary; it takes c's slots by its
	// own claim.
	l.recv("r", l.claimMsg("r", 20, l.node("c").ShareSlots()))
	r, c := l.node("r"), l.node("c")
	if !r.IsPrimary() || r.Primary != nil || r.SlotCount == 0 || c.SlotCount != 0 {
		t.Fatalf("promotion of r not taken")
	}
	// c turns its replica; a header from before that is stale.
	m := l.msg("c", model.TypePing)
	m.ReplicaOf, m.ConfigEpoch, m.Slots = r.ID, 20, r.ShareSlots()
	l.recv("c", m)
	if !c.IsReplica() || c.Primary != r {
		t.Fatalf("demotion of c not taken")
	}
	stale := l.msg("r", model.TypePing)
	stale.ReplicaOf, stale.ConfigEpoch, stale.Slots = c.ID, 3, nil
	l.node("c").Shard = r.Shard
	l.recv("r", stale)
	if !r.IsPrimary() || r.SlotCount == 0 {
		t.Errorf("stale demotion taken: %04x", r.Flags)
	}
	// A primary that joins another shard loses its slots at once.
	m = l.msg("b", model.TypePing)
	m.ReplicaOf, m.ConfigEpoch, m.Slots = nid("d"), 4, l.node("d").ShareSlots()
	m.Ext.ShardID = l.node("d").Shard
	l.recv("b", m)
	b := l.node("b")
	if !b.IsReplica() || b.Primary != l.node("d") || b.SlotCount != 0 || b.Shard != l.node("d").Shard {
		t.Errorf("b: %04x, %d slots", b.Flags, b.SlotCount)
	}
}

// When the primary of self becomes a replica, self follows the top.
func TestChainFlattened(t *testing.T) {
	l := newLab(t, []labNode{
		{name: "a", flags: model.FlagReplica, primary: "b"},
		{name: "b", flags: model.FlagPrimary, epoch: 2},
		{name: "c", flags: model.FlagPrimary, epoch: 3, slots: third(2)},
	})
	m := l.msg("b", model.TypePing)
	m.ReplicaOf, m.ConfigEpoch, m.Slots = nid("c"), 3, l.node("c").ShareSlots()
	l.recv("b", m)
	if l.m.self.Primary != l.node("c") {
		t.Fatalf("still follows a replica")
	}
	if f, ok := taskOf[model.Follow](l); !ok || f.Primary != nid("c") || !f.FullResync {
		t.Errorf("follow %+v, want full resync with c", f)
	}
}

// Coverage, failed owners, majority; the delays of a primary at start and
// after a minority.
func TestState(t *testing.T) {
	w := newCluster(t, []int{0, 0, 0})
	start := w.now
	w.restart(0) // boot image has all slots and epochs
	if w.peers[0].m.env.State != model.StateFail {
		t.Fatalf("ok at once after start")
	}
	d := w.until(5000, "node 0 ok again", func() bool { return w.peers[0].m.env.State == model.StateOK })
	if d < model.DefaultSettings().StartDelay {
		t.Errorf("ok %d ms after start at %d, want at least %d", d, start, model.DefaultSettings().StartDelay)
	}
	w.run(2 * testTimeout)
	w.partition([]int{0}, []int{1, 2})
	d = w.until(5*testTimeout, "node 0 sees the minority", func() bool { return w.peers[0].m.env.State == model.StateFail })
	if max := testTimeout*3/2 + 3*model.TickPeriod; d > max {
		t.Errorf("minority noticed after %d ms, want at most %d", d, max)
	}
	w.heal()
	p := w.peers[0].m
	w.until(5*testTimeout, "contact", func() bool {
		return !p.nodes.All[1].Is(model.FlagPFail|model.FlagFail) || !p.nodes.All[2].Is(model.FlagPFail|model.FlagFail)
	})
	d = w.until(5*testTimeout, "node 0 ok", func() bool { return p.env.State == model.StateOK })
	if d < testTimeout-2*model.TickPeriod {
		t.Errorf("ok %d ms after contact, want the rejoin delay of %d", d, testTimeout)
	}

	for _, full := range []bool{true, false} {
		l := observerLab(t, func(s *model.Settings) { s.RequireFullCoverage = full })
		if l.m.env.State != model.StateOK {
			t.Fatalf("lab is not ok")
		}
		l.admin(model.DelSlots{Slots: []int{9}})
		if got := l.m.env.State == model.StateOK; got == full {
			t.Errorf("full coverage %v, a slot unassigned: ok %v", full, got)
		}
		l.admin(model.AddSlots{Slots: []int{9}})
		m := l.msg("b", model.TypeFail)
		m.Fail = nid("c")
		l.recv("b", m)
		if got := l.m.env.State == model.StateOK; got == full {
			t.Errorf("full coverage %v, an owner failed: ok %v", full, got)
		}
	}
}

// An epoch may be known before the slots won with it; an UPDATE with that very
// epoch brings them, and takes nothing away.
func TestUpdateWithKnownEpoch(t *testing.T) {
	l := observerLab(t)
	r := l.node("r")
	m := l.msg("c", model.TypePing) // c says that r is its primary, of epoch 20
	m.ReplicaOf, m.ConfigEpoch, m.Slots, m.CurrentEpoch = r.ID, 20, nil, 20
	l.recv("c", m)
	if !r.IsPrimary() || r.ConfigEpoch != 20 || r.SlotCount != 0 {
		t.Fatalf("r: %04x, epoch %d", r.Flags, r.ConfigEpoch)
	}
	update := func(slots *model.SlotSet) {
		m := l.msg("b", model.TypeUpdate)
		m.Update = &model.Update{ConfigEpoch: 20, Node: r.ID, Slots: slots}
		l.recv("b", m)
	}
	first := l.node("c").Slots.Next(0)
	update(slotRange(first, first+9))
	update(slotRange(first+5, first+19))
	if r.SlotCount != 20 || l.m.slots.Table.Unclaimed(first) {
		t.Errorf("r has %d slots, want 20, all claimed", r.SlotCount)
	}
	// Once r has said itself what it has, the word of others may be of before.
	l.recv("r", l.claimMsg("r", 20, slotRange(first, first+19)))
	before := l.m.self.SlotCount
	update(slotRange(0, first+19))
	if l.m.self.SlotCount != before || r.SlotCount != 20 {
		t.Errorf("self has %d slots, had %d; r has %d, want 20", l.m.self.SlotCount, before, r.SlotCount)
	}
}

// A chain of replicas whose news come in the worst order ends at its top.
func TestLongChainFlattened(t *testing.T) {
	l := newLab(t, []labNode{
		{name: "a", flags: model.FlagReplica, primary: "b"},
		{name: "b", flags: model.FlagPrimary, epoch: 2},
		{name: "c", flags: model.FlagPrimary, epoch: 3},
		{name: "d", flags: model.FlagPrimary, epoch: 4, slots: third(0)},
	})
	l.m.nodes.SetPrimary(l.node("c"), l.node("d"))
	l.node("c").Flags ^= model.FlagPrimary | model.FlagReplica
	l.m.nodes.SetPrimary(l.node("b"), l.node("c"))
	l.node("b").Flags ^= model.FlagPrimary | model.FlagReplica
	l.run(model.TickPeriod)
	if l.m.self.Primary != l.node("d") {
		t.Errorf("follows %v, want d", l.m.self.Primary.ID)
	}
}
