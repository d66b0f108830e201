package protocol

import (
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// A node takes slots whose data it has: with an epoch above all others, saved and
// synced before the claim leaves, told to every member; and nothing if the source
// does not own all of them any more.
func TestTakeSlots(t *testing.T) {
	l := observerLab(t)
	from := l.node("b")
	var want model.SlotSet
	n := 0
	for s := range from.Slots.All() {
		if n++; n <= 3 {
			want.Add(s)
		}
	}
	take := func(set *model.SlotSet, id model.NodeID) error {
		_, err := l.m.Admin(l.times(), model.TakeSlots{Slots: set, From: id})
		return err
	}
	bad := want
	bad.Add(5) // its own
	for name, err := range map[string]error{
		"a slot of another owner": take(&bad, nid("b")),
		"an unknown node":         take(&want, nid("9")),
		"itself":                  take(&want, l.m.self.ID),
		"no slots":                take(new(model.SlotSet), nid("b")),
		"too late":                takeBy(l, &want, l.m.env.Now.Mono-1),
	} {
		if err == nil {
			t.Errorf("%s: taken", name)
		}
	}
	l.drain()
	if l.m.slots.Table.Owner(want.Next(0)) != from {
		t.Fatal("a refused take changed the owner")
	}
	l.clear()
	from.ConfigEpoch = l.m.nodes.CurrentEpoch() + 5 // the greatest known, not yet current
	if err := take(&want, nid("b")); err != nil {
		t.Fatal(err)
	}
	l.drain()
	for s := range want.All() {
		if l.m.slots.Table.Owner(s) != l.m.self {
			t.Errorf("slot %d is not taken", s)
		}
	}
	if e := l.m.self.ConfigEpoch; e <= from.ConfigEpoch || e != l.m.nodes.CurrentEpoch() {
		t.Errorf("epoch %d, want above %d and current", e, from.ConfigEpoch)
	}
	if l.syncs == 0 {
		t.Error("not synced")
	}
	told := map[model.LinkID]bool{}
	for _, e := range l.sentOf(model.TypePong) {
		told[e.Link] = e.Msg.Slots.Has(want.Next(0)) && e.Msg.ConfigEpoch == l.m.self.ConfigEpoch
	}
	if len(told) < 3 || !told[l.out[nid("b")]] {
		t.Errorf("the claim went to %d links, source %v", len(told), told[l.out[nid("b")]])
	}
}

func takeBy(l *lab, set *model.SlotSet, until model.Millis) error {
	_, err := l.m.Admin(l.times(), model.TakeSlots{Slots: set, From: nid("b"), Until: until})
	return err
}

// A node that stood still takes nothing until it has heard from a majority again: a
// replica may have won its own slots, with the epoch that it would take.
func TestWokenNodeTakesNoSlots(t *testing.T) {
	l := observerLab(t, func(s *model.Settings) { s.WakeGuard = true })
	var want model.SlotSet
	want.Add(l.node("b").Slots.Next(0))
	l.now += 2 * testTimeout
	if _, err := l.m.Admin(l.times(), model.TakeSlots{Slots: &want, From: nid("b")}); err == nil {
		t.Error("taken")
	}
}

// takerLab has the primaries a, which is self, b and c, and a replica of one of them.
func takerLab(t *testing.T, replicaOf string) *lab {
	return newLab(t, []labNode{
		{name: "a", flags: model.FlagPrimary, epoch: 1, slots: third(0)},
		{name: "b", flags: model.FlagPrimary, epoch: 2, slots: third(1)},
		{name: "c", flags: model.FlagPrimary, epoch: 3, slots: third(2)},
		{name: "r", flags: model.FlagReplica, primary: replicaOf},
	})
}

// A primary that was cut off for a node timeout takes nothing, although it suspects nobody yet and
// the voters answer again: its replica may be winning an election.
func TestCutOffNodeTakesNoSlots(t *testing.T) {
	for _, tt := range []struct {
		name, replicaOf string
		silence         model.Millis
		refused         bool
	}{
		{"a node timeout", "a", testTimeout, true},
		{"a short silence", "a", testTimeout / 4, false},
		{"no replica", "c", testTimeout, false},
	} {
		l := takerLab(t, tt.replicaOf)
		answer := func(d model.Millis) {
			for range d / model.TickPeriod {
				l.pong("b")
				l.pong("c")
				l.run(model.TickPeriod)
			}
		}
		var want model.SlotSet
		want.Add(l.node("b").Slots.Next(0))
		l.run(tt.silence)
		if l.node("b").IsPFail() {
			t.Fatalf("%s: a voter is suspected already", tt.name)
		}
		answer(model.TickPeriod)
		if err := takeBy(l, &want, 0); (err != nil) != tt.refused {
			t.Errorf("%s: %v, want refused %v", tt.name, err, tt.refused)
		}
		if !tt.refused {
			continue
		}
		answer(l.cfg.RejoinDelay())
		if err := takeBy(l, &want, 0); err != nil {
			t.Errorf("%s: still refused when no successor has appeared: %v", tt.name, err)
		}
	}
}

// With a short node timeout, a voter's last answer is almost that old when it is pinged again. That is
// no sign of a partition, also while another node is silent.
func TestNodeTakesSlotsBesideASilentNode(t *testing.T) {
	l := takerLab(t, "a")
	l.m.env.Cfg.NodeTimeout = 3 * model.TickPeriod
	for range 20 {
		l.run(model.TickPeriod)
		var want model.SlotSet
		want.Add(l.node("b").Slots.Next(0))
		if err := takeBy(l, &want, 0); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"b", "c"} {
			if l.node(name).PingSent != 0 {
				l.pong(name)
			}
		}
	}
}
