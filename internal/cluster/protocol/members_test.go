package protocol

import (
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// compactLab has node a with three peers, of which b has announced the compact bus.
func compactLab(t *testing.T) *lab {
	l := newLab(t, []labNode{
		{name: "a", flags: model.FlagPrimary, slots: third(0)}, {name: "d", flags: model.FlagPrimary, slots: third(1)},
		{name: "b", flags: model.FlagPrimary, slots: third(2)}, {name: "c", flags: model.FlagPrimary},
	}, func(s *model.Settings) { s.CompactBus = true })
	l.clear()
	return l
}

// compactPing sends a PING from b with a digest, and returns the answer.
func (l *lab) compactPing(digest uint64, times ...model.PongTime) model.Envelope {
	l.clear()
	ping := l.msg("b", model.TypePing)
	ping.Features, ping.MFlags, ping.Digest, ping.PongTimes = model.FeatureCompact, model.MFlagExtData, digest, times
	l.recv("b", ping)
	return l.sentOf(model.TypePong)[0]
}

func TestShortGossipNeedsEqualDigests(t *testing.T) {
	l := compactLab(t)
	digest := l.digest()
	short := 0
	for range 10 { // entries are drawn, and some draws miss
		e := l.compactPing(digest)
		if !e.Compact || e.Msg.Digest != digest || len(e.Msg.Gossip) > 0 {
			t.Fatalf("equal digests: %+v", e.Msg)
		}
		for _, p := range e.Msg.PongTimes {
			if short++; p.Rank != 2 && p.Rank != 3 {
				t.Fatalf("rank %d is neither c nor d", p.Rank)
			}
		}
	}
	full := 0
	for range 10 {
		e := l.compactPing(digest + 1)
		if full += len(e.Msg.Gossip); len(e.Msg.PongTimes) > 0 {
			t.Fatalf("different digests: %+v", e.Msg)
		}
	}
	if short == 0 || full == 0 {
		t.Errorf("%d short and %d full entries", short, full)
	}

	// The node is restarted as an older version.
	l.clear()
	l.recv("b", l.msg("b", model.TypePing))
	if e := l.sentOf(model.TypePong)[0]; e.Compact || e.Msg.Digest != 0 || len(e.Msg.PongTimes) > 0 {
		t.Errorf("to a node without the feature: %+v", e)
	}
}

func TestShortGossipWithdrawsReports(t *testing.T) {
	l := compactLab(t)
	d, now := l.node("d"), uint32(l.times().Wall/1000)
	l.gossip("b", "d", model.FlagPrimary|model.FlagPFail)
	l.compactPing(l.digest()+1, model.PongTime{Rank: 3, Sec: now})
	l.compactPing(l.digest(), model.PongTime{Rank: 0, Sec: now}, model.PongTime{Rank: 2, Sec: now}, model.PongTime{Rank: 4, Sec: now})
	if d.Reports() != 1 {
		t.Fatal("an entry with another digest or rank has withdrawn the report")
	}
	l.compactPing(l.digest(), model.PongTime{Rank: 3, Sec: now})
	if d.Reports() != 0 {
		t.Error("the report stays")
	}
}

// digest returns the digest of the members that the machine sends.
func (l *lab) digest() uint64 { return l.compactPing(0).Msg.Digest }

func TestResetNodeTellsItsShard(t *testing.T) {
	l := compactLab(t)
	for _, flags := range []uint8{0, model.MFlagExtData} {
		l.clear()
		link := model.InboundLink(1000 + uint64(flags))
		l.step(model.Accepted{Link: link})
		l.step(model.Recv{Link: link, Msg: &model.Message{Type: model.TypePing, Sender: nid("f"), Flags: model.FlagPrimary, MFlags: flags}})
		if e := l.sentOf(model.TypePong)[0].Msg.Ext; (e.ShardID == l.m.self.Shard) != (flags != 0) || e.Secret != nil {
			t.Errorf("to a stranger with flags %d: %+v", flags, e)
		}
	}
}
