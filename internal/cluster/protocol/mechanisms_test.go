package protocol

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// These tests check rules of docs/dev/protocol.md by exact times and counts.

// A node of which only gossip has told, and that takes no connection, is
// suspected T after the first attempt.
func TestUnreachableAfterT(t *testing.T) {
	l := observerLab(t)
	l.gossip("b", "n", model.FlagPrimary)
	first := model.Millis(0)
	for !l.node("n").IsPFail() {
		for _, d := range l.dials {
			if d.Node == nid("n") {
				if first == 0 {
					first = l.now
				}
				l.step(model.LinkDown{Link: d.Link, Refused: true})
			}
		}
		l.dials = nil
		l.run(model.TickPeriod)
		for _, o := range append([]string{"c"}, observerPeers...) {
			l.pong(o)
		}
		if first != 0 && l.now > first+2*testTimeout {
			t.Fatal("never suspected")
		}
	}
	if d := l.now - first; d <= testTimeout || d > testTimeout+2*model.TickPeriod {
		t.Errorf("suspected %d ms after the first attempt, want T = %d", d, testTimeout)
	}
}

// recorder notes what chance gave.
type recorder struct {
	model.Rand
	drawn []uint64
}

func (r *recorder) Uint64() uint64 {
	x := r.Rand.Uint64()
	r.drawn = append(r.drawn, x)
	return x
}

// One ping in ten ticks, to the node of the sample that was heard longest
// ago.
func TestRandomPing(t *testing.T) {
	l := observerLab(t, func(s *model.Settings) { s.PingInterval, s.NodeTimeout = 1<<30, 1<<31 })
	rec := &recorder{Rand: rand.NewPCG(3, 4)}
	l.m.env.Rand = rec
	all := append([]string{"c"}, observerPeers...)
	pings := 0
	for i := range 2000 {
		rec.drawn = nil
		l.sent = nil
		heard := map[*node]model.Millis{}
		for _, n := range l.m.nodes.All {
			heard[n] = n.PongRecv
		}
		l.run(model.TickPeriod)
		sent := l.sentOf(model.TypePing)
		if len(sent) == 0 {
			continue
		}
		pings++
		if len(sent) > 1 || l.m.env.Ticks%10 != 0 {
			t.Fatalf("%d pings in tick %d", len(sent), l.m.env.Ticks)
		}
		to := l.m.links.Get(sent[0].Link).Node
		for _, x := range rec.drawn[:wantRandomPingDraws] {
			n := l.m.nodes.All[int((x>>1)%uint64(len(l.m.nodes.All)))]
			if n != l.m.self && heard[n] < heard[to] {
				t.Fatalf("round %d: pinged a node heard at %d, drew one heard at %d", i, heard[to], heard[n])
			}
		}
		for _, name := range all {
			if l.node(name) == to {
				l.pong(name)
			}
		}
	}
	if pings != 200 {
		t.Errorf("%d pings in 2000 ticks, want 200", pings)
	}
}

// In a table of 1000 nodes no pong is older than T/2 and a tick without
// a ping on its way.
func TestPingAgeOfThousand(t *testing.T) {
	nodes := []labNode{{name: "a", flags: model.FlagPrimary, epoch: 1, slots: slotRange(0, 1)}}
	for i := 1; i < 1000; i++ {
		nodes = append(nodes, labNode{name: fmt.Sprintf("b%03d", i), flags: model.FlagPrimary})
	}
	l := newLab(t, nodes[:1], func(s *model.Settings) { s.NodeTimeout = 15000 })
	for i := 1; i < len(nodes); i++ {
		n := l.m.nodes.Add(nid(nodes[i].name), model.FlagPrimary)
		n.Addr = model.Addr{IP: "10.1.0.1", Port: uint16(i), BusPort: uint16(10000 + i)}
	}
	l.run(model.TickPeriod)
	for _, d := range l.dials {
		l.m.Step(l.times(), model.LinkUp{Link: d.Link})
	}
	oldest := model.Millis(0)
	for tick := range 600 {
		l.drainQuietly()
		for _, e := range l.sent {
			if e.Msg.Type != model.TypePing {
				continue
			}
			k := l.m.links.Get(e.Link)
			l.m.Step(l.times(), model.Recv{Link: e.Link, Msg: &model.Message{Type: model.TypePong, Sender: k.Node.ID, Flags: model.FlagPrimary, Port: k.Node.Addr.Port, BusPort: k.Node.Addr.BusPort, CurrentEpoch: 10}})
		}
		l.sent = nil
		l.now += model.TickPeriod
		l.m.Step(l.times(), model.Tick{})
		if tick < 10 {
			continue
		}
		for _, n := range l.m.nodes.All[1:] {
			if n.PingSent == 0 {
				oldest = max(oldest, l.now-n.PongRecv)
			}
		}
	}
	if limit := l.cfg.NodeTimeout/2 + model.TickPeriod; oldest > limit || oldest < limit/2 {
		t.Errorf("the oldest pong was %d ms old, want at most %d", oldest, limit)
	}
}

// drainQuietly takes what the machine wants, without the checks of drain: they
// cost too much in a table of thousands.
func (l *lab) drainQuietly() {
	rd := l.m.Ready()
	l.sent = append(l.sent, rd.Send...)
}

// Whatever changes at one node is known to all within T/2 and a few
// ticks, by gossip alone.
func TestChangesSpread(t *testing.T) {
	w := newCluster(t, []int{1, 1, 1, 1, 1, 1, 1, 1})
	w.run(testTimeout)
	p := w.peers[5]
	for _, tt := range []struct {
		name   string
		change func()
		known  func(n *node) bool
	}{
		{"a hostname", func() {
			p.cfg.Hostname = "host"
			p.m.Configure(w.times(), p.cfg)
			p.drain()
		}, func(n *node) bool { return n.Hostname == "host" }},
		{"the no-failover flag", func() {
			p.cfg.ReplicaNoFailover = true
			p.m.Configure(w.times(), p.cfg)
			p.drain()
		}, func(n *node) bool { return n.Is(model.FlagNoFailover) }},
		{"an epoch", func() { p.must(model.BumpEpoch{}) }, func(n *node) bool { return n.ConfigEpoch == p.m.self.ConfigEpoch }},
		{"a slot given up", func() { p.must(model.DelSlots{Slots: []int{p.m.self.Slots.Next(0)}}) }, nil},
	} {
		tt.change()
		first := p.m.self.Slots.Next(0) - 1
		took := w.until(2*testTimeout, tt.name, func() bool {
			return w.all(func(q *peer) bool {
				if q == p {
					return true
				}
				if tt.known == nil {
					return q.m.slots.Table.Unclaimed(first)
				}
				return tt.known(q.m.node(p.m.self.ID))
			})
		})
		if limit := testTimeout/2 + 3*model.TickPeriod; took > limit {
			t.Errorf("%s was known to all after %d ms, want %d", tt.name, took, limit)
		}
	}
	// A failure seen by some is FAIL to all a tick after it is to the first.
	w.crash(2)
	w.until(3*testTimeout, "FAIL at one", func() bool {
		return slices.ContainsFunc(w.peers, func(q *peer) bool { return !q.down && q.m.node(w.id(2)).IsFail() })
	})
	if took := w.until(testTimeout, "FAIL at all", func() bool {
		return w.all(func(q *peer) bool { return q.m.node(w.id(2)).IsFail() })
	}); took > model.TickPeriod {
		t.Errorf("FAIL reached all %d ms after the first", took)
	}
}

// The word of others about a healthy node saves pings.
func TestGossipSavesPings(t *testing.T) {
	pings := func(gossip bool) (n int) {
		w := newCluster(t, make([]int, 12))
		w.run(testTimeout)
		if !gossip {
			for _, p := range w.peers {
				p.mute = true
			}
		}
		for _, p := range w.peers {
			p.sent = nil
		}
		w.run(20 * testTimeout)
		for _, p := range w.peers {
			for _, s := range p.sent {
				if s.msg.Type == model.TypePing {
					n++
				}
			}
		}
		return n
	}
	with, without := pings(true), pings(false)
	if with*10 > without*9 {
		t.Errorf("%d pings with gossip, %d without: nothing saved", with, without)
	}
	t.Logf("%d pings with gossip, %d without", with, without)
}

// The age of a replica's data, in whole seconds, less T if above it.
func TestDataAge(t *testing.T) {
	l := candidateLab(t)
	for _, tt := range []struct{ age, later, want model.Millis }{
		{0, 0, 0},
		{999, 0, 0},
		{1999, 0, 1000},
		{testTimeout, 0, testTimeout},
		{testTimeout + 1000, 0, 1000},
		{12 * testTimeout, 0, 11 * testTimeout},
		{500, 700, 1000}, // grows between two looks
		{-1, 0, 1 << 60}, // never
	} {
		l.step(model.Local{ReplOffset: 100, PrimaryLinkAge: tt.age})
		l.m.env.Now.Mono += tt.later
		if got := l.m.dataAge(); got != tt.want {
			t.Errorf("link age %d, %d ms ago: data age %d, want %d", tt.age, tt.later, got, tt.want)
		}
		l.now += tt.later
	}
}

// Over many elections the delay is spread evenly over its random part,
// and two ranks are two seconds.
func TestElectionDelayHistogram(t *testing.T) {
	const rounds = 5000
	l := candidateLab(t, func(s *model.Settings) { s.ElectionDelay, s.ElectionJitter = 500, 500 })
	l.node("s").Offset = 99
	var bins [10]int
	for range rounds {
		l.m.schedule(false)
		d := l.m.authTime - l.m.env.Now.Mono - 500
		if d < 0 || d >= 500 {
			t.Fatalf("delay 500%+d ms", d)
		}
		bins[d/50]++
	}
	for i, n := range bins {
		if n < rounds/10*8/10 || n > rounds/10*12/10 {
			t.Errorf("%d of %d delays in [%d, %d), want about %d: %v", n, rounds, 500+50*i, 550+50*i, rounds/10, bins)
		}
	}
	for _, n := range []string{"s", "e"} { // two siblings ahead
		if n == "e" {
			l.node(n).Flags ^= model.FlagPrimary | model.FlagReplica
			l.m.nodes.SetPrimary(l.node(n), l.node("c"))
		}
		l.node(n).Offset = 1000
	}
	for range 100 {
		l.m.schedule(false)
		if d := l.m.authTime - l.m.env.Now.Mono; d < 2500 || d >= 3000 || l.m.authRank != 2 {
			t.Fatalf("rank %d waits %d ms, want 2500 to 3000", l.m.authRank, d)
		}
	}
	l.m.out.Ready = model.Ready{}
}

// An older claim never takes a slot, be it imported or not; a newer one
// takes it and settles the marker.
func TestClaimOfImportingSlot(t *testing.T) {
	l := observerLab(t)
	slot := 2*model.SlotCount/5 + 50 // c's, epoch 3
	if got := l.admin(model.SetSlot{Slot: slot, Action: model.SlotImporting, Node: text(nid("c"))}); got != "" {
		t.Fatal(got)
	}
	for _, tt := range []struct {
		from  string
		epoch uint64
		taken bool
	}{{"b", 2, false}, {"b", 3, false}, {"d", 4, true}} {
		s := *l.node(tt.from).Slots
		s.Add(slot)
		l.recv(tt.from, l.claimMsg(tt.from, tt.epoch, &s))
		if got := l.m.slots.Table.Owner(slot) == l.node(tt.from); got != tt.taken {
			t.Errorf("claim of %s with epoch %d: taken %v, want %v", tt.from, tt.epoch, got, tt.taken)
		}
	}
	if l.m.slots.Markers.ImportingFrom(slot) != nil {
		t.Errorf("still importing from who does not own it")
	}
}

// Orphaned is a primary with slots that once had replicas and has no
// working one; only replicas count them.
func TestOrphans(t *testing.T) {
	for _, replica := range []bool{true, false} {
		self := labNode{name: "a", flags: model.FlagPrimary, epoch: 9}
		if replica {
			self = labNode{name: "a", flags: model.FlagReplica, primary: "b"}
		}
		l := newLab(t, []labNode{self,
			{name: "b", flags: model.FlagPrimary, epoch: 2, slots: third(0)},
			{name: "c", flags: model.FlagPrimary, epoch: 3, slots: third(1)}, // loses its replica
			{name: "d", flags: model.FlagPrimary, epoch: 4, slots: third(2)}, // loses its replica and fails
			{name: "f", flags: model.FlagPrimary, epoch: 5},                  // no slots
			{name: "r", flags: model.FlagReplica, primary: "c"},
			{name: "s", flags: model.FlagReplica, primary: "b"},
			{name: "u", flags: model.FlagReplica, primary: "d"},
			{name: "v", flags: model.FlagReplica, primary: "f"},
		})
		counts := func() [3]int {
			o, most, own := l.m.members.Detector.TickPings(nil)
			l.m.out.Ready = model.Ready{}
			return [3]int{o, most, own}
		}
		want := [3]int{0, 2, 2}
		if !replica {
			want = [3]int{}
		}
		if got := counts(); got != want {
			t.Errorf("replica %v: orphans, most replicas, own %v, want %v", replica, got, want)
		}
		for _, n := range []string{"r", "u", "v", "d"} {
			l.fail(n)
		}
		if replica {
			want[0] = 1
		}
		if got := counts(); got != want {
			t.Errorf("replica %v, one orphan: %v, want %v", replica, got, want)
		}
	}
}
