package protocol

import (
	"math/rand/v2"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/testkit/testlimit"
)

// Whatever arrives, in whatever order, on whatever link: the machine does not
// panic and its state stays consistent; epochs never fall (invariants 3, 8, 23).
// Senders are members, strangers and the node itself; every field is drawn, with
// a liking for values that mean something.
func TestHostileMessages(t *testing.T) {
	seeds := uint64(40)
	if testlimit.Short() {
		seeds = 8
	}
	for seed := range seeds {
		hostile(t, seed, 600)
	}
}

func FuzzHostileMessages(f *testing.F) {
	f.Add(uint64(1))
	f.Fuzz(func(t *testing.T, seed uint64) { hostile(t, seed, 200) })
}

func hostile(t *testing.T, seed uint64, steps int) {
	r := rand.New(rand.NewPCG(seed, 5))
	var l *lab
	switch r.IntN(3) {
	case 0:
		l = observerLab(t)
	case 1:
		l = candidateLab(t)
	case 2:
		l = newLab(t, []labNode{{name: "a", flags: model.FlagPrimary}})
	}
	names := []string{"a", "b", "c", "d", "e", "f", "r", "s", "x", "y", "z"}
	id := func() model.NodeID {
		switch r.IntN(12) {
		case 0:
			return model.NodeID{}
		case 1:
			return l.m.self.ID
		}
		return nid(names[r.IntN(len(names))])
	}
	epoch := func() uint64 { return l.m.nodes.CurrentEpoch() + uint64(r.IntN(5)) - min(l.m.nodes.CurrentEpoch(), 2) }
	slots := func() *model.SlotSet {
		switch r.IntN(6) {
		case 0:
			return nil
		case 1:
			if n := l.m.nodes.All[r.IntN(len(l.m.nodes.All))]; n.SlotCount > 0 {
				return n.ShareSlots()
			}
			return new(model.SlotSet)
		}
		a := r.IntN(model.SlotCount)
		return slotRange(a, min(a+r.IntN(4000), model.SlotCount-1))
	}
	ip := func() string { return []string{"", "10.0.0.3", "10.0.0.9", "::1"}[r.IntN(4)] }
	for range steps {
		l.now += model.Millis(r.IntN(300))
		before := l.m.nodes.CurrentEpoch()
		reset := false
		switch k := r.IntN(20); {
		case k < 13:
			m := &model.Message{Type: model.Type(r.IntN(int(model.TypeCount) + 1)), Port: uint16(r.IntN(3)), BusPort: uint16(r.IntN(3)),
				CurrentEpoch: epoch(), ConfigEpoch: epoch(), Offset: uint64(r.IntN(200)), Sender: id(), Slots: slots(),
				IP: ip(), Flags: model.Flags(r.Uint32()), MFlags: uint8(r.IntN(8)), Fail: id()}
			if r.IntN(3) == 0 {
				m.ReplicaOf = id()
			}
			for range r.IntN(4) {
				m.Gossip = append(m.Gossip, model.GossipEntry{Node: id(), PongRecvSec: uint32(l.times().Wall / 1000), IP: ip(), BusPort: 7, Flags: model.Flags(r.Uint32())})
			}
			if r.IntN(2) == 0 {
				m.Ext.ShardID = nid("5" + names[r.IntN(len(names))])
			}
			if r.IntN(10) == 0 {
				m.Ext.Forgotten = []model.Forgotten{{Node: id(), TTLSec: r.Uint64()}}
			}
			m.Update = &model.Update{ConfigEpoch: epoch(), Node: id(), Slots: slots()}
			var link model.LinkID
			if len(l.m.LinkStatus(l.times(), nil)) > 0 && r.IntN(4) > 0 {
				n := l.m.nodes.All[r.IntN(len(l.m.nodes.All))]
				if n.Out != nil && r.IntN(2) == 0 {
					link = n.Out.Id
				} else if n.In != nil {
					link = n.In.Id
				}
			}
			if link == 0 {
				l.conns++
				link = model.InboundLink(l.conns)
				l.step(model.Accepted{Link: link})
			}
			if r.IntN(20) == 0 {
				l.step(model.Heard{Link: link})
			}
			l.step(model.Recv{Link: link, Msg: m, PeerIP: ip(), LocalIP: ip()})
		case k < 16:
			l.step(model.Local{ReplOffset: uint64(r.IntN(200)), PrimaryLinkUp: r.IntN(2) == 0, PrimaryLinkAge: model.Millis(r.IntN(3)*1000 - 1000)})
			l.step(model.Tick{})
		case k == 16:
			for _, n := range l.m.nodes.All {
				if n.Out != nil {
					if r.IntN(2) == 0 {
						l.step(model.LinkUp{Link: n.Out.Id})
					} else {
						l.step(model.LinkDown{Link: n.Out.Id, Refused: r.IntN(2) == 0})
					}
					break
				}
			}
		case k == 17:
			l.step(model.Done{ID: uint64(r.IntN(5))})
		default:
			slot := r.IntN(model.SlotCount)
			cmds := []model.Command{
				model.Meet{IP: "10.0.0.8", Port: 7000}, model.Forget{Node: text(id())}, model.Replicate{Node: text(id())}, model.Failover{Mode: model.FailoverMode(r.IntN(3))},
				model.AddSlots{Slots: []int{slot}}, model.DelSlots{Slots: []int{slot}}, model.FlushSlots{}, model.BumpEpoch{},
				model.SetSlot{Slot: slot, Action: model.SlotAction(r.IntN(4)), Node: text(id()), Propagated: r.IntN(2) == 0},
				model.SetConfigEpoch{Epoch: int64(r.IntN(9))}, model.Reset{Hard: r.IntN(2) == 0}, model.KillLinks{Node: text(id()), To: true, From: true},
			}
			c := cmds[r.IntN(len(cmds))]
			rs, ok := c.(model.Reset)
			reset = ok && rs.Hard
			l.admin(c)
		}
		if l.m.nodes.CurrentEpoch() < before && !reset {
			t.Fatalf("seed %d: currentEpoch fell from %d to %d", seed, before, l.m.nodes.CurrentEpoch())
		}
		l.m.View()
		l.sent, l.tasks, l.dials = nil, nil, nil
	}
}
