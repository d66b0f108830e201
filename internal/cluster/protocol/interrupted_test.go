package protocol

import (
	"math/rand/v2"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/durable/provenance"
)

// SetSlot does SETSLOT on the lab's machine, which has to take it.
func (l *lab) setSlot(slot int, action model.SlotAction, node string) {
	l.t.Helper()
	c := model.SetSlot{Slot: slot, Action: action}
	if node != "" {
		c.Node = nid(node).String()
	}
	if e := l.admin(c); e != "" {
		l.t.Fatalf("SETSLOT %d %v %s: %s", slot, action, node, e)
	}
}

// claim lets a node claim its slots and more, with an epoch above all.
func (l *lab) claim(from string, more ...int) {
	l.t.Helper()
	b := new(model.SlotSet)
	if s := l.node(from).Slots; s != nil {
		*b = *s
	}
	for _, slot := range more {
		b.Add(slot)
	}
	l.recv(from, l.claimMsg(from, l.m.nodes.TopEpoch()+1, b))
}

// moves is what a view says of a slot.
type moves struct {
	divided  string // with which node, by name
	draining bool
}

func (l *lab) moves(slot int) (m moves) {
	v := l.m.View()
	if n := v.DividedWith(slot); n != nil {
		m.divided = n.ID.String()[:1]
	}
	m.draining = v.Draining(slot)
	return m
}

// The commands by which redis-cli's fix repairs an interrupted move, as far as a
// view shows them: the owner knows who may have keys of a slot, the other drains.
// Self, which is a, owns slot 5 and not slot 4000, which is b's.
func TestDividedByCommands(t *testing.T) {
	const own, other = 5, 4000
	for _, tt := range []struct {
		name string
		do   func(l *lab)
		slot int
		want moves
	}{
		{"SETSLOT STABLE of a slot that was migrating leaves it divided", func(l *lab) {
			l.setSlot(own, model.SlotMigrating, "b")
			l.setSlot(own, model.SlotStable, "")
		}, own, moves{divided: "b"}},
		{"a second STABLE ends nothing while the other node runs", func(l *lab) {
			l.setSlot(own, model.SlotMigrating, "c")
			l.setSlot(own, model.SlotStable, "")
			l.setSlot(own, model.SlotStable, "")
		}, own, moves{divided: "c"}},
		{"SETSLOT STABLE of a slot that was not moving does nothing", func(l *lab) {
			l.setSlot(own, model.SlotStable, "")
		}, own, moves{}},
		{"SETSLOT STABLE of a slot that was importing drains it", func(l *lab) {
			l.setSlot(other, model.SlotImporting, "b")
			l.setSlot(other, model.SlotStable, "")
		}, other, moves{draining: true}},
		{"a move that was called off can be resumed", func(l *lab) {
			l.setSlot(other, model.SlotImporting, "b")
			l.keys[other] = 2
			l.setSlot(other, model.SlotStable, "")
			l.setSlot(other, model.SlotImporting, "b")
		}, other, moves{}},
		{"the drain goes on while fix takes the keys of that move back", func(l *lab) {
			l.setSlot(other, model.SlotImporting, "b")
			l.keys[other] = 2
			l.setSlot(other, model.SlotStable, "")
			l.admin(model.DelSlots{Slots: []int{other}})
			l.setSlot(other, model.SlotNode, "b")
			l.setSlot(other, model.SlotImporting, "b")
		}, other, moves{draining: true}},
		{"SETSLOT IMPORTING without a key is an ordinary import", func(l *lab) {
			l.setSlot(other, model.SlotImporting, "b")
		}, other, moves{}},
		{"SETSLOT IMPORTING with keys there already is a drain", func(l *lab) {
			l.keys[other] = 1
			l.setSlot(other, model.SlotImporting, "b")
		}, other, moves{draining: true}},
		{"DELSLOTS and ADDSLOTS of another's slot divide it with that node", func(l *lab) {
			l.admin(model.DelSlots{Slots: []int{other}})
			l.admin(model.AddSlots{Slots: []int{other}})
		}, other, moves{divided: "b"}},
		{"a dead primary without replicas has no keys to be asked for", func(l *lab) {
			l.fail("b")
			l.admin(model.DelSlots{Slots: []int{other}})
			l.admin(model.AddSlots{Slots: []int{other}})
		}, other, moves{}},
		{"DELSLOTS of one's own slot drains it", func(l *lab) {
			l.admin(model.DelSlots{Slots: []int{own}})
		}, own, moves{draining: true}},
		{"the source drains also if it has no keys and the new owner's claim overtakes the commands", func(l *lab) {
			l.setSlot(own, model.SlotMigrating, "b")
			l.claim("b", own)
			l.admin(model.DelSlots{Slots: []int{own}})
			l.setSlot(own, model.SlotNode, "b")
			l.setSlot(own, model.SlotImporting, "b")
		}, own, moves{draining: true}},
		{"a slot that has moved normally comes back by an ordinary import", func(l *lab) {
			l.setSlot(own, model.SlotMigrating, "b")
			l.claim("b", own)
			l.setSlot(own, model.SlotNode, "b")
			l.setSlot(own, model.SlotImporting, "b")
		}, own, moves{}},
		{"ADDSLOTS ends the drain", func(l *lab) {
			l.admin(model.DelSlots{Slots: []int{own}})
			l.admin(model.AddSlots{Slots: []int{own}})
		}, own, moves{}},
		{"DELSLOTS and ADDSLOTS of a divided slot keep with whom", func(l *lab) {
			l.setSlot(own, model.SlotMigrating, "b")
			l.setSlot(own, model.SlotStable, "")
			l.admin(model.DelSlots{Slots: []int{own}})
			l.admin(model.AddSlots{Slots: []int{own}})
		}, own, moves{divided: "b"}},
		{"the other node has no keys any more", func(l *lab) {
			l.setSlot(own, model.SlotMigrating, "b")
			l.setSlot(own, model.SlotStable, "")
			l.admin(model.Undivide{Slot: own, Node: nid("b")})
		}, own, moves{}},
		{"a third node has no keys, which says nothing", func(l *lab) {
			l.setSlot(own, model.SlotMigrating, "b")
			l.setSlot(own, model.SlotStable, "")
			l.admin(model.Undivide{Slot: own, Node: nid("d")})
		}, own, moves{divided: "b"}},
		{"the other node is forgotten", func(l *lab) {
			l.setSlot(own, model.SlotMigrating, "b")
			l.setSlot(own, model.SlotStable, "")
			l.m.links.Close(l.node("b").Out) // it is refused while the node runs
			l.admin(model.Forget{Node: nid("b").String()})
		}, own, moves{}},
		{"the slot is given away", func(l *lab) {
			l.setSlot(own, model.SlotMigrating, "b")
			l.setSlot(own, model.SlotStable, "")
			l.setSlot(own, model.SlotNode, "b")
		}, own, moves{}},
		{"a reset forgets all", func(l *lab) {
			l.setSlot(other, model.SlotImporting, "b")
			l.setSlot(other, model.SlotStable, "")
			l.admin(model.Reset{})
		}, other, moves{}},
	} {
		for _, guard := range []bool{true, false} {
			l := observerLab(t, func(s *model.Settings) { s.MoveGuard = guard })
			tt.do(l)
			want := tt.want
			if !guard {
				want = moves{}
			}
			if got := l.moves(tt.slot); got != want {
				t.Errorf("%s (guard %v): slot %d is %+v, want %+v", tt.name, guard, tt.slot, got, want)
			}
		}
	}
}

// The failover of the node with which a slot is divided does not lose the track:
// it is divided with the successor.
func TestDividedAfterFailoverOfTheOther(t *testing.T) {
	l := observerLab(t)
	l.setSlot(5, model.SlotMigrating, "c")
	l.setSlot(5, model.SlotStable, "")
	all := *l.node("c").Slots
	l.recv("r", l.claimMsg("r", 20, &all))
	m := l.msg("c", model.TypePing) // the old primary is the successor's replica
	m.Flags, m.ReplicaOf, m.ConfigEpoch, m.Slots = model.FlagReplica|model.FlagMyself, nid("r"), 20, l.node("r").Slots
	l.recv("c", m)
	if got := l.moves(5); got.divided != "r" {
		t.Errorf("divided with %q, want the successor r", got.divided)
	}
	if refusal := l.admin(model.Forget{Node: nid("c").String()}); refusal != "" {
		t.Fatal(refusal)
	}
	if got := l.moves(5); got.divided != "r" {
		t.Errorf("after the old primary was forgotten, divided with %q, want r", got.divided)
	}
	l.admin(model.Undivide{Slot: 5, Node: nid("r")})
	if got := l.moves(5); got != (moves{}) {
		t.Errorf("%+v after the successor has no keys", got)
	}
}

func TestDividedWithTheSuccessorOfAPrimaryThatNeverReturns(t *testing.T) {
	for name, next := range map[string]func(l *lab){
		"at the next tick":   func(l *lab) { l.run(model.TickPeriod) },
		"at a second STABLE": func(l *lab) { l.setSlot(5, model.SlotStable, "") },
	} {
		l := observerLab(t)
		l.setSlot(5, model.SlotMigrating, "c")
		l.setSlot(5, model.SlotStable, "")
		all := *l.node("c").Slots
		l.node("c").Flags |= model.FlagFail
		l.recv("r", l.claimMsg("r", 20, &all))
		next(l)
		if got := l.moves(5); got.divided != "r" {
			t.Errorf("%s: divided with %q, want the successor r", name, got.divided)
		}
	}
}

// A slot claimed from self in the middle of a move keeps its keys, and self stays
// a primary for their sake even without slots. All other keys of lost slots go.
func TestClaimDuringMove(t *testing.T) {
	for _, tt := range []struct {
		name  string
		tune  func(*model.Settings)
		begin func(l *lab)
		from  string
		keep  bool
	}{
		{"not moving", nil, func(l *lab) {}, "b", false},
		{"migrating", nil, func(l *lab) { l.setSlot(5, model.SlotMigrating, "b") }, "b", true},
		{"migrating to another than the claimer", nil, func(l *lab) { l.setSlot(5, model.SlotMigrating, "d") }, "b", true},
		{"divided", nil, func(l *lab) { l.setSlot(5, model.SlotMigrating, "d"); l.setSlot(5, model.SlotStable, "") }, "b", true},
		{"no longer divided", nil, func(l *lab) {
			l.setSlot(5, model.SlotMigrating, "d")
			l.setSlot(5, model.SlotStable, "")
			l.admin(model.Undivide{Slot: 5, Node: nid("d")})
		}, "b", false},
		{"migrating, claimed by the own shard", nil, func(l *lab) {
			l.setSlot(5, model.SlotMigrating, "d")
			l.node("b").Shard = l.m.self.Shard
		}, "b", false},
		{"migrating without the guard", func(s *model.Settings) { s.MoveGuard = false }, func(l *lab) { l.setSlot(5, model.SlotMigrating, "b") }, "b", false},
		{"migrating, and no key is left", nil, func(l *lab) { l.setSlot(5, model.SlotMigrating, "b"); delete(l.keys, 5) }, "b", false},
	} {
		var tune []func(*model.Settings)
		if tt.tune != nil {
			tune = append(tune, tt.tune)
		}
		l := observerLab(t, tune...)
		l.keys[5] = 3
		tt.begin(l)
		had := l.keys[5] > 0
		l.clear()
		l.claim(tt.from, 5)
		if l.m.slots.Table.Owner(5) != l.node(tt.from) {
			t.Fatalf("%s: not taken", tt.name)
		}
		d, dropped := taskOf[model.DropSlotKeys](l)
		if dropped = dropped && d.Slots.Has(5); dropped != (had && !tt.keep) {
			t.Errorf("%s: keys dropped: %v", tt.name, dropped)
		}
		if got := l.moves(5); got != (moves{draining: tt.keep}) {
			t.Errorf("%s: %+v, want draining %v", tt.name, got, tt.keep)
		}
		if !tt.keep {
			continue
		}
		// Draining lasts as long as there are keys, then a while for clients.
		l.run(2 * wantDrainTime)
		if !l.moves(5).draining {
			t.Errorf("%s: the drain ended with keys left", tt.name)
		}
		delete(l.keys, 5)
		l.run(wantDrainTime)
		if l.moves(5).draining {
			t.Errorf("%s: the drain did not end", tt.name)
		}
	}

	l := observerLab(t)
	l.keys[5] = 3
	l.setSlot(5, model.SlotMigrating, "b")
	var rest []int
	for s := range l.m.self.Slots.All() {
		rest = append(rest, s)
	}
	l.claim("b", rest...)
	if l.m.self.SlotCount != 0 || !l.m.self.IsPrimary() {
		t.Errorf("%d slots, primary %v: a node that holds keys which are nowhere else must not flush them", l.m.self.SlotCount, l.m.self.IsPrimary())
	}
}

// The successor of a primary that does not tell which slots move (Redis) takes a claim of
// another shard for one in the middle of a move; that of one that does (Valkey,
// ours) knows. What was said about a slot since, and a hand-over of whole slots,
// ends the doubt.
func TestBlindSuccessor(t *testing.T) {
	const slot = model.SlotCount/2 + 7 // of c
	for _, tt := range []struct {
		name  string
		tells bool
		tune  func(*model.Settings)
		do    func(l *lab)
		keep  bool
	}{
		{"successor of Redis", false, nil, func(l *lab) {}, true},
		{"successor of Valkey", true, nil, func(l *lab) {}, false},
		{"successor of Redis without the guard", false, func(s *model.Settings) { s.MoveGuard = false }, func(l *lab) {}, false},
		{"closed by the operator", false, nil, func(l *lab) { l.setSlot(slot, model.SlotStable, "") }, false},
		{"another slot was closed", false, nil, func(l *lab) { l.setSlot(slot+1, model.SlotStable, "") }, true},
		{"handed over whole", false, nil, func(l *lab) {
			s := new(model.SlotSet)
			s.Add(slot)
			l.admin(model.Whole{Slots: s})
		}, false},
		{"it came back after it had gone", false, nil, func(l *lab) {
			l.admin(model.DelSlots{Slots: []int{slot}})
			l.admin(model.AddSlots{Slots: []int{slot}})
		}, false},
	} {
		q := model.SlotCount / 4
		var tune []func(*model.Settings)
		if tt.tune != nil {
			tune = append(tune, tt.tune)
		}
		l := newLab(t, []labNode{
			{name: "r", flags: model.FlagReplica, primary: "c"},
			{name: "a", flags: model.FlagPrimary, epoch: 1, slots: slotRange(0, q-1)},
			{name: "b", flags: model.FlagPrimary, epoch: 2, slots: slotRange(q, 2*q-1)},
			{name: "c", flags: model.FlagPrimary, epoch: 3, slots: slotRange(2*q, 3*q-1)},
			{name: "d", flags: model.FlagPrimary, epoch: 4, slots: slotRange(3*q, model.SlotCount-1)},
		}, tune...)
		if m := l.msg("c", model.TypePing); !tt.tells {
			m.Flags &^= model.FlagLightPubSub | model.FlagLightModule
			l.recv("c", m)
		}
		if e := l.admin(model.Failover{Mode: model.FailoverTakeover}); e != "" || !l.m.self.IsPrimary() {
			t.Fatalf("%s: not promoted: %s", tt.name, e)
		}
		l.keys[slot] = 3
		tt.do(l)
		l.clear()
		l.claim("b", slot)
		d, dropped := taskOf[model.DropSlotKeys](l)
		if dropped = dropped && d.Slots.Has(slot); dropped == tt.keep {
			t.Errorf("%s: keys dropped: %v", tt.name, dropped)
		}
		if got := l.moves(slot).draining; got != tt.keep {
			t.Errorf("%s: draining %v", tt.name, got)
		}
	}
}

// A slot that another node had is not claimed as long as that node may delete its
// keys on the claim: in headers, in UPDATEs and when it claims the slot itself.
func TestClaimWaitsForKeysElsewhere(t *testing.T) {
	for _, kind := range []string{"foreign", "own", "own without an id", "failed"} {
		l := observerLab(t)
		b := l.node("b")
		slot := b.Slots.Next(0)
		switch kind { // these drain
		case "own":
			b.Features = model.FeatureVoters
		case "own without an id":
			b.Features = model.FeatureVoters
		}
		l.admin(model.DelSlots{Slots: []int{slot}})
		l.admin(model.AddSlots{Slots: []int{slot}})
		l.admin(model.BumpEpoch{})
		if kind == "failed" {
			b.Flags |= model.FlagFail
		}
		claims := func() bool {
			l.clear()
			l.run(model.TickPeriod)
			l.m.members.Gossip.SendPing(l.node("d"))
			l.drain()
			return l.sentOf(model.TypePing)[0].Msg.Slots.Has(slot)
		}
		wait := kind == "foreign"
		if got := claims(); got == wait {
			t.Errorf("%s: claimed %v at once", kind, got)
		}
		l.clear()
		l.recv("b", l.claimMsg("b", 1, slotRange(slot, slot)))
		if up := l.sentOf(model.TypeUpdate); len(up) > 0 == wait {
			t.Errorf("%s: %d UPDATEs to the one with the keys", kind, len(up))
		}
		l.admin(model.Undivide{Slot: slot, Node: nid("b")})
		if !claims() {
			t.Errorf("%s: not claimed when the other has no keys any more", kind)
		}
	}
	l := observerLab(t)
	slot := l.node("b").Slots.Next(0)
	l.admin(model.DelSlots{Slots: []int{slot}})
	l.admin(model.AddSlots{Slots: []int{slot}})
	l.now += wantWithholdTime + 1
	l.step(model.Tick{})
	l.m.members.Gossip.SendPing(l.node("d"))
	l.drain()
	if p := l.sentOf(model.TypePing); !p[len(p)-1].Msg.Slots.Has(slot) {
		t.Error("never claimed")
	}
}

// The owner's next message does not come between the DELSLOTS and the ADDSLOTS of a tool,
// but takes the slot back if no ADDSLOTS comes.
func TestAddAfterDelete(t *testing.T) {
	l := observerLab(t)
	slot := model.SlotCount/5 + 3 // b's
	slots := *l.node("b").ShareSlots()
	for _, add := range []bool{false, true} {
		if got := l.admin(model.DelSlots{Slots: []int{slot}}); got != "" {
			t.Fatal(got)
		}
		l.recv("b", l.claimMsg("b", 2, &slots))
		if l.m.slots.Table.Owner(slot) != nil {
			t.Fatal("taken at once")
		}
		if add {
			if got := l.admin(model.AddSlots{Slots: []int{slot}}); got != "" {
				t.Error(got)
			}
			break
		}
		l.run(wantAddTime)
		l.recv("b", l.claimMsg("b", 2, &slots))
		if l.m.slots.Table.Owner(slot) != l.node("b") {
			t.Error("b does not have it back")
		}
	}
}

// A slot that was offered to another in vain is kept against its late claim, once, also if
// that node has told of its old slots meanwhile; not if it was offered again.
func TestLateClaimOfOffer(t *testing.T) {
	const slot = 5
	for _, tt := range []struct {
		name string
		do   func(l *lab, s *model.SlotSet)
		keep bool
	}{
		{"offered and revoked", func(l *lab, s *model.SlotSet) { l.claim("b") }, true},
		{"offered again", func(l *lab, s *model.SlotSet) { l.admin(model.Whole{Slots: s}) }, false},
	} {
		l := newLab(t, []labNode{
			{name: "a", flags: model.FlagPrimary, epoch: 1, slots: slotRange(0, model.SlotCount/2-1)},
			{name: "b", flags: model.FlagPrimary, epoch: 2, slots: slotRange(model.SlotCount/2, model.SlotCount-1)},
		})
		s := new(model.SlotSet)
		s.Add(slot)
		l.admin(model.Revoke{Slots: s, From: nid("b")})
		tt.do(l, s)
		l.claim("b", slot)
		if keeps := l.m.self.Slots.Has(slot); keeps != tt.keep {
			t.Errorf("%s: kept %v", tt.name, keeps)
		}
		if !tt.keep {
			continue
		}
		if b := l.node("b"); l.m.self.ConfigEpoch <= b.ConfigEpoch {
			t.Errorf("%s: epoch %d, the other has %d", tt.name, l.m.self.ConfigEpoch, b.ConfigEpoch)
		}
		if l.claim("b", slot); l.m.self.Slots.Has(slot) {
			t.Errorf("%s: kept against a second claim", tt.name)
		}
	}
}

// After a crash, a saved drain would keep the outdated keys of an older snapshot, and fix would bring them back.
func TestOnlyADrainWithKeysIsSaved(t *testing.T) {
	const slot = 4000
	l := observerLab(t)
	l.setSlot(slot, model.SlotImporting, "b")
	l.keys[slot] = 2
	l.setSlot(slot, model.SlotStable, "")
	if saved := l.m.Conf().Divisions.Draining; len(saved) != 1 {
		t.Fatalf("with keys, the saved drains are %v", saved)
	}

	delete(l.keys, slot)
	l.run(model.TickPeriod)
	if saved := l.m.Conf().Divisions.Draining; len(saved) != 0 || !l.moves(slot).draining {
		t.Errorf("without keys, the saved drains are %v, and the view has %+v", saved, l.moves(slot))
	}
}

// After a crash, fix would merge the outdated copies of the unfinished import into the owner's keys.
func TestDrainDoesNotKeepTheKeysOfAnAtomicImport(t *testing.T) {
	const slot = 4000
	l := observerLab(t)
	l.setSlot(slot, model.SlotImporting, "b")
	l.setSlot(slot, model.SlotStable, "")

	l.hidden.Add(slot)
	l.keys[slot] = 2
	l.run(model.TickPeriod)
	if saved := l.m.Conf().Divisions.Draining; len(saved) != 0 {
		t.Errorf("the saved drains are %v", saved)
	}
}

func TestStableEndsADivisionWithADeadShard(t *testing.T) {
	const slot = 5
	l := observerLab(t)
	l.setSlot(slot, model.SlotMigrating, "d")
	l.setSlot(slot, model.SlotStable, "")
	l.fail("d")
	if !l.node("d").Lost() || l.moves(slot).divided != "d" {
		t.Fatalf("after the failure: lost %v, %+v", l.node("d").Lost(), l.moves(slot))
	}

	l.setSlot(slot, model.SlotStable, "")
	if got := l.moves(slot); got != (moves{}) {
		t.Errorf("after STABLE: %+v", got)
	}
}

// fix also confirms an owner by DELSLOTS and ADDSLOTS.
func TestFormerOwnerHasTheValidCopiesAfterAddSlots(t *testing.T) {
	const own, taken = 5, model.SlotCount - 1
	l := observerLab(t)
	l.keys[own], l.keys[taken] = 1, 1
	l.setSlot(own, model.SlotMigrating, "d")
	l.setSlot(own, model.SlotStable, "")
	for _, slot := range []int{own, taken} {
		l.admin(model.DelSlots{Slots: []int{slot}})
		l.admin(model.AddSlots{Slots: []int{slot}})
	}
	if v := l.m.View(); v.Outdated(own) || !v.Outdated(taken) || l.moves(taken).divided != "f" {
		t.Fatalf("outdated: %v and %v; %+v", v.Outdated(own), v.Outdated(taken), l.moves(taken))
	}
}

func TestDividedSlotDoesNotMoveToAThirdNode(t *testing.T) {
	const slot = 5
	l := observerLab(t)
	l.setSlot(slot, model.SlotMigrating, "d")
	l.setSlot(slot, model.SlotStable, "")
	for _, action := range []model.SlotAction{model.SlotMigrating, model.SlotNode} {
		if got := l.admin(model.SetSlot{Slot: slot, Action: action, Node: nid("e").String()}); got != model.ErrThirdNode.Error() {
			t.Errorf("action %v: %q", action, got)
		}
	}
	if got := l.admin(model.SetSlot{Slot: slot, Action: model.SlotMigrating, Node: nid("d").String()}); got != "" {
		t.Errorf("the move is resumed: %q", got)
	}
}

func TestRunningNodeWithKeysOfADividedSlotIsNotForgotten(t *testing.T) {
	l := observerLab(t)
	l.setSlot(5, model.SlotMigrating, "e")
	l.setSlot(5, model.SlotStable, "")
	l.pong("e")
	forget := model.Forget{Node: nid("e").String()}
	if got := l.admin(forget); got != model.ErrHoldsKeys.Error() {
		t.Errorf("FORGET: %q", got)
	}

	word := l.msg("b", model.TypePing)
	word.Ext.Forgotten = []model.Forgotten{{Node: nid("e"), TTLSec: 60}}
	l.recv("b", word)
	if l.node("e") == nil {
		t.Fatal("the node is forgotten on a peer's word")
	}

	l.m.links.Close(l.node("e").Out)
	if got := l.admin(forget); got != "" {
		t.Errorf("FORGET of the stopped node: %q", got)
	}
}

// del-node may follow STABLE at once, and a node that has forgotten the target hides it from fix.
func TestTargetWithKeysTellsAllNodesAtStable(t *testing.T) {
	const slot = model.SlotCount - 1
	l := observerLab(t)
	l.setSlot(slot, model.SlotImporting, "f")
	l.keys[slot] = 1
	l.clear()
	l.setSlot(slot, model.SlotStable, "")
	if l.m.features()&model.FeatureDrains == 0 || len(l.sentOf(model.TypePong)) == 0 {
		t.Errorf("features %b, %d PONGs", l.m.features(), len(l.sentOf(model.TypePong)))
	}

	l.keys[slot] = 0
	l.run(model.TickPeriod)
	if l.m.features()&model.FeatureDrains != 0 {
		t.Error("it still says so without keys")
	}
}

// fix confirms an owner by DELSLOTS and ADDSLOTS. An importing node that hears of the first would take the slot, and then lose it with its keys.
func TestDelSlotsIsNotAnnounced(t *testing.T) {
	const slot = 5
	l := observerLab(t)
	l.keys[slot] = 1
	l.clear()
	l.admin(model.DelSlots{Slots: []int{slot}})
	l.run(model.TickPeriod)
	if l.m.features()&model.FeatureDrains != 0 || len(l.sentOf(model.TypePong)) > 0 {
		t.Errorf("features %b, %d PONGs", l.m.features(), len(l.sentOf(model.TypePong)))
	}
}

func TestSlotIsOutdatedFromALossOfWritesUntilItIsSettled(t *testing.T) {
	const slot = 5
	open := func(l *lab) { l.setSlot(slot, model.SlotMigrating, "d") }
	stable := func(l *lab) { l.setSlot(slot, model.SlotStable, "") }
	settled := func(l *lab) { l.admin(model.Settled{Slot: slot}) }
	whole := func(l *lab) {
		l.admin(model.Undivide{Slot: slot, Node: nid("d")})
		l.run(model.TickPeriod)
	}
	start := func(origin provenance.Origin, unswept bool) func(*lab) {
		return func(l *lab) {
			conf := l.m.Conf()
			if unswept {
				conf.Divisions.Unswept = conf.Divisions.Divided
			}
			l.cfg.DataOrigin = origin
			l.m = New(l.cfg, rand.NewPCG(1, 2), conf, l.times())
			l.m.Recover(l.times(), model.Position{})
			l.drain()
		}
	}
	restart, crash := start(provenance.Complete, false), start(provenance.Unverified, false)
	upgrade := start(provenance.Unverified, true)

	for _, tt := range []struct {
		name     string
		steps    []func(*lab)
		outdated bool
	}{
		{"no fault", []func(*lab){open, stable}, false},
		{"a restart", []func(*lab){open, restart}, false},
		{"a crash", []func(*lab){open, crash}, true},
		{"a crash after STABLE", []func(*lab){open, stable, crash}, true},
		{"a restore", []func(*lab){open, start(provenance.Restored, false)}, true},
		{"a crash, then STABLE and a restart", []func(*lab){open, crash, stable, restart}, true},
		{"a crash, settled before a restart", []func(*lab){open, crash, settled, restart}, false},
		{"a crash in an earlier move", []func(*lab){open, crash, stable, whole, open}, false},
		{"an unswept slot, and two crashes", []func(*lab){open, stable, upgrade, crash}, false},
		{"an unswept slot, settled before a crash", []func(*lab){open, stable, upgrade, settled, crash}, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			l := observerLab(t)
			for _, step := range tt.steps {
				step(l)
			}
			if v := l.m.View(); v.Outdated(slot) != tt.outdated || !v.Open.Has(slot) {
				t.Errorf("outdated: %v, open: %v", v.Outdated(slot), v.Open.Has(slot))
			}
		})
	}
}
