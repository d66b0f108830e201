package protocol

import (
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

func text(id model.NodeID) string { return string(id[:]) }

// Invariant 20: FORGET at one node removes the id everywhere; it does
// not come back from gossip before its time, and does so after.
func TestForget(t *testing.T) {
	w := newCluster(t, []int{0, 0, 0, 0}, func(_ int, s *model.Settings) { s.BlacklistTTL = 10000 })
	w.peers[3].must(model.DelSlots{Slots: func() (l []int) {
		for s := range w.peers[3].m.self.Slots.All() {
			l = append(l, s)
		}
		return l
	}()})
	w.run(testTimeout)
	id := w.id(3)
	w.crash(3)
	w.partition([]int{2}, []int{0, 1, 3})
	w.peers[0].must(model.Forget{Node: text(id)})
	w.until(3*testTimeout, "forgotten by 0 and 1", func() bool {
		return w.peers[0].m.node(id) == nil && w.peers[1].m.node(id) == nil
	})
	if got := w.peers[0].admin(model.Forget{Node: text(id)}); got != "" {
		t.Errorf("second FORGET: %q, want OK", got)
	}
	w.heal() // node 2 gossips about it and is then told to forget it too
	at := w.now
	for w.now < at+5000 {
		w.run(100)
		if w.peers[0].m.node(id) != nil || w.peers[1].m.node(id) != nil {
			t.Fatalf("came back %d ms after", w.now-at)
		}
	}
	if w.peers[2].m.node(id) != nil {
		t.Errorf("node 2 did not forget it")
	}
	w.restart(3)
	// A MEET ignores the blacklist.
	w.peers[0].must(model.Meet{IP: w.peers[3].ip, Port: 7000})
	w.until(5*testTimeout, "met again", func() bool { return w.peers[0].m.node(id) != nil })
}

func TestForgetErrors(t *testing.T) {
	w := newCluster(t, []int{1, 0, 0})
	unknown := strings.Repeat("f", 40)
	for _, tt := range []struct {
		node int
		id   string
		want string
	}{
		{0, unknown, "ERR Unknown node " + unknown},
		{0, "short", "ERR Unknown node short"},
		{0, text(w.id(0)), "ERR I tried hard but I can't forget myself..."},
		{3, text(w.id(0)), "ERR Can't forget my master!"},
		{0, text(w.id(3)), ""},
	} {
		if got := w.peers[tt.node].admin(model.Forget{Node: tt.id}); got != tt.want {
			t.Errorf("node %d FORGET %.6s: %q, want %q", tt.node, tt.id, got, tt.want)
		}
	}
}

func TestReplicate(t *testing.T) {
	w := newCluster(t, []int{1, 0, 0})
	unknown := strings.Repeat("f", 40)
	for _, tt := range []struct {
		node int
		id   string
		want string
	}{
		{3, unknown, "ERR Unknown node " + unknown},
		{3, text(w.id(3)), "ERR Can't replicate myself"},
		{1, text(w.id(3)), "ERR I can only replicate a master, not a replica."},
		{1, text(w.id(0)), "ERR To set a master the node must be empty and without assigned slots."},
		{3, text(w.id(0)), ""},
	} {
		if got := w.peers[tt.node].admin(model.Replicate{Node: tt.id}); got != tt.want {
			t.Errorf("node %d: %q, want %q", tt.node, got, tt.want)
		}
	}
	// A replica may change sides although it holds data.
	w.peers[3].keys[1] = 5
	w.peers[3].must(model.Replicate{Node: text(w.id(1))})
	if f, _ := lastFollow(w.peers[3]); f.Primary != w.id(1) || !f.FullResync {
		t.Errorf("follow %+v", f)
	}
	w.until(5*testTimeout, "settled", w.settled)
	if got, want := w.sees(0, 3).Shard, w.peers[1].m.self.Shard; got != want {
		t.Errorf("shard id of the moved replica is %v, want %v", got, want)
	}
	l := newLab(t, []labNode{{name: "a", flags: model.FlagPrimary}, {name: "b", flags: model.FlagPrimary}})
	l.keys[7] = 1
	if got, want := l.admin(model.Replicate{Node: text(nid("b"))}), "ERR To set a master the node must be empty and without assigned slots."; got != want {
		t.Errorf("with keys: %q", got)
	}
	l.keys[7] = 0
	if got := l.admin(model.Replicate{Node: text(nid("b"))}); got != "" || l.syncs == 0 {
		t.Errorf("%q, %d syncs", got, l.syncs)
	}
}

// A replica that is told to follow nobody is empty, alone in its shard, and stays
// in the cluster; to a primary it means nothing.
func TestLeave(t *testing.T) {
	w := newCluster(t, []int{1, 0, 0})
	p := w.peers[3]
	p.keys[3] = 9
	shard := p.m.self.Shard
	p.must(model.Leave{})
	if s := p.m.self; !s.IsPrimary() || s.Primary != nil || s.Shard == shard || p.Keys() != 0 {
		t.Errorf("%04x, follows %v, shard %v, %d keys", s.Flags, s.Primary, s.Shard, p.Keys())
	}
	w.until(5*testTimeout, "the others know", func() bool {
		s := w.sees(0, 3)
		return s.IsPrimary() && s.Shard == p.m.self.Shard && len(w.peers[0].m.self.Replicas) == 0
	})
	shard = w.peers[0].m.self.Shard
	w.peers[0].must(model.Leave{})
	if s := w.peers[0].m.self; s.Shard != shard || s.SlotCount == 0 {
		t.Errorf("a primary lost something: shard %v, %d slots", s.Shard, s.SlotCount)
	}
}

func TestAddDelSlots(t *testing.T) {
	l := newLab(t, []labNode{{name: "a", flags: model.FlagPrimary}, {name: "b", flags: model.FlagPrimary, epoch: 1, slots: slotRange(100, 110)}})
	for _, tt := range []struct {
		cmd  model.Command
		want string
	}{
		{model.AddSlots{Slots: []int{1, 2, 100}}, "ERR Slot 100 is already busy"},
		{model.AddSlots{Slots: []int{1, 2, 1}}, "ERR Slot 1 specified multiple times"},
		{model.DelSlots{Slots: []int{1}}, "ERR Slot 1 is already unassigned"},
		{model.AddSlots{Slots: []int{1, 2, 3}}, ""},
		{model.DelSlots{Slots: []int{1, 3, 1}}, "ERR Slot 1 specified multiple times"},
		{model.DelSlots{Slots: []int{1, 100}}, ""},
	} {
		if got := l.admin(tt.cmd); got != tt.want {
			t.Errorf("%+v: %q, want %q", tt.cmd, got, tt.want)
		}
	}
	if s := l.m.self; s.SlotCount != 2 || !s.Slots.Has(2) || !s.Slots.Has(3) || l.node("b").SlotCount != 10 {
		t.Errorf("slots %d, b %d", s.SlotCount, l.node("b").SlotCount)
	}
	if s, ok := taskOf[model.SlotsLost](l); !ok || s.Slots.Len() != 1 || !s.Slots.Has(1) {
		t.Errorf("SlotsLost %v", s.Slots)
	}
	l.keys[2] = 1
	if got, want := l.admin(model.FlushSlots{}), "ERR DB must be empty to perform CLUSTER FLUSHSLOTS."; got != want {
		t.Errorf("FLUSHSLOTS: %q", got)
	}
	l.keys[2] = 0
	if got := l.admin(model.FlushSlots{}); got != "" || l.m.self.SlotCount != 0 || l.node("b").SlotCount != 10 {
		t.Errorf("FLUSHSLOTS: %q, %d slots", got, l.m.self.SlotCount)
	}
}

// BUMPEPOCH and SET-CONFIG-EPOCH.
func TestEpochCommands(t *testing.T) {
	l := newLab(t, []labNode{{name: "a", flags: model.FlagPrimary}})
	l.m.nodes.ResetEpochs()
	if got, want := l.admin(model.SetConfigEpoch{Epoch: -1}), "ERR Invalid config epoch specified: -1"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	if got := l.admin(model.SetConfigEpoch{Epoch: 7}); got != "" || l.m.self.ConfigEpoch != 7 || l.m.nodes.CurrentEpoch() != 7 {
		t.Errorf("%q: %d", got, l.m.self.ConfigEpoch)
	}
	if got, want := l.admin(model.SetConfigEpoch{Epoch: 8}), "ERR Node config epoch is already non-zero"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	bump := func() model.AdminReply {
		r, err := l.m.Admin(l.times(), model.BumpEpoch{})
		if err != nil {
			t.Fatal(err)
		}
		l.drain()
		return r
	}
	if r := bump(); r.Bumped || r.Epoch != 7 {
		t.Errorf("already the greatest: %+v", r)
	}
	l.m.nodes.RaiseEpoch(9)
	if r := bump(); !r.Bumped || r.Epoch != 10 || l.m.nodes.CurrentEpoch() != 10 {
		t.Errorf("bump: %+v", r)
	}
	l = observerLab(t)
	if got, want := l.admin(model.SetConfigEpoch{Epoch: 3}), "ERR The user can assign a config epoch only when the node does not know any other node."; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	if r := bump(); !r.Bumped || r.Epoch != 11 || l.syncs == 0 || len(l.sentOf(model.TypePong)) != 6 {
		t.Errorf("bump: %+v, %d syncs, %d PONGs", r, l.syncs, len(l.sentOf(model.TypePong)))
	}
}

// Moving one slot between two live nodes in the order the cluster tool
// uses.
func TestSetSlot(t *testing.T) {
	w := newCluster(t, []int{1, 0, 0})
	src, dst := w.peers[0], w.peers[1]
	w.run(testTimeout)
	src.keys[7] = 2
	unknown := strings.Repeat("f", 40)
	for _, tt := range []struct {
		node int
		cmd  model.SetSlot
		want string
	}{
		{3, model.SetSlot{Slot: 7, Action: model.SlotStable}, "ERR Please use SETSLOT only with masters."},
		{0, model.SetSlot{Slot: 16384, Action: model.SlotStable}, "ERR Invalid or out of range slot"},
		{1, model.SetSlot{Slot: 7, Action: model.SlotMigrating, Node: text(w.id(0))}, "ERR I'm not the owner of hash slot 7"},
		{0, model.SetSlot{Slot: 7, Action: model.SlotImporting, Node: text(w.id(1))}, "ERR I'm already the owner of hash slot 7"},
		{0, model.SetSlot{Slot: 7, Action: model.SlotMigrating, Node: unknown}, "ERR I don't know about node " + unknown},
		{1, model.SetSlot{Slot: 7, Action: model.SlotImporting, Node: text(w.id(3))}, "ERR Target node is not a master"},
		{0, model.SetSlot{Slot: 7, Action: model.SlotNode, Node: unknown}, "ERR Unknown node " + unknown},
		{0, model.SetSlot{Slot: 7, Action: model.SlotNode, Node: text(w.id(3))}, "ERR Target node is not a master"},
		{0, model.SetSlot{Slot: 7, Action: model.SlotNode, Node: text(w.id(1))}, "ERR Can't assign hashslot 7 to a different node while I still hold keys for this hash slot."},
		{1, model.SetSlot{Slot: 7, Action: model.SlotImporting, Node: text(w.id(0))}, ""},
		{0, model.SetSlot{Slot: 7, Action: model.SlotMigrating, Node: text(w.id(1))}, ""},
	} {
		if got := w.peers[tt.node].admin(tt.cmd); got != tt.want {
			t.Errorf("node %d %+v: %q, want %q", tt.node, tt.cmd, got, tt.want)
		}
	}
	if src.view.MigratingTo(7) == nil || src.view.MigratingTo(7).ID != w.id(1) || !src.view.Open.Has(7) {
		t.Errorf("the view does not show the migrating slot")
	}
	if dst.view.ImportingFrom(7) == nil || dst.view.ImportingFrom(7).ID != w.id(0) {
		t.Errorf("the view does not show the importing slot")
	}
	w.run(2 * testTimeout) // gossip alone closes nothing
	if src.m.slots.Markers.MigratingTo(7) == nil || dst.m.slots.Markers.ImportingFrom(7) == nil {
		t.Fatalf("markers vanished")
	}
	src.keys[7] = 0
	epoch := dst.m.self.ConfigEpoch
	dst.must(model.SetSlot{Slot: 7, Action: model.SlotNode, Node: text(w.id(1))})
	if dst.m.self.ConfigEpoch <= epoch || dst.m.slots.Markers.ImportingFrom(7) != nil || !dst.m.self.Slots.Has(7) {
		t.Errorf("target did not close the import with a new epoch")
	}
	w.until(50, "the claim is known everywhere at once", func() bool {
		return w.all(func(p *peer) bool { return p.m.slots.Table.Owner(7) == p.m.node(w.id(1)) })
	})
	src.must(model.SetSlot{Slot: 7, Action: model.SlotNode, Node: text(w.id(1))})
	if src.m.slots.Markers.MigratingTo(7) != nil || !src.m.self.IsPrimary() {
		t.Errorf("source kept the marker, or was demoted")
	}
	w.until(5*testTimeout, "settled", w.settled)

	dst.must(model.SetSlot{Slot: 9, Action: model.SlotImporting, Node: text(w.id(0))})
	dst.must(model.SetSlot{Slot: 9, Action: model.SlotStable})
	if dst.m.slots.Markers.ImportingFrom(9) != nil {
		t.Errorf("STABLE left the marker")
	}
}

// Giving the last slot away makes a replica of the giver.
func TestSetSlotLast(t *testing.T) {
	l := newLab(t, []labNode{
		{name: "a", flags: model.FlagPrimary, epoch: 1, slots: slotRange(0, 0)},
		{name: "b", flags: model.FlagPrimary, epoch: 2, slots: slotRange(1, model.SlotCount-1)},
	})
	if got := l.admin(model.SetSlot{Slot: 0, Action: model.SlotNode, Node: text(nid("b"))}); got != "" {
		t.Fatal(got)
	}
	if f, ok := taskOf[model.Follow](l); !ok || !f.FullResync || l.m.self.Primary != l.node("b") {
		t.Errorf("follow %+v %v", f, ok)
	}
}

// The source gave the slot up but the final command to the target
// was lost: the target takes it.
func TestLostFinalisation(t *testing.T) {
	l := observerLab(t)
	slot := model.SlotCount/5 + 3 // b's
	if got := l.admin(model.SetSlot{Slot: slot, Action: model.SlotImporting, Node: text(nid("b"))}); got != "" {
		t.Fatal(got)
	}
	b := *l.node("b").Slots
	b.Remove(slot)
	l.recv("b", l.claimMsg("b", 2, &b))
	if l.m.slots.Table.Owner(slot) != l.m.self || l.m.slots.Markers.ImportingFrom(slot) != nil || l.m.self.ConfigEpoch != 11 {
		t.Errorf("owner %v, epoch %d", l.m.slots.Table.Owner(slot).ID, l.m.self.ConfigEpoch)
	}
}

// moveIn moves a slot of b to this node, a, by the commands that this one gets.
func (l *lab) moveIn(slot int) {
	for _, c := range []model.SetSlot{
		{Slot: slot, Action: model.SlotImporting, Node: text(nid("b"))},
		{Slot: slot, Action: model.SlotNode, Node: text(nid("a"))},
	} {
		if got := l.admin(c); got != "" {
			l.t.Fatal(got)
		}
	}
}

// A slot has been moved here, and its source, which is told next, claims it with a newer
// epoch, from a collision that was resolved meanwhile: it is kept, with its keys, once.
func TestMovedSlotIsKept(t *testing.T) {
	for _, guard := range []bool{true, false} {
		l := observerLab(t, func(s *model.Settings) { s.MoveGuard = guard })
		slot := model.SlotCount/5 + 3 // b's
		l.moveIn(slot)
		l.keys[slot] = 7
		old := *l.node("b").ShareSlots()
		old.Add(slot)
		l.clear()
		epoch := l.m.self.ConfigEpoch + 1
		l.recv("b", l.claimMsg("b", epoch, &old))
		_, dropped := taskOf[model.DropSlotKeys](l)
		if kept := l.m.slots.Table.Owner(slot) == l.m.self; kept != guard || dropped == guard || guard && l.m.self.ConfigEpoch <= epoch {
			t.Errorf("guard %v: kept %v, keys dropped %v, epoch %d", guard, kept, dropped, l.m.self.ConfigEpoch)
		}
		// Whoever claims it after that means it.
		l.recv("b", l.claimMsg("b", l.m.self.ConfigEpoch+1, &old))
		if l.m.slots.Table.Owner(slot) != l.node("b") {
			t.Errorf("guard %v: a second claim is not heeded", guard)
		}
	}
}

// The same when the source has been heard without the slot: then it is a new claim.
func TestMovedSlotIsTakenBack(t *testing.T) {
	l := observerLab(t)
	slot := model.SlotCount/5 + 3 // b's
	l.moveIn(slot)
	without := *l.node("b").ShareSlots()
	with := without
	with.Add(slot)
	l.recv("b", l.claimMsg("b", l.m.self.ConfigEpoch+1, &without))
	l.recv("b", l.claimMsg("b", l.m.self.ConfigEpoch+2, &with))
	if l.m.slots.Table.Owner(slot) != l.node("b") {
		t.Errorf("it is still %v's", l.m.slots.Table.Owner(slot).ID)
	}
}

// The same when the slot is handed back whole before the source was heard again: its claim is
// what was agreed on, and were it refused, writes that it has acknowledged since would be lost.
func TestMovedSlotIsHandedBack(t *testing.T) {
	l := observerLab(t)
	slot := model.SlotCount/5 + 3 // b's
	l.moveIn(slot)
	s := new(model.SlotSet)
	s.Add(slot)
	if got := l.admin(model.Whole{Slots: s}); got != "" {
		t.Fatal(got)
	}
	l.claim("b", slot)
	if l.m.slots.Table.Owner(slot) != l.node("b") {
		t.Errorf("it is still %v's", l.m.slots.Table.Owner(slot).ID)
	}
}

// A target that claims slots after a restart may lack their keys. One that is only slow has them.
func TestLateClaimKeepsACopy(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		w := newCluster(t, []int{0, 0, 0})
		source, slots := w.peers[0], slotRange(0, 0)
		source.keys = map[int]int{0: 1}
		source.must(model.Whole{Slots: slots})
		w.peers[1].must(model.SaveConfig{})
		if w.run(100); restarts {
			w.crash(1)
			w.restart(1)
		}
		w.run(3000)
		w.peers[1].must(model.TakeSlots{Slots: slots, From: w.id(0)})
		w.until(testTimeout, "the source deletes its keys", func() bool { return len(source.keys) == 0 })
		if source.droppedLate != restarts {
			t.Errorf("target restarted: %v, copy kept: %v", restarts, source.droppedLate)
		}
	}
}

// A marker that names a node which never had the slot ends with that node's next
// word, and the slot stays with its owner.
func TestWrongImportMarker(t *testing.T) {
	l := observerLab(t)
	slot := 2*model.SlotCount/5 + 50 // c's
	if got := l.admin(model.SetSlot{Slot: slot, Action: model.SlotImporting, Node: text(nid("b"))}); got != "" {
		t.Fatal(got)
	}
	epoch := l.m.self.ConfigEpoch
	b := *l.node("b").Slots
	b.Remove(model.SlotCount/5 + 3) // or the header would tell nothing new
	l.recv("b", l.claimMsg("b", 2, &b))
	if l.m.slots.Table.Owner(slot) != l.node("c") || l.m.slots.Markers.ImportingFrom(slot) != nil || l.m.self.ConfigEpoch != epoch {
		t.Errorf("owner %v, marker %v, epoch %d, was %d", l.m.slots.Table.Owner(slot).ID, l.m.slots.Markers.ImportingFrom(slot), l.m.self.ConfigEpoch, epoch)
	}
}

// Markers follow a failover inside the other shard.
func TestMarkersFollowFailover(t *testing.T) {
	l := observerLab(t)
	slot := 2*model.SlotCount/5 + 50 // c's; r is c's replica
	mine := 3
	for _, c := range []model.SetSlot{
		{Slot: slot, Action: model.SlotImporting, Node: text(nid("c"))},
		{Slot: mine, Action: model.SlotMigrating, Node: text(nid("c"))},
	} {
		if got := l.admin(c); got != "" {
			t.Fatal(got)
		}
	}
	l.recv("r", l.claimMsg("r", 20, l.node("c").ShareSlots()))
	if l.m.slots.Markers.ImportingFrom(slot) != l.node("r") {
		t.Errorf("importing marker did not follow")
	}
	if l.m.slots.Markers.MigratingTo(mine) != l.node("r") {
		t.Errorf("migrating marker did not follow")
	}
}

// RESET, soft and hard.
func TestReset(t *testing.T) {
	for _, hard := range []bool{false, true} {
		w := newCluster(t, []int{1, 0, 0})
		p := w.peers[3]
		p.keys[3] = 9
		id, shard, epoch := w.id(3), p.m.self.Shard, p.m.nodes.CurrentEpoch()
		p.must(model.Reset{Hard: hard})
		s := p.m.self
		if len(p.m.nodes.All) != 1 || !s.IsPrimary() || s.Primary != nil || s.SlotCount != 0 || p.Keys() != 0 {
			t.Errorf("hard %v: %d nodes, %04x, %d slots, %d keys", hard, len(p.m.nodes.All), s.Flags, s.SlotCount, p.Keys())
		}
		if (s.ID != id) != hard || s.Shard == shard || (p.m.nodes.CurrentEpoch() != epoch) != hard {
			t.Errorf("hard %v: id, shard or epoch", hard)
		}
		w.peers[0].keys[1] = 1
		if got, want := w.peers[0].admin(model.Reset{}), "ERR CLUSTER RESET can't be called with master nodes containing keys"; got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// A replica serves before its first tick. If it is reset that early, it must stop serving.
func TestResetBeforeTheFirstTick(t *testing.T) {
	w := newCluster(t, []int{1, 0, 0})
	w.crash(3)
	w.restart(3)
	p := w.peers[3]
	if p.m.env.Ticks != 0 || p.m.env.State != model.StateOK {
		t.Fatalf("after the start: %d ticks, state %d", p.m.env.Ticks, p.m.env.State)
	}
	p.must(model.Reset{Hard: true})
	w.run(testTimeout)
	if p.m.env.State != model.StateFail {
		t.Error("the state is ok although no slot has an owner")
	}
}

// Keys found at start.
func TestAdoptKeys(t *testing.T) {
	l := newLab(t, []labNode{
		{name: "a", flags: model.FlagPrimary, epoch: 1, slots: slotRange(0, 10)},
		{name: "b", flags: model.FlagPrimary, epoch: 2, slots: slotRange(11, 20)},
	})
	l.keys[1], l.keys[12], l.keys[30] = 1, 1, 1
	drop := l.m.AdoptKeys(l.times())
	l.drain()
	if drop.Len() != 1 || !drop.Has(12) {
		t.Errorf("drop %v, want slot 12", drop)
	}
	if l.m.slots.Table.Owner(30) != l.m.self || l.syncs == 0 {
		t.Errorf("slot 30 not taken, or not synced")
	}
}

// Extensions reach members, forgotten ids are spread with the time
// they have left, and a replica takes its primary's shard id.
func TestExtensions(t *testing.T) {
	l := observerLab(t, func(s *model.Settings) { s.Hostname = "a.example"; s.ClientIPv4 = "192.0.2.9" })
	l.admin(model.Forget{Node: text(nid("e"))})
	l.now += 20000
	l.clear()
	l.recv("b", l.msg("b", model.TypePing))
	e := l.sentOf(model.TypePong)[0].Msg.Ext
	if e.Hostname != "a.example" || e.ShardID != l.m.self.Shard || e.ClientIPv4 != "192.0.2.9" || len(e.Forgotten) != 1 || e.Forgotten[0] != (model.Forgotten{Node: nid("e"), TTLSec: 40}) {
		t.Errorf("extensions %+v", e)
	}
	// Not a Valkey node: no client address.
	m := l.msg("d", model.TypePing)
	m.Flags &^= model.FlagLightPubSub
	l.clear()
	l.recv("d", m)
	if e := l.sentOf(model.TypePong)[0].Msg.Ext; e.ClientIPv4 != "" || e.ShardID.IsZero() {
		t.Errorf("extensions to a Redis node %+v", e)
	}
	// A replica with a shard id that is not its primary's is not believed.
	m = l.msg("r", model.TypePing)
	m.Ext.ShardID = nid("9")
	l.recv("r", m)
	if l.node("r").Shard != l.node("c").Shard {
		t.Errorf("replica has shard id %v", l.node("r").Shard)
	}
	// D.9: the sender is forgotten by its own message.
	m = l.msg("f", model.TypePing)
	m.Ext.Forgotten = []model.Forgotten{{Node: nid("f"), TTLSec: 5}}
	l.recv("f", m)
	if l.node("f") != nil {
		t.Errorf("forgotten sender still known")
	}
	// Self and the own primary are not forgotten on a peer's word.
	m = l.msg("b", model.TypePing)
	m.Ext.Forgotten = []model.Forgotten{{Node: nid("a"), TTLSec: 5}}
	l.recv("b", m)
	if l.node("a") == nil {
		t.Errorf("self forgotten")
	}
}

// A member that no longer knows self is not met again, and the log names the command that does that.
func TestNoMeetAfterJoin(t *testing.T) {
	w := newCluster(t, []int{0, 0})
	w.until(10*testTimeout, "an id", func() bool { return w.commonClusterID() != 0 })
	// Node 1 loses its memory of node 0, but keeps its own id and the cluster's.
	w.crash(1)
	c := *w.peers[1].saved
	c.Nodes = c.Nodes[:0:0]
	for _, n := range w.peers[1].saved.Nodes {
		if n.Flags.Has(model.FlagMyself) {
			c.Nodes = append(c.Nodes, n)
		}
	}
	w.peers[1].saved = &c
	w.run(2 * testTimeout)
	w.restart(1)
	w.run(5 * testTimeout)
	if len(w.peers[1].m.nodes.All) > 1 {
		t.Fatal("met again")
	}
	if n := strings.Count(w.dump(), "only CLUSTER MEET joins them again"); n != 1 {
		t.Errorf("the log names CLUSTER MEET %d times, want once", n)
	}
	w.peers[0].must(model.Meet{IP: w.peers[1].ip, Port: 7000})
	w.until(10*testTimeout, "met by an operator", func() bool { return w.sees(1, 0) != nil && w.sees(1, 0).Out != nil })
	w.run(testTimeout)
	if w.sees(0, 1).Is(model.FlagMeet) {
		t.Errorf("MEET goes on")
	}
}

// A forgotten node that keeps running does not join again by itself, also after the blacklist has expired.
func TestForgottenNodeStaysOut(t *testing.T) {
	w := newCluster(t, []int{1, 0, 0}, func(_ int, s *model.Settings) { s.BlacklistTTL = 4 * testTimeout })
	w.until(10*testTimeout, "an id", func() bool { return w.commonClusterID() != 0 })
	for _, p := range w.peers[:3] {
		p.must(model.Forget{Node: text(w.id(3))})
	}
	for range 100 {
		if w.run(testTimeout / 10); w.sees(0, 3) != nil || w.sees(1, 3) != nil || w.sees(2, 3) != nil {
			t.Fatal("the node has joined again")
		}
	}
	w.peers[3].must(model.Meet{IP: w.peers[0].ip, Port: 7000})
	w.until(10*testTimeout, "met by an operator", func() bool { return w.sees(0, 3) != nil && w.sees(1, 3) != nil })
}

// A node that was reset stays alone, also when its former peers restart.
func TestResetNodeStaysAlone(t *testing.T) {
	for _, clusterID := range []bool{true, false} {
		w := newCluster(t, []int{1, 0, 0}, func(_ int, s *model.Settings) { s.ClusterIDGuard = clusterID })
		w.run(2 * testTimeout)
		w.peers[3].must(model.Reset{})
		w.run(4 * testTimeout)
		w.crash(1)
		w.restart(1)
		w.run(4 * testTimeout)
		if n := len(w.peers[3].m.nodes.All); n != 1 {
			t.Errorf("cluster id %v: the node knows %d nodes", clusterID, n)
		}
	}
}

// A node whose side of the handshake came to nothing is met again.
func TestMeetAgainAfterOneSidedHandshake(t *testing.T) {
	l := newLab(t, []labNode{{name: "a", flags: model.FlagPrimary, epoch: 1, slots: slotRange(0, model.SlotCount-1)}})
	l.m.members.Identity.Load(7)
	l.admin(model.Meet{IP: "10.0.0.9", Port: 7000})
	l.run(model.TickPeriod)
	link := l.dials[0].Link
	l.step(model.LinkUp{Link: link})
	l.out[nid("b")] = link
	l.pong("b")
	l.clear()
	for range 2 * testTimeout / model.TickPeriod {
		l.pong("b")
		l.run(model.TickPeriod)
	}
	if len(l.sentOf(model.TypeMeet)) == 0 {
		t.Error("no second MEET")
	}
}

// The source of a move has become a replica of the target, and is elected in its place. The target
// does not take that for a claim from before the move.
func TestSourceSucceedsItsTarget(t *testing.T) {
	w := newCluster(t, []int{1, 0, 0})
	old := w.peers[0].m
	old.slots.Table.Rebind(slotRange(0, 0), w.sees(0, 3)) // as if node 3 had been the source of a move
	w.peers[0].must(model.TakeSlots{Slots: slotRange(0, 0), From: w.id(3)})
	w.run(200)
	w.peers[3].must(model.Failover{Mode: model.FailoverForce})
	w.until(5000, "the old primary follows", func() bool { return old.self.Primary == w.sees(0, 3) })
}

// A node that was down while it was forgotten is not told so. It must not meet the old members or a new one.
func TestNodeForgottenWhileDownStaysOut(t *testing.T) {
	w := newCluster(t, []int{0, 0, 0, 0}, func(_ int, s *model.Settings) { s.BlacklistTTL = testTimeout })
	w.until(10*testTimeout, "an id", func() bool { return w.commonClusterID() != 0 })
	w.peers[3].m.deleteNode(w.sees(3, 2)) // as if node 2 had joined later
	w.peers[3].saved = w.peers[3].m.Conf()
	w.crash(3)
	for _, p := range w.peers[:3] {
		p.must(model.Forget{Node: text(w.id(3))})
	}
	w.run(3 * testTimeout)
	w.restart(3)
	for range 60 {
		w.run(testTimeout / 10)
		if w.sees(0, 3) != nil || w.sees(1, 3) != nil || w.sees(2, 3) != nil {
			t.Fatal("the node has joined again")
		}
	}
	w.peers[3].must(model.Meet{IP: w.peers[0].ip, Port: 7000})
	w.until(10*testTimeout, "met by an operator", func() bool { return w.sees(0, 3) != nil && w.sees(1, 3) != nil })
}
