package protocol

import (
	"slices"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// Two nodes become full members of each other's tables; no handshake entry
// stays behind and both links of each pair stand.
func TestHandshakeOfTwo(t *testing.T) {
	w := newWorld(t, 2)
	w.peers[0].must(model.Meet{IP: "10.0.0.2", Port: 7000})
	w.until(3000, "both links of both nodes", func() bool {
		a, b := w.sees(0, 1), w.sees(1, 0)
		return a != nil && b != nil && a.In != nil && a.Out != nil && b.In != nil && b.Out != nil
	})
	w.run(3 * testTimeout)
	for i, p := range w.peers {
		if len(p.m.nodes.All) != 2 {
			t.Errorf("node %d knows %d nodes, want 2", i, len(p.m.nodes.All))
		}
		if n := w.sees(i, 1-i); n.Is(model.FlagMeet) || !n.IsPrimary() || !n.Is(model.FlagExtensions) {
			t.Errorf("node %d sees flags %04x, want primary with extensions, no meet", i, n.Flags)
		}
		if got, want := p.m.self.Addr.IP, p.ip; got != want {
			t.Errorf("node %d learnt own ip %q, want %q", i, got, want)
		}
	}
}

// One node meets five; the rest learn of each other from gossip.
func TestHandshakeOfSix(t *testing.T) {
	w := newWorld(t, 6)
	w.meetAll()
	w.run(testTimeout)
	for i := range 6 {
		for j := range 6 {
			if n := w.sees(i, j); i != j && (n.Out == nil || n.In == nil) {
				t.Errorf("node %d lacks a link with %d", i, j)
			}
		}
	}
}

// A chain of meetings is enough for all to know all.
func TestHandshakeByChain(t *testing.T) {
	w := newWorld(t, 3)
	w.peers[0].must(model.Meet{IP: "10.0.0.2", Port: 7000})
	w.peers[1].must(model.Meet{IP: "10.0.0.3", Port: 7000})
	w.until(10*testTimeout, "0 and 2 know each other", func() bool { return w.sees(0, 2) != nil && w.sees(2, 0) != nil })
}

// Nobody at the address: the handshake node goes after max(T, 1000) ms plus a
// tick, and never enters nodes.conf (invariant 21).
func TestHandshakeTimeout(t *testing.T) {
	w := newWorld(t, 1)
	p := w.peers[0]
	p.must(model.Meet{IP: "10.0.0.99", Port: 7000})
	if len(p.m.nodes.All) != 2 {
		t.Fatalf("no handshake node")
	}
	p.must(model.Meet{IP: "10.0.0.99", Port: 7000})
	if len(p.m.nodes.All) != 2 {
		t.Fatalf("a second handshake node for the same address")
	}
	if got := len(p.m.Conf().Nodes); got != 1 {
		t.Errorf("nodes.conf has %d nodes, want 1", got)
	}
	w.run(testTimeout - 100)
	if len(p.m.nodes.All) != 2 {
		t.Errorf("handshake node went too early")
	}
	w.run(400)
	if len(p.m.nodes.All) != 1 {
		t.Errorf("handshake node still there")
	}
}

// A node that meets itself gains no member.
func TestMeetSelf(t *testing.T) {
	w := newWorld(t, 1)
	w.peers[0].must(model.Meet{IP: "10.0.0.1", Port: 7000})
	w.run(2 * testTimeout)
	if n := len(w.peers[0].m.nodes.All); n != 1 {
		t.Errorf("%d nodes, want 1", n)
	}
}

func TestMeetErrors(t *testing.T) {
	w := newWorld(t, 1)
	for _, tt := range []struct {
		cmd  model.Meet
		want string
	}{
		{model.Meet{IP: "10.0.0.1", Port: 0}, "ERR Port number is out of range"},
		{model.Meet{IP: "10.0.0.1", Port: 65536}, "ERR Port number is out of range"},
		{model.Meet{IP: "10.0.0.1", Port: 60000}, "ERR Cluster bus port number is out of range"},
		{model.Meet{IP: "10.0.0.1", Port: 7000, BusPort: 70000}, "ERR Cluster bus port number is out of range"},
		{model.Meet{IP: "localhost", Port: 7000}, "ERR Invalid node address specified: localhost:7000"},
		{model.Meet{IP: "::1", Port: 7000}, ""},
	} {
		if got := w.peers[0].admin(tt.cmd); got != tt.want {
			t.Errorf("%+v: %q, want %q", tt.cmd, got, tt.want)
		}
	}
}

// A primary is rebuilt at its old address, with a new ID. Its former replica still knows only the old one.
func TestRebuiltPrimaryKeepsSlotsWhenOldReplicaBoots(t *testing.T) {
	w := newCluster(t, []int{1, 0, 0})
	p, old := w.peers[0], w.id(0)
	slots := slices.Collect(p.m.self.Slots.All())
	w.crash(0)
	w.crash(3)
	for _, other := range w.peers[1:3] {
		other.must(model.Forget{Node: text(old)})
	}
	p.start(nil)
	p.must(model.AddSlots{Slots: slots})
	p.must(model.Meet{IP: w.peers[1].ip, Port: 7000})
	w.run(2 * testTimeout)
	ghost := model.GossipEntry{Node: old, IP: p.ip, Port: 7000, BusPort: 7000 + model.BusOffset, Flags: model.FlagPrimary}
	p.m.members.Gossip.TakeGossip(w.sees(0, 1), &model.Message{Gossip: []model.GossipEntry{ghost}})
	if p.m.node(old) != nil {
		t.Error("the primary has added the node that it has replaced")
	}
	w.restart(3)
	w.run(2 * testTimeout)
	if p.m.self.SlotCount != len(slots) {
		t.Errorf("the primary has %d slots, want %d", p.m.self.SlotCount, len(slots))
	}
}
