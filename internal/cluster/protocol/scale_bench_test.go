package protocol

import (
	"fmt"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// BenchmarkTick is the cron of a primary that knows n nodes, with the pings and
// pongs of a tick.
func BenchmarkTick(b *testing.B) {
	for _, n := range []int{6, 100, 1000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			nodes := []labNode{{name: "a", flags: model.FlagPrimary, epoch: 1, slots: slotRange(0, 9)}}
			for i := 1; i < n; i++ {
				nodes = append(nodes, labNode{name: fmt.Sprintf("n%04d", i), flags: model.FlagPrimary, epoch: uint64(i + 1), slots: slotRange(10*i, 10*i+9)})
			}
			l := newLab(&testing.T{}, nodes, func(s *model.Settings) { s.NodeTimeout = 15000; s.NoViews = true })
			name := make(map[model.LinkID]string, n)
			for _, x := range nodes[1:] {
				name[l.out[nid(x.name)]] = x.name
			}
			b.ReportAllocs()
			msgs := 0
			for b.Loop() {
				l.now += model.TickPeriod
				l.m.Step(l.times(), model.Tick{})
				rd := l.m.Ready()
				for _, e := range rd.Send {
					if from := name[e.Link]; from != "" {
						msgs++
						l.m.Step(l.times(), model.Recv{Link: e.Link, Msg: l.msg(from, model.TypePong)})
					}
				}
				l.m.Ready()
			}
			b.ReportMetric(float64(msgs)/float64(b.N), "pongs/op")
		})
	}
}

// BenchmarkGossip is a PING of a member with a full gossip section, and the
// PONG to it.
func BenchmarkGossip(b *testing.B) {
	for _, n := range []int{6, 100, 1000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			nodes := []labNode{{name: "a", flags: model.FlagPrimary, epoch: 1, slots: slotRange(0, 9)}}
			for i := 1; i < n; i++ {
				nodes = append(nodes, labNode{name: fmt.Sprintf("n%04d", i), flags: model.FlagPrimary, epoch: uint64(i + 1), slots: slotRange(10*i, 10*i+9)})
			}
			l := newLab(&testing.T{}, nodes, func(s *model.Settings) { s.NoViews = true })
			m := l.msg("n0001", model.TypePing)
			for i := 2; i < min(2+max(3, n/10), n); i++ {
				x := l.node(nodes[i].name)
				m.Gossip = append(m.Gossip, model.GossipEntry{Node: x.ID, IP: x.Addr.IP, Port: 7000, BusPort: 17000, Flags: model.FlagPrimary})
			}
			l.recv("n0001", m)
			in := model.Recv{Link: l.in[nid("n0001")], Msg: m, PeerIP: l.node("n0001").Addr.IP}
			b.ReportAllocs()
			for b.Loop() {
				l.m.Step(l.times(), in)
				l.m.Ready()
			}
		})
	}
}

// BenchmarkHealed is a PING just after a partition has healed, when every primary
// beyond it has reported that this half fails: one from there that says so again,
// and one from this half, which tells of a tenth of the nodes that they are well.
func BenchmarkHealed(b *testing.B) {
	for _, n := range []int{100, 1000} {
		nodes := []labNode{{name: "a", flags: model.FlagPrimary, epoch: 1, slots: slotRange(0, 9)}}
		for i := 1; i < n; i++ {
			nodes = append(nodes, labNode{name: fmt.Sprintf("n%04d", i), flags: model.FlagPrimary, epoch: uint64(i + 1), slots: slotRange(10*i, 10*i+9)})
		}
		here, beyond := nodes[1:n/2], nodes[n/2:]
		l := newLab(&testing.T{}, nodes, func(s *model.Settings) { s.NoViews = true })
		ping := func(from string, about []labNode, flags model.Flags) model.Recv {
			m := l.msg(from, model.TypePing)
			for _, x := range about {
				y := l.node(x.name)
				m.Gossip = append(m.Gossip, model.GossipEntry{Node: y.ID, IP: y.Addr.IP, Port: 7000, BusPort: 17000, Flags: model.FlagPrimary | flags})
			}
			l.recv(from, m)
			return model.Recv{Link: l.in[nid(from)], Msg: m, PeerIP: l.node(from).Addr.IP}
		}
		var again []model.Recv
		for _, x := range beyond {
			again = append(again, ping(x.name, here, model.FlagPFail))
		}
		well := []model.Recv{ping(here[0].name, here[1:1+n/10], 0)}
		for _, c := range []struct {
			name  string
			pings []model.Recv
		}{{"beyond", again}, {"here", well}} {
			b.Run(fmt.Sprintf("%d/%s", n, c.name), func(b *testing.B) {
				b.ReportAllocs()
				for i := 0; b.Loop(); i++ {
					l.m.Step(l.times(), c.pings[i%len(c.pings)])
					l.m.Ready()
				}
			})
		}
	}
}
