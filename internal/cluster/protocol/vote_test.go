package protocol

import (
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// The voter is primary a with b, c as fellow primaries; r is a replica of c.
func voterLab(t *testing.T, tune ...func(*model.Settings)) *lab {
	return newLab(t, []labNode{
		{name: "a", flags: model.FlagPrimary, epoch: 1, slots: third(0)},
		{name: "b", flags: model.FlagPrimary, epoch: 2, slots: third(1)},
		{name: "c", flags: model.FlagPrimary, epoch: 3, slots: third(2)},
		{name: "r", flags: model.FlagReplica, primary: "c"},
		{name: "s", flags: model.FlagReplica, primary: "c"},
		{name: "e", flags: model.FlagPrimary}, // no slots
	}, tune...)
}

func (l *lab) fail(name string) {
	m := l.msg("b", model.TypeFail)
	m.Fail = nid(name)
	l.recv("b", m)
}

// request is r's request for epoch 11, as it should be.
func (l *lab) request(from string) *model.Message {
	m := l.msg(from, model.TypeAuthRequest)
	m.CurrentEpoch = l.m.nodes.CurrentEpoch() + 1
	return m
}

// Each reason to refuse, alone, refuses; without it the vote is
// given, saved with sync, and names the epoch.
func TestVote(t *testing.T) {
	tests := []struct {
		name  string
		setup func(l *lab) (from string, msg *model.Message)
		deny  string // event, "" = granted, "silent" = no event, no vote
	}{
		{"granted for a failed primary", func(l *lab) (string, *model.Message) {
			l.fail("c")
			return "r", l.request("r")
		}, ""},
		{"old epoch", func(l *lab) (string, *model.Message) {
			l.fail("c")
			m := l.request("r")
			m.CurrentEpoch = l.m.nodes.CurrentEpoch() - 1
			return "r", m
		}, "older than ours"},
		{"already voted in this epoch", func(l *lab) (string, *model.Message) {
			l.fail("c")
			l.recv("s", l.request("s"))
			if len(l.sentOf(model.TypeAuthAck)) != 1 {
				l.t.Fatalf("the first request got no vote")
			}
			l.sent = nil
			m := l.request("r")
			m.CurrentEpoch = l.m.nodes.CurrentEpoch()
			return "r", m
		}, "already voted"},
		{"requester is a primary", func(l *lab) (string, *model.Message) {
			l.fail("c")
			return "e", l.request("e")
		}, "it is a primary"},
		{"primary of requester unknown", func(l *lab) (string, *model.Message) {
			l.m.nodes.SetPrimary(l.node("r"), nil)
			l.node("r").Primary = nil
			return "r", l.request("r")
		}, "primary is unknown"},
		{"primary of requester up", func(l *lab) (string, *model.Message) {
			return "r", l.request("r")
		}, "primary is up"},
		{"primary up, but vote forced", func(l *lab) (string, *model.Message) {
			m := l.request("r")
			m.MFlags |= model.MFlagForceAck
			return "r", m
		}, ""},
		{"claims a slot with a newer owner", func(l *lab) (string, *model.Message) {
			l.fail("c")
			m := l.request("r")
			s := *m.Slots
			s.Add(model.SlotCount / 2) // b's, epoch 2
			m.Slots, m.ConfigEpoch = &s, 1
			return "r", m
		}, "newer owner"},
		{"claims an unclaimed slot of a newer owner", func(l *lab) (string, *model.Message) {
			l.fail("c")
			m := l.request("r")
			s := *m.Slots
			s.Add(model.SlotCount / 2)
			o := l.m.slots.Table.Owner(model.SlotCount / 2)
			l.m.slots.Claims.Claim(o, o.ConfigEpoch, o.Slots.Without(slotRange(model.SlotCount/2, model.SlotCount/2)))
			m.Slots, m.ConfigEpoch = &s, 1
			for i := range model.SlotCount {
				if l.m.slots.Table.Owner(i) == l.node("c") {
					l.node("c").ConfigEpoch = 1
				}
			}
			return "r", m
		}, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l := voterLab(t)
			from, msg := tt.setup(l)
			l.syncs = 0
			l.tasks = nil
			l.recv(from, msg)
			acks := l.sentOf(model.TypeAuthAck)
			if tt.deny == "" {
				if len(acks) != 1 || acks[0].Link != l.out[nid(from)] {
					t.Fatalf("%d votes, want one on the requester's link; tasks %v", len(acks), l.tasks)
				}
				if l.syncs == 0 {
					t.Errorf("vote not saved with sync")
				}
				if l.m.nodes.LastVoteEpoch != msg.CurrentEpoch || acks[0].Msg.CurrentEpoch != msg.CurrentEpoch {
					t.Errorf("lastVoteEpoch %d, ack epoch %d, want %d", l.m.nodes.LastVoteEpoch, acks[0].Msg.CurrentEpoch, msg.CurrentEpoch)
				}
				return
			}
			if len(acks) != 0 {
				t.Errorf("vote given, want refusal %q", tt.deny)
			}
			if !l.said("vote refused: ") || !l.said(tt.deny) {
				t.Errorf("no event %q in %v", tt.deny, l.tasks)
			}
		})
	}
}

// Replicas and primaries without slots never vote.
func TestVoteOnlyOfVotingPrimaries(t *testing.T) {
	for _, self := range []labNode{
		{name: "a", flags: model.FlagPrimary},
		{name: "a", flags: model.FlagReplica, primary: "b"},
	} {
		l := newLab(t, []labNode{
			self,
			{name: "b", flags: model.FlagPrimary, epoch: 2, slots: third(1)},
			{name: "c", flags: model.FlagPrimary, epoch: 3, slots: third(2)},
			{name: "r", flags: model.FlagReplica, primary: "c"},
		})
		l.fail("c")
		l.recv("r", l.request("r"))
		if n := len(l.sentOf(model.TypeAuthAck)); n != 0 {
			t.Errorf("%04x gave %d votes", uint16(self.flags), n)
		}
	}
}

// With VoteSpacing a second vote about one primary waits 2T; without
// it the next epoch is enough.
func TestVoteSpacing(t *testing.T) {
	for _, spacing := range []bool{false, true} {
		l := voterLab(t, func(s *model.Settings) { s.VoteSpacing = spacing })
		l.fail("c")
		l.recv("r", l.request("r"))
		l.now += 2*testTimeout - 1
		l.recv("s", l.request("s"))
		want := 2
		if spacing {
			want = 1
		}
		if n := len(l.sentOf(model.TypeAuthAck)); n != want {
			t.Errorf("VoteSpacing %v: %d votes within 2T, want %d", spacing, n, want)
		}
		l.now++
		l.recv("s", l.request("s"))
		if n := len(l.sentOf(model.TypeAuthAck)); n != want+1 {
			t.Errorf("VoteSpacing %v: %d votes after 2T, want %d", spacing, n, want+1)
		}
	}
}

// A refusal for stale slots teaches the requester.
func TestRefusedVoteSendsUpdate(t *testing.T) {
	l := voterLab(t)
	l.fail("c")
	m := l.request("r")
	s := *m.Slots
	s.Add(model.SlotCount / 2)
	m.Slots, m.ConfigEpoch = &s, 1
	l.recv("r", m)
	up := l.sentOf(model.TypeUpdate)
	if len(up) != 1 || up[0].Link != l.out[nid("r")] {
		t.Fatalf("updates: %v, want one to r", up)
	}
	if u := up[0].Msg.Update; u.ConfigEpoch < 2 || u.Slots.Empty() {
		t.Errorf("update %+v", u)
	}
}

// The candidate is replica a of failed primary c, with voters b, d, f and its
// sibling s.
func candidateLab(t *testing.T, tune ...func(*model.Settings)) *lab {
	q := model.SlotCount / 4
	return newLab(t, []labNode{
		{name: "a", flags: model.FlagReplica, primary: "c"},
		{name: "b", flags: model.FlagPrimary, epoch: 2, slots: slotRange(0, q-1)},
		{name: "c", flags: model.FlagPrimary, epoch: 3, slots: slotRange(q, 2*q-1)},
		{name: "d", flags: model.FlagPrimary, epoch: 4, slots: slotRange(2*q, 3*q-1)},
		{name: "f", flags: model.FlagPrimary, epoch: 5, slots: slotRange(3*q, model.SlotCount-1)},
		{name: "s", flags: model.FlagReplica, primary: "c"},
		{name: "e", flags: model.FlagPrimary},
	}, tune...)
}

// elect runs until the request for votes left and returns the time it took.
func (l *lab) elect() model.Millis {
	l.t.Helper()
	start := l.now
	for range 200 {
		if len(l.sentOf(model.TypeAuthRequest)) > 0 {
			return l.now - start
		}
		l.step(model.Local{ReplOffset: 100, PrimaryLinkAge: 0})
		l.run(model.TickPeriod)
	}
	l.t.Fatalf("no request for votes: auth=%d now=%d sent=%v stalled=%q flags=%04x %v", l.m.authTime, l.now, l.m.authSent, l.m.stalled, l.m.self.Primary.Flags, l.tasks)
	return 0
}

// What counts as a vote, and that exactly the quorum wins.
func TestCountVotes(t *testing.T) {
	l := candidateLab(t)
	l.fail("c")
	l.elect()
	epoch := l.m.authEpoch
	reqs := l.sentOf(model.TypeAuthRequest)
	if len(reqs) != 6 {
		t.Errorf("%d requests, want one to each of 6 nodes", len(reqs))
	}
	if r := reqs[0].Msg; r.CurrentEpoch != 11 || r.ConfigEpoch != 3 || !r.Slots.Equal(l.node("c").Slots) || r.MFlags&model.MFlagForceAck != 0 {
		t.Errorf("request has epochs %d, %d", r.CurrentEpoch, r.ConfigEpoch)
	}
	if l.syncs == 0 {
		t.Errorf("the new epoch was not synced")
	}
	ack := func(from string, e uint64) {
		m := l.msg(from, model.TypeAuthAck)
		m.CurrentEpoch = e
		l.recv(from, m)
	}
	ack("s", epoch)   // a replica
	ack("e", epoch)   // no slots
	ack("b", epoch-1) // an older election
	ack("b", epoch)
	ack("b", epoch) // twice the same voter
	ack("d", epoch)
	if !l.m.self.IsReplica() {
		t.Fatalf("promoted with 2 of 4 votes")
	}
	l.clear()
	ack("f", epoch) // quorum of 4 is 3: no tick in between
	s := l.m.self
	if !s.IsPrimary() || s.ConfigEpoch != epoch || s.SlotCount != model.SlotCount/4 || l.node("c").SlotCount != 0 {
		t.Fatalf("not promoted with 3 of 4 votes")
	}
	if !l.promoted {
		t.Errorf("replication goes on")
	}
	if l.syncs == 0 {
		t.Errorf("promotion not synced")
	}
	pongs := 0
	for _, e := range l.sentOf(model.TypePong) {
		if e.Msg.ConfigEpoch == epoch && e.Msg.Slots.Len() == model.SlotCount/4 && e.Msg.ReplicaOf.IsZero() {
			pongs++
		}
	}
	if pongs != 6 {
		t.Errorf("%d PONGs announce the promotion, want 6", pongs)
	}
}

// The delay is 500 ms, a random part below 500, 1000 ms a rank; equal
// offsets are ordered by id; the rank follows news.
func TestElectionDelay(t *testing.T) {
	for _, tt := range []struct {
		name   string
		offset uint64 // of sibling s; self has 100
		sib    model.Flags
		min    model.Millis
	}{
		{"best offset", 99, 0, 500},
		{"equal offset, smaller id", 100, 0, 500},
		{"sibling ahead", 101, 0, 1500},
		{"sibling ahead but never elected", 101, model.FlagNoFailover, 500},
	} {
		l := candidateLab(t)
		l.node("s").Offset = tt.offset
		l.node("s").Flags |= tt.sib
		l.fail("c")
		got := l.elect()
		if max := tt.min + 500 + 2*model.TickPeriod; got < tt.min || got > max {
			t.Errorf("%s: asked after %d ms, want %d to %d", tt.name, got, tt.min, max)
		}
	}
	l := candidateLab(t)
	l.node("s").Offset = 99
	l.fail("c")
	l.run(200)
	at := l.m.authTime
	l.node("s").Offset = 200
	l.run(model.TickPeriod)
	if l.m.authTime != at+1000 {
		t.Errorf("news of a better sibling moved the election by %d ms, want 1000", l.m.authTime-at)
	}
	l.node("s").Offset = 10
	l.run(model.TickPeriod)
	if l.m.authTime != at {
		t.Errorf("the delay was not taken back")
	}
}

// With all offsets known there is nothing to wait for. The request does not force the votes.
func TestEarlyElection(t *testing.T) {
	for _, tt := range []struct {
		name       string
		ours, sibs uint64
		knows      bool // the sibling knows of the failure
		tune       func(l *lab)
		early      bool
	}{
		{"all know, most data", 100, 99, true, nil, true},
		{"all know, equal data, smaller id", 100, 100, true, nil, true},
		{"the sibling has not said that it knows", 100, 99, false, nil, false},
		{"less data", 100, 101, true, nil, false},
		{"no data", 0, 0, true, nil, false},
		{"another shard is about to fail", 100, 99, true, func(l *lab) {
			l.node("e").Flags ^= model.FlagPrimary | model.FlagReplica
			l.m.nodes.SetPrimary(l.node("e"), l.node("b"))
			l.node("b").Shard, l.m.self.Shard = nid("1"), nid("2")
			l.node("b").Flags |= model.FlagPFail
		}, false},
		{"a fixed delay", 100, 99, true, func(l *lab) { l.m.env.Cfg.EarlyElection = false }, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			l := candidateLab(t)
			if tt.tune != nil {
				tt.tune(l)
			}
			l.step(model.Local{ReplOffset: tt.ours})
			l.fail("c")
			if tt.knows {
				m := l.msg("s", model.TypePing)
				m.Offset = tt.sibs
				m.Flags |= model.FlagPrimaryFail
				l.recv("s", m)
			}
			asked := l.sentOf(model.TypeAuthRequest)
			if got := len(asked) > 0; got != tt.early {
				t.Fatalf("asked at once: %v, want %v", got, tt.early)
			}
			if tt.early && (asked[0].Msg.MFlags&model.MFlagForceAck != 0 || asked[0].Msg.Flags&model.FlagPrimaryFail == 0) {
				t.Errorf("flags %x, message flags %x", asked[0].Msg.Flags, asked[0].Msg.MFlags)
			}
		})
	}
}

// With a short delay a replica with less data still waits for a sibling of the kinds
// that take half a second or more; a sibling that has said that its primary failed is of
// the quick kind. Redis knows no order among equals.
func TestElectionAfterSlowSibling(t *testing.T) {
	for _, tt := range []struct {
		name     string
		offset   uint64 // the sibling's, which has the smaller id; self has 100
		flags    model.Flags
		min, max model.Millis
	}{
		{"Redis has more", 101, 0, 1100, 1100},
		{"Valkey 8 has more", 101, model.FlagLightPubSub, 1100, 1100},
		{"Valkey 9 has more", 101, model.FlagLightPubSub | model.FlagPrimaryFail, 300, 400},
		{"Redis has as much", 100, 0, 100, 200},
		{"Valkey 8 has as much", 100, model.FlagLightPubSub, 1100, 1100},
		{"Redis has less", 99, 0, 100, 200},
	} {
		l := candidateLab(t, func(s *model.Settings) { s.SetElectionDelay(100) })
		s := l.node("s")
		l.m.self.ID, s.ID = nid("z"), nid("a")
		s.Flags, s.Offset = model.FlagReplica|tt.flags, tt.offset
		l.m.env.Local.ReplOffset = 100
		l.m.self.Primary.Flags |= model.FlagFail
		l.m.schedule(false)
		if got := l.m.authTime - l.m.env.Now.Mono; got < tt.min || got > tt.max {
			t.Errorf("%s: waits %d ms, want %d to %d", tt.name, got, tt.min, tt.max)
		}
		l.m.out.Ready = model.Ready{}
	}
}

// Scheduling tells the siblings the offset, and only them.
func TestElectionTellsSiblings(t *testing.T) {
	l := candidateLab(t)
	l.clear()
	l.step(model.Local{ReplOffset: 100, PrimaryLinkAge: 0})
	l.fail("c")
	l.run(model.TickPeriod)
	n := 0
	for _, e := range l.sentOf(model.TypePong) {
		if e.Link != l.out[nid("s")] || e.Msg.Offset != 100 {
			t.Errorf("PONG to link %d with offset %d", e.Link, e.Msg.Offset)
		}
		n++
	}
	if n != 1 {
		t.Errorf("%d PONGs, want 1", n)
	}
}

// A failed shard with a smaller id delays by 500 ms.
func TestFailedPrimaryRank(t *testing.T) {
	l := candidateLab(t)
	l.m.nodes.SetPrimary(l.node("s"), l.node("b"))
	l.node("b").Shard, l.m.self.Shard = nid("1"), nid("2")
	l.node("c").Shard = nid("2")
	m := l.msg("d", model.TypeFail)
	m.Fail = nid("b")
	l.recv("d", m)
	l.fail("c")
	if got := l.m.failedPrimaryRank(); got != 1 {
		t.Errorf("failed primary rank %d, want 1", got)
	}
	if got := l.elect(); got < 1000 || got > 1700 {
		t.Errorf("asked after %d ms, want 1000 to 1700", got)
	}
}

// When a replica stands at all, when it gives up, when it
// tries again.
func TestElectionConditions(t *testing.T) {
	for _, tt := range []struct {
		name string
		tune func(*model.Settings)
		prep func(l *lab)
		age  model.Millis
		want bool
	}{
		{"failed primary", nil, nil, 0, true},
		{"primary only suspected", nil, func(l *lab) { l.node("c").Flags = l.node("c").Flags&^model.FlagFail | model.FlagPFail }, 0, false},
		{"failover switched off", func(s *model.Settings) { s.ReplicaNoFailover = true }, nil, 0, false},
		{"module forbids it", func(s *model.Settings) { s.ModuleNoFailover = true }, nil, 0, false},
		{"primary without slots", nil, func(l *lab) { l.m.slots.Table.UnbindAll(l.node("c")) }, 0, true},
		{"primary without slots, Redis", func(s *model.Settings) { s.SlotlessFailover = false }, func(l *lab) { l.m.slots.Table.UnbindAll(l.node("c")) }, 0, false},
		{"data age at the limit", nil, nil, 10*testTimeout + 10000 + testTimeout, true},
		{"data age above the limit", nil, nil, 10*testTimeout + 10000 + testTimeout + 1000, false},
		{"data age without limit", func(s *model.Settings) { s.ReplicaValidityFactor = 0 }, nil, 1 << 40, true},
		{"never had data", nil, nil, -1, false},
		{"data of another shard", func(s *model.Settings) { s.ReplicaValidityFactor = 0 }, func(l *lab) { l.unsynced = true }, 0, false},
		{"never had data, no limit", func(s *model.Settings) { s.ReplicaValidityFactor = 0 }, nil, -1, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var tune []func(*model.Settings)
			if tt.tune != nil {
				tune = append(tune, tt.tune)
			}
			l := candidateLab(t, tune...)
			l.fail("c")
			if tt.prep != nil {
				tt.prep(l)
			}
			l.clear()
			for range 30 {
				l.step(model.Local{ReplOffset: 100, PrimaryLinkAge: tt.age, Unsynced: l.unsynced})
				l.run(model.TickPeriod)
			}
			if got := len(l.sentOf(model.TypeAuthRequest)) > 0; got != tt.want {
				t.Errorf("asked for votes: %v, want %v; %v", got, tt.want, l.tasks)
			}
		})
	}
}

// Nothing that a replica hears begins an election that a setting forbids.
func TestForbiddenElectionAndNews(t *testing.T) {
	for name, tune := range map[string]func(s *model.Settings){
		"allowed": func(s *model.Settings) {}, "module": func(s *model.Settings) { s.ModuleNoFailover = true }, "replica": func(s *model.Settings) { s.ReplicaNoFailover = true },
	} {
		l := candidateLab(t, tune)
		l.fail("c")
		for i := range 30 {
			m := l.msg("s", model.TypePing)
			if i%2 == 0 {
				m.Flags |= model.FlagPrimaryFail
			}
			l.recv("s", m)
			l.run(model.TickPeriod)
		}
		if asked := len(l.sentOf(model.TypeAuthRequest)) > 0; asked != (name == "allowed") {
			t.Errorf("%s: asked for votes: %v", name, asked)
		}
	}
}

// An election that wins no votes expires after max(2T, 2000) ms and a new one,
// with a new epoch, comes after twice that; with RetryWithinTimeout both within T.
func TestElectionRetry(t *testing.T) {
	for _, fast := range []bool{false, true} {
		l := candidateLab(t, func(s *model.Settings) { s.RetryWithinTimeout = fast })
		wait, next := 2*testTimeout, 4*testTimeout
		if fast {
			wait, next = testTimeout/4, testTimeout/4
		}
		l.retry(wait, next)
	}
}

func (l *lab) retry(wait, next model.Millis) {
	t := l.t
	l.fail("c")
	l.elect()
	first, at := l.m.authEpoch, l.m.authTime
	l.clear()
	for l.now <= at+wait {
		l.step(model.Local{ReplOffset: 100, PrimaryLinkAge: 0})
		l.run(model.TickPeriod)
	}
	for _, from := range []string{"b", "d", "f"} { // too late
		m := l.msg(from, model.TypeAuthAck)
		m.CurrentEpoch = first
		l.recv(from, m)
	}
	if !l.m.self.IsReplica() {
		t.Fatalf("votes counted after the election expired")
	}
	l.elect()
	if l.m.authEpoch <= first {
		t.Errorf("second election has epoch %d, the first had %d", l.m.authEpoch, first)
	}
	if d := l.m.authTime - at; d < next+500 || d > next+1000+4*model.TickPeriod {
		t.Errorf("second election %d ms after the first, want about %d", d, next+750)
	}
}

// A newer claim seen meanwhile cancels the election.
func TestElectionCancelledByNewerEpoch(t *testing.T) {
	l := candidateLab(t)
	l.fail("c")
	l.elect()
	m := l.msg("b", model.TypePing)
	m.CurrentEpoch, m.ConfigEpoch = 40, 40
	l.recv("b", m)
	if l.m.authSent && l.m.authTime != 0 && l.m.authEpoch <= 40 {
		t.Errorf("election still on")
	}
	for _, from := range []string{"b", "d", "f"} {
		l.recv(from, l.msg(from, model.TypeAuthAck))
	}
	if !l.m.self.IsReplica() {
		t.Errorf("promoted by votes of a cancelled election")
	}
}

// Invariant 4: the quorum of an election does not fall while it runs, and a
// demoted primary keeps its seat until its successor claims the slots.
func TestQuorumDoesNotDip(t *testing.T) {
	l := candidateLab(t)
	l.fail("c")
	l.elect()
	epoch := l.m.authEpoch
	for _, n := range []string{"b", "d"} { // both say: replica of a node of our shard
		l.node(n).Shard = l.node("e").Shard
		m := l.msg(n, model.TypePing)
		m.ReplicaOf, m.Slots = nid("e"), nil
		l.recv(n, m)
		if !l.node(n).IsReplica() || l.node(n).SlotCount == 0 {
			t.Fatalf("%s is not a demoted node with slots", n)
		}
	}
	if l.m.slots.Table.Size() != 4 {
		t.Errorf("size %d while two seats wait for their successor, want 4", l.m.slots.Table.Size())
	}
	l.admin(model.DelSlots{Slots: slotList(l.node("b").Slots)}) // now two seats go for good
	l.admin(model.DelSlots{Slots: slotList(l.node("d").Slots)})
	if l.m.slots.Table.Size() != 2 {
		t.Errorf("size %d, want 2", l.m.slots.Table.Size())
	}
	m := l.msg("f", model.TypeAuthAck)
	m.CurrentEpoch = epoch
	l.recv("f", m)
	m = l.msg("c", model.TypeAuthAck)
	m.CurrentEpoch = epoch
	l.recv("c", m)
	if !l.m.self.IsReplica() {
		t.Errorf("won with 2 votes an election that began with a quorum of 3")
	}
}

func slotList(s *model.SlotSet) (list []int) {
	for slot := range s.All() {
		list = append(list, slot)
	}
	return list
}

// A node that is to follow another and is promoted before the driver has heard of it
// follows nobody.
func TestPromotionVoidsFollow(t *testing.T) {
	l := newLab(t, []labNode{
		{name: "r", flags: model.FlagReplica, primary: "a"},
		{name: "a", flags: model.FlagPrimary, epoch: 1, slots: third(0)},
		{name: "b", flags: model.FlagPrimary, epoch: 2, slots: third(1)},
		{name: "c", flags: model.FlagPrimary, epoch: 3, slots: third(2)},
	})
	l.m.follow(false)
	l.m.startManual(model.FailoverTakeover)
	rd := l.m.Ready()
	for _, e := range rd.Tasks {
		if _, ok := e.(model.Follow); ok {
			t.Errorf("promoted %v, and told to follow", rd.Promote)
		}
	}
	if !rd.Promote {
		t.Error("not promoted")
	}
}
