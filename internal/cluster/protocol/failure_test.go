package protocol

import (
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// The observer a, with b, c, d, f as fellow voting primaries, replica r of c
// and e without slots: size 5, quorum 3.
func observerLab(t *testing.T, tune ...func(*model.Settings)) *lab {
	q := model.SlotCount / 5
	return newLab(t, []labNode{
		{name: "a", flags: model.FlagPrimary, epoch: 1, slots: slotRange(0, q-1)},
		{name: "b", flags: model.FlagPrimary, epoch: 2, slots: slotRange(q, 2*q-1)},
		{name: "c", flags: model.FlagPrimary, epoch: 3, slots: slotRange(2*q, 3*q-1)},
		{name: "d", flags: model.FlagPrimary, epoch: 4, slots: slotRange(3*q, 4*q-1)},
		{name: "f", flags: model.FlagPrimary, epoch: 5, slots: slotRange(4*q, model.SlotCount-1)},
		{name: "r", flags: model.FlagReplica, primary: "c"},
		{name: "e", flags: model.FlagPrimary},
	}, tune...)
}

var observerPeers = []string{"b", "d", "f", "r", "e"}

// PFAIL comes T after the unanswered ping, not before.
func TestSuspectAfterTimeout(t *testing.T) {
	l := observerLab(t)
	c := l.node("c")
	for c.PingSent == 0 {
		l.run(model.TickPeriod)
	}
	at := c.PingSent
	for !c.IsPFail() {
		l.run(model.TickPeriod)
		if l.now > at+2*testTimeout {
			t.Fatalf("never suspected")
		}
	}
	if d := l.now - at; d <= testTimeout || d > testTimeout+model.TickPeriod {
		t.Errorf("suspected %d ms after the ping, want T + at most a tick", d)
	}
}

// Any byte counts as life; but a link that brings neither pong
// nor data for T/2 is replaced, and the ping time survives that.
func TestDataCountsAsLife(t *testing.T) {
	l := observerLab(t)
	for range 3 * testTimeout / model.TickPeriod {
		l.run(model.TickPeriod)
		l.recv("c", l.msg("c", model.TypeMFStart)) // any message
	}
	if l.node("c").IsPFail() {
		t.Errorf("a node that sends data is suspected for missing pongs")
	}
	if !l.node("b").IsPFail() {
		t.Errorf("a silent node is not suspected")
	}
}

func TestLinkRecycled(t *testing.T) {
	l := observerLab(t)
	c := l.node("c")
	for c.PingSent == 0 {
		l.run(model.TickPeriod)
	}
	old, ping := l.out[nid("c")], c.PingSent
	for l.now < ping+testTimeout/2+3*model.TickPeriod {
		l.run(model.TickPeriod)
	}
	if !l.closed[old] {
		t.Fatalf("link not closed after T/2 without an answer")
	}
	if c.Out == nil || l.out[nid("c")] == old {
		t.Fatalf("link not dialled again")
	}
	l.step(model.LinkUp{Link: l.out[nid("c")]})
	if c.PingSent != ping {
		t.Errorf("ping time %d after reconnect, want the old %d", c.PingSent, ping)
	}
	l.pong("c")
	if c.PingSent != 0 || c.IsPFail() {
		t.Errorf("pong on the new link does not count")
	}
}

// FAIL takes the own suspicion and a majority of voting primaries; the
// quorum of 5 is 3. Replicas and primaries without slots do not
// count; FAIL is told to all.
func TestFailByQuorum(t *testing.T) {
	l := observerLab(t)
	l.gossip("b", "c", model.FlagPrimary|model.FlagPFail)
	l.gossip("d", "c", model.FlagPrimary|model.FlagFail)
	l.gossip("f", "c", model.FlagPrimary|model.FlagPFail)
	if l.node("c").IsFail() {
		t.Fatalf("failed without own suspicion")
	}
	l.now += 2*testTimeout + 1 // the reports expire
	l.suspect("c", observerPeers...)
	l.gossip("r", "c", model.FlagPrimary|model.FlagPFail)
	l.gossip("e", "c", model.FlagPrimary|model.FlagPFail)
	l.gossip("b", "c", model.FlagPrimary|model.FlagPFail)
	l.gossip("b", "c", model.FlagPrimary|model.FlagPFail) // once per reporter
	if got := l.admin(model.CountFailureReports{Node: string(l.node("c").ID[:])}); got != "" {
		t.Fatal(got)
	}
	if l.node("c").IsFail() || l.node("c").Reports() != 1 {
		t.Fatalf("failed by 2 of 5, reports %d", l.node("c").Reports())
	}
	l.gossip("d", "c", model.FlagPrimary)
	l.gossip("b", "c", model.FlagPrimary) // taken back
	if l.node("c").Reports() != 0 {
		t.Errorf("report not withdrawn")
	}
	l.gossip("d", "c", model.FlagPrimary|model.FlagPFail)
	l.clear()
	l.gossip("b", "c", model.FlagPrimary|model.FlagPFail)
	c := l.node("c")
	if !c.IsFail() || c.IsPFail() {
		t.Fatalf("not failed by 3 of 5")
	}
	fails := l.sentOf(model.TypeFail)
	if len(fails) != 6 || fails[0].Msg.Fail != c.ID {
		t.Errorf("%d FAIL messages, want 6", len(fails))
	}
	if l.saves == 0 {
		t.Errorf("FAIL not saved")
	}
}

// Reports live 2T.
func TestReportsExpire(t *testing.T) {
	l := observerLab(t)
	l.gossip("b", "c", model.FlagPrimary|model.FlagPFail)
	count := func() int {
		r, err := l.m.Admin(l.times(), model.CountFailureReports{Node: string(l.node("c").ID[:])})
		if err != nil {
			t.Fatal(err)
		}
		return r.Count
	}
	l.now += 2 * testTimeout
	if got := count(); got != 1 {
		t.Errorf("after 2T: %d reports, want 1", got)
	}
	l.now++
	if got := count(); got != 0 {
		t.Errorf("after 2T + 1 ms: %d reports, want 0", got)
	}
	l.gossip("b", "c", model.FlagPrimary|model.FlagPFail)
	l.m.slots.Table.UnbindAll(l.node("b"))
	if got := count(); got != 0 {
		t.Errorf("%d reports of a primary that lost its slots, want 0", got)
	}
}

// FAIL of a member is obeyed at once, of a stranger never.
func TestFailMessage(t *testing.T) {
	l := observerLab(t)
	m := l.msg("x", model.TypeFail)
	m.Fail = nid("c")
	l.recv("x", m)
	if l.node("c").IsFail() {
		t.Fatalf("obeyed a stranger")
	}
	m = l.msg("r", model.TypeFail)
	m.Fail = nid("a")
	l.recv("r", m)
	if l.m.self.IsFail() {
		t.Fatalf("self failed by message")
	}
	m.Fail = nid("c")
	l.recv("r", m)
	if !l.node("c").IsFail() {
		t.Errorf("FAIL not obeyed")
	}
}

// A pong clears FAIL of replicas and slotless primaries at once, of a
// primary with slots only after 2T.
func TestFailCleared(t *testing.T) {
	l := observerLab(t)
	for _, n := range []string{"c", "r", "e"} {
		m := l.msg("b", model.TypeFail)
		m.Fail = nid(n)
		l.recv("b", m)
	}
	for _, n := range []string{"c", "r", "e"} {
		l.pong(n)
	}
	if l.node("r").IsFail() || l.node("e").IsFail() || !l.node("c").IsFail() {
		t.Fatalf("after a pong: r %v e %v c %v, want only c failed", l.node("r").IsFail(), l.node("e").IsFail(), l.node("c").IsFail())
	}
	l.now += 2 * testTimeout
	l.pong("c")
	if !l.node("c").IsFail() {
		t.Errorf("cleared at 2T")
	}
	l.now++
	l.pong("c")
	if l.node("c").IsFail() {
		t.Errorf("not cleared after 2T")
	}
}

// A healthy pong time is adopted, a future one or one about a node with
// a pending ping or reports is not; nor one about a node that is FAIL here, for it
// would never be pinged, and so stay FAIL.
func TestPongTimeFromGossip(t *testing.T) {
	for _, tt := range []struct {
		name  string
		ahead int64 // of now, ms
		prep  func(l *lab)
		adopt bool
	}{
		{"recent", 0, nil, true},
		{"a second ahead", 1500, nil, false},
		{"reported failing", 0, func(l *lab) { l.gossip("b", "c", model.FlagPrimary|model.FlagPFail) }, false},
		{"ping pending", 0, func(l *lab) { l.node("c").PingSent = l.now }, false},
		{"failing here", 0, func(l *lab) { l.node("c").Flags |= model.FlagFail }, false},
	} {
		l := observerLab(t)
		l.now += 700
		l.now += (1000 - (l.times().Wall)%1000) % 1000
		if tt.prep != nil {
			tt.prep(l)
		}
		m := l.msg("d", model.TypePing)
		m.Gossip = []model.GossipEntry{{Node: nid("c"), PongRecvSec: uint32((int64(l.times().Wall) + tt.ahead) / 1000), IP: "10.0.0.3", Port: 7000, BusPort: 17000, Flags: model.FlagPrimary}}
		old := l.node("c").PongRecv
		l.recv("d", m)
		if got := l.node("c").PongRecv != old; got != tt.adopt {
			t.Errorf("%s: adopted %v, want %v", tt.name, got, tt.adopt)
		}
	}
}

// A node that can never be connected to becomes suspect.
func TestUnreachableBecomesSuspect(t *testing.T) {
	l := observerLab(t)
	l.gossip("b", "n", model.FlagPrimary)
	for range 40 {
		for _, d := range l.dials {
			if d.Node == nid("n") {
				l.step(model.LinkDown{Link: d.Link, Refused: true})
			}
		}
		l.dials = nil
		l.run(model.TickPeriod)
		for _, o := range append([]string{"c"}, observerPeers...) {
			l.pong(o)
		}
	}
	if n := l.node("n"); n == nil || !n.IsPFail() {
		t.Errorf("not suspected: %+v", n)
	}
}

// Another node at the address: NOADDR, FAIL told to all.
func TestWrongNodeAtAddress(t *testing.T) {
	l := observerLab(t)
	m := l.msg("x", model.TypePong)
	l.step(model.Recv{Link: l.out[nid("c")], Msg: m, PeerIP: "10.0.0.3"})
	c := l.node("c")
	if !c.Is(model.FlagNoAddr) || !c.IsFail() || c.Addr != (model.Addr{}) || !l.closed[l.out[nid("c")]] {
		t.Errorf("flags %04x addr %v", c.Flags, c.Addr)
	}
	if len(l.sentOf(model.TypeFail)) == 0 {
		t.Errorf("no FAIL broadcast")
	}
	l.clear()
	l.run(500)
	for _, d := range l.dials {
		if d.Node == nid("c") {
			t.Errorf("dialled a node without address")
		}
	}
	// A PING from it on its own link brings the address back.
	m = l.msg("c", model.TypePing)
	m.Port, m.BusPort = 7001, 17001
	l.step(model.Recv{Link: l.in[nid("c")], Msg: m, PeerIP: "10.0.0.9"})
	if c.Is(model.FlagNoAddr) || c.Addr != (model.Addr{IP: "10.0.0.9", Port: 7001, BusPort: 17001}) {
		t.Errorf("address not relearnt: %04x %v", c.Flags, c.Addr)
	}
}

// The new address of a failing node is taken from gossip, of a healthy
// one not.
func TestAddressFromGossip(t *testing.T) {
	l := observerLab(t)
	move := func() {
		m := l.msg("b", model.TypePing)
		m.Gossip = []model.GossipEntry{{Node: nid("c"), IP: "10.9.9.9", Port: 7009, BusPort: 17009, Flags: model.FlagPrimary}}
		l.recv("b", m)
	}
	move()
	if l.node("c").Addr.IP == "10.9.9.9" {
		t.Fatalf("address of a healthy node taken from gossip")
	}
	l.suspect("c", observerPeers...)
	old := l.out[nid("c")]
	l.clear()
	move()
	if l.node("c").Addr != (model.Addr{IP: "10.9.9.9", Port: 7009, BusPort: 17009}) || !l.closed[old] && l.node("c").Out != nil {
		t.Errorf("address %v", l.node("c").Addr)
	}
}

// The section holds max(3, N/10) nodes but never self, the receiver, a
// handshake node, and always all suspects.
func TestGossipSection(t *testing.T) {
	for _, n := range []int{2, 3, 4, 30, 100} {
		nodes := []labNode{{name: "a", flags: model.FlagPrimary, slots: slotRange(0, 1), epoch: 1}}
		for i := 1; i < n; i++ {
			nodes = append(nodes, labNode{name: string([]byte{'b' + byte(i/26), 'a' + byte(i%26)}), flags: model.FlagPrimary})
		}
		l := newLab(t, nodes)
		l.admin(model.Meet{IP: "10.3.3.3", Port: 7000})
		l.clear()
		to := nodes[1].name
		for range 20 {
			l.recv(to, l.msg(to, model.TypePing))
		}
		total := len(l.m.nodes.All)
		want := min(max(3, total/10), total-2)
		most := 0
		for _, e := range l.sentOf(model.TypePong) {
			seen := map[model.NodeID]bool{}
			for _, g := range e.Msg.Gossip {
				if g.Node == l.m.self.ID || g.Node == nid(to) || g.Flags&model.FlagHandshake != 0 || seen[g.Node] {
					t.Errorf("N=%d: entry %v flags %04x", n, g.Node, g.Flags)
				}
				seen[g.Node] = true
			}
			most = max(most, len(e.Msg.Gossip))
		}
		if possible := n - 2; most > want || most < min(want, possible) {
			t.Errorf("N=%d: at most %d entries, want %d", n, most, want)
		}
	}
	l := observerLab(t)
	l.suspect("c", observerPeers...)
	l.suspect("d", "b", "f", "r", "e")
	l.run(model.TickPeriod)
	l.clear()
	l.recv("b", l.msg("b", model.TypePing))
	found := 0
	for _, g := range l.sentOf(model.TypePong)[0].Msg.Gossip {
		if g.Flags.Has(model.FlagPFail) {
			found++
		}
	}
	if found != 2 {
		t.Errorf("%d suspects in the section, want both", found)
	}
}

// No pong is older than the interval without a ping on its way.
func TestPingInterval(t *testing.T) {
	w := newCluster(t, []int{1, 1, 1})
	for range 50 {
		w.run(model.TickPeriod)
		for _, p := range w.peers {
			for _, n := range p.m.nodes.All {
				if n != p.m.self && n.PingSent == 0 && w.now-n.PongRecv > testTimeout/2+model.TickPeriod {
					t.Fatalf("pong of %v is %d ms old and no ping pending", n.ID, w.now-n.PongRecv)
				}
			}
		}
	}
}

// One bad id spoils the section, not the message.
func TestGossipWithBadID(t *testing.T) {
	l := observerLab(t)
	m := l.msg("b", model.TypePing)
	bad := nid("z")
	bad[3] = 'X'
	m.Gossip = []model.GossipEntry{{Node: nid("n"), IP: "10.0.0.50", Port: 7000, BusPort: 17000, Flags: model.FlagPrimary}, {Node: bad, IP: "10.0.0.51", Port: 1, BusPort: 2}}
	l.recv("b", m)
	if l.node("n") != nil {
		t.Errorf("a section with an invalid id added nodes")
	}
	if len(l.sentOf(model.TypePong)) != 1 {
		t.Errorf("no PONG")
	}
}

// Invariant 22: one PONG on the same link, also to strangers; but their gossip
// adds nothing.
func TestPongToStranger(t *testing.T) {
	l := observerLab(t)
	m := l.msg("x", model.TypePing)
	m.Gossip = []model.GossipEntry{{Node: nid("n"), IP: "10.0.0.50", Port: 7000, BusPort: 17000, Flags: model.FlagPrimary}}
	l.recv("x", m)
	p := l.sentOf(model.TypePong)
	if len(p) != 1 || p[0].Link != l.in[nid("x")] {
		t.Errorf("%d PONGs", len(p))
	}
	if l.node("x") != nil || l.node("n") != nil {
		t.Errorf("a stranger's PING added nodes")
	}
	if p[0].Msg.MFlags&model.MFlagExtData == 0 {
		t.Errorf("EXT_DATA is missing")
	}
}

// A light message on an unbound link closes it.
func TestLightMessage(t *testing.T) {
	l := observerLab(t)
	l.accept(nid("y"))
	l.step(model.Heard{Link: l.in[nid("y")]})
	if !l.closed[l.in[nid("y")]] {
		t.Errorf("link of a stranger not closed")
	}
	l.recv("c", l.msg("c", model.TypePing))
	l.now += 5
	l.step(model.Heard{Link: l.in[nid("c")]})
	if l.node("c").DataRecv != l.now {
		t.Errorf("a light message is not a sign of life")
	}
	if id, ok := l.m.LinkNode(l.in[nid("c")]); !ok || id != nid("c") {
		t.Errorf("LinkNode = %v, %v", id, ok)
	}
}

// A peer sends light messages once it has a PONG, which it may have got while it was still a stranger.
func TestLightMessageFromFormerStranger(t *testing.T) {
	l := observerLab(t)
	l.recv("y", l.msg("y", model.TypePing))
	l.gossip("c", "y", model.FlagPrimary)
	l.run(model.TickPeriod)
	l.step(model.LinkUp{Link: l.out[nid("y")]})
	l.pong("y")

	l.step(model.Heard{Link: l.in[nid("y")]})
	if id, ok := l.m.LinkNode(l.in[nid("y")]); !ok || id != nid("y") {
		t.Errorf("the message of a member is lost: LinkNode = %v, %v", id, ok)
	}
}
