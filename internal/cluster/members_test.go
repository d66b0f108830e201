package cluster

import "testing"

// compactLab has node a with three peers, of which b has announced the compact bus.
func compactLab(t *testing.T) *lab {
	l := newLab(t, []labNode{
		{name: "a", flags: FlagPrimary, slots: third(0)}, {name: "d", flags: FlagPrimary, slots: third(1)},
		{name: "b", flags: FlagPrimary, slots: third(2)}, {name: "c", flags: FlagPrimary},
	}, func(s *Settings) { s.CompactBus = true })
	l.clear()
	return l
}

// compactPing sends a PING from b with a digest, and returns the answer.
func (l *lab) compactPing(digest uint64, times ...PongTime) Envelope {
	l.clear()
	ping := l.msg("b", TypePing)
	ping.Features, ping.MFlags, ping.Digest, ping.PongTimes = FeatureCompact, MFlagExtData, digest, times
	l.recv("b", ping)
	return l.sentOf(TypePong)[0]
}

func TestShortGossipNeedsEqualDigests(t *testing.T) {
	l := compactLab(t)
	digest := l.m.memberDigest()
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
	l.recv("b", l.msg("b", TypePing))
	if e := l.sentOf(TypePong)[0]; e.Compact || e.Msg.Digest != 0 || len(e.Msg.PongTimes) > 0 {
		t.Errorf("to a node without the feature: %+v", e)
	}
}

func TestShortGossipWithdrawsReports(t *testing.T) {
	l := compactLab(t)
	d, now := l.node("d"), uint32(l.times().Wall/1000)
	l.gossip("b", "d", FlagPrimary|FlagPFail)
	l.compactPing(l.m.memberDigest()+1, PongTime{Rank: 3, Sec: now})
	l.compactPing(l.m.memberDigest(), PongTime{Rank: 0, Sec: now}, PongTime{Rank: 2, Sec: now}, PongTime{Rank: 4, Sec: now})
	if d.accusers != 1 {
		t.Fatal("an entry with another digest or rank has withdrawn the report")
	}
	l.compactPing(l.m.memberDigest(), PongTime{Rank: 3, Sec: now})
	if d.accusers != 0 {
		t.Error("the report stays")
	}
}

func TestDigestFollowsAddresses(t *testing.T) {
	l := compactLab(t)
	before, c := l.m.memberDigest(), l.node("c")
	old := c.addr
	l.m.setAddr(c, Addr{IP: "10.9.9.9", Port: old.Port, BusPort: old.BusPort})
	if l.m.memberDigest() == before {
		t.Error("a new address leaves the digest as it was")
	}
	if l.m.setAddr(c, old); l.m.memberDigest() != before {
		t.Error("the same members have another digest")
	}
}

func TestResetNodeTellsItsShard(t *testing.T) {
	l := compactLab(t)
	for _, flags := range []uint8{0, MFlagExtData} {
		l.clear()
		link := InboundLink(1000 + uint64(flags))
		l.step(Accepted{Link: link})
		l.step(Recv{Link: link, Msg: &Message{Type: TypePing, Sender: nid("f"), Flags: FlagPrimary, MFlags: flags}})
		if e := l.sentOf(TypePong)[0].Msg.Ext; (e.ShardID == l.m.self.shard) != (flags != 0) || e.Secret != nil {
			t.Errorf("to a stranger with flags %d: %+v", flags, e)
		}
	}
}
