package protocol

import (
	"fmt"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// earlyCandidate returns a replica that has asked for votes without a delay.
func earlyCandidate(t *testing.T) *lab {
	l := candidateLab(t)
	l.fail("c")
	m := l.msg("s", model.TypePing)
	m.Offset = 99
	m.Flags |= model.FlagPrimaryFail
	l.recv("s", m)
	if len(l.sentOf(model.TypeAuthRequest)) == 0 {
		t.Fatal("no early election")
	}
	return l
}

// A replica's FAIL may be outdated, so its requests must leave the decision to the voters.
func TestAutomaticElectionForcesNoVote(t *testing.T) {
	l := earlyCandidate(t)
	l.run(testTimeout)
	l.admin(model.Failover{}) // the primary never agrees to it
	l.run(testTimeout)
	for _, e := range l.sentOf(model.TypeAuthRequest) {
		if e.Msg.MFlags&model.MFlagForceAck != 0 {
			t.Fatalf("the request of epoch %d has FORCEACK", e.Msg.CurrentEpoch)
		}
	}
}

func TestSilenceIsCountedFromTheLastMessage(t *testing.T) {
	l := earlyCandidate(t)
	l.run(testTimeout)
	primary := l.m.self.Primary
	primary.PongRecv, primary.DataRecv = l.now-900, l.now-300
	if got := l.m.whyElected(); !strings.Contains(got, "silent for 0.3 s") {
		t.Errorf("the log says %q", got)
	}
}

// Voters that got an early request before the FAIL message get it once more.
func TestEarlyRequestIsRepeated(t *testing.T) {
	l := earlyCandidate(t)
	epoch := l.m.authEpoch
	l.recv("b", l.msg("b", model.TypeAuthAck))
	l.clear()
	l.run(3 * model.TickPeriod)
	again := l.sentOf(model.TypeAuthRequest)
	if len(again) != 2 {
		t.Fatalf("%d requests, want one each to d and f", len(again))
	}
	for i, name := range []string{"d", "f"} {
		if e := again[i]; e.Link != l.out[nid(name)] || e.Msg.CurrentEpoch != epoch {
			t.Errorf("request on link %d in epoch %d, want one to %s in epoch %d", e.Link, e.Msg.CurrentEpoch, name, epoch)
		}
		l.recv(name, l.msg(name, model.TypeAuthAck))
	}
	if !l.promoted {
		t.Error("not elected")
	}
}

// Votes elect a replica if they take less than the two node timeouts that Redis allows them.
func TestSlowVotes(t *testing.T) {
	for _, tt := range []struct {
		delay, within model.Millis
		manual        bool
	}{
		{700, 3000, false},
		{2*testTimeout - 200, 5 * testTimeout, false},
		{2200, 4500, true},
	} {
		t.Run(fmt.Sprint(tt.delay), func(t *testing.T) {
			l := candidateLab(t, func(s *model.Settings) { s.AllowReplicaMigration = false })
			if tt.manual {
				l.admin(model.Failover{Mode: model.FailoverForce})
			} else {
				l.fail("c")
			}
			l.elect()
			votesDue := map[model.Millis]uint64{}
			for end := l.now + tt.within; l.now < end && !l.promoted; {
				for _, e := range l.sentOf(model.TypeAuthRequest) {
					votesDue[l.now+tt.delay] = e.Msg.CurrentEpoch
				}
				l.sent = nil
				l.run(model.TickPeriod)
				if epoch, due := votesDue[l.now]; due {
					for _, from := range []string{"b", "d", "f"} {
						m := l.msg(from, model.TypeAuthAck)
						m.CurrentEpoch = epoch
						l.recv(from, m)
					}
				}
			}
			if !l.promoted {
				t.Errorf("not elected after %d ms and %d elections", tt.within, len(votesDue))
			}
		})
	}
}

// Without any vote the wait doubles up to two node timeouts. The next failure begins with the
// short wait again.
func TestElectionBackoff(t *testing.T) {
	l := candidateLab(t, func(s *model.Settings) {
		s.SetElectionDelay(0)
		s.EarlyElection, s.AllowReplicaMigration = false, false
	})
	for range 2 {
		l.fail("c")
		l.elect()
		for _, want := range []model.Millis{testTimeout / 4, testTimeout / 2, testTimeout, 2 * testTimeout, 2 * testTimeout} {
			l.clear()
			if got := l.elect(); got != want+model.TickPeriod {
				t.Fatalf("next election after %d ms, want %d", got, want+model.TickPeriod)
			}
		}
		l.pong("c")
		l.run(model.TickPeriod)
		l.clear()
	}
}

// A replica that could not apply a write waits for its primary or for the operator.
func TestReplicaThatMissedWrites(t *testing.T) {
	l := candidateLab(t, func(s *model.Settings) { s.AllowReplicaMigration = false })
	l.step(model.Local{ReplOffset: 100, MissedWrites: true})
	l.fail("c")
	l.run(2 * testTimeout)
	if len(l.sentOf(model.TypeAuthRequest)) > 0 || !l.said("has missed writes") {
		t.Fatalf("asked for votes, or did not say why not: %v", l.tasks)
	}
	l.admin(model.Failover{Mode: model.FailoverForce})
	if len(l.sentOf(model.TypeAuthRequest)) == 0 {
		t.Error("no election on FORCE")
	}
}

// A voter's vote may arrive before any other news of its own promotion.
func TestVoteOfAJustPromotedVoterCounts(t *testing.T) {
	for _, predecessorVoted := range []bool{false, true} {
		l := newLab(t, []labNode{
			{name: "a", flags: model.FlagMyself | model.FlagReplica, primary: "b"},
			{name: "b", flags: model.FlagPrimary, epoch: 1, slots: third(0)},
			{name: "c", flags: model.FlagPrimary, epoch: 2, slots: third(1)},
			{name: "d", flags: model.FlagPrimary, epoch: 3, slots: third(2)},
			{name: "e", flags: model.FlagReplica, primary: "d"},
		})
		l.m.nodes.ResetEpochs()
		l.m.nodes.RaiseEpoch(4) // in which e has won
		l.admin(model.Failover{Mode: model.FailoverForce})
		l.elect()
		first := "c"
		if predecessorVoted {
			first = "d"
		}
		l.recv(first, l.msg(first, model.TypeAuthAck))
		vote := l.msg("e", model.TypeAuthAck)
		vote.ReplicaOf, vote.ConfigEpoch, vote.Flags = model.NodeID{}, 4, model.FlagPrimary|model.FlagMyself
		l.recv("e", vote)
		if l.promoted == predecessorVoted {
			t.Errorf("with the votes of %s and e: elected = %v", first, l.promoted)
		}
	}
}

// A replica waits for the election of a sibling that has as much data, but not for each of its attempts.
func TestReplicaWaitsForTheElectionOfItsSibling(t *testing.T) {
	for offset, waits := range map[uint64]bool{99: false, 100: true, 101: true} {
		l := candidateLab(t, func(s *model.Settings) {
			s.SetElectionDelay(50)
			s.EarlyElection, s.AllowReplicaMigration = false, false
		})
		l.fail("c")
		began := l.now
		for len(l.sentOf(model.TypeAuthRequest)) == 0 && l.now < began+testTimeout {
			request := l.msg("s", model.TypeAuthRequest)
			request.Offset = offset
			request.Flags |= model.FlagPrimaryFail
			l.recv("s", request)
			l.run(model.TickPeriod)
		}
		if took := l.now - began; (took >= testTimeout/4) != waits || took > testTimeout/2 {
			t.Errorf("beside a candidate with offset %d, the election began after %d ms", offset, took)
		}
	}
}

// A promotion would drop the writes that a replica has received and not yet applied.
func TestReplicaCatchesUpBeforeItStands(t *testing.T) {
	l := candidateLab(t, func(s *model.Settings) { s.AllowReplicaMigration = false })
	l.step(model.Local{ReplOffset: 100, CatchingUp: true})
	l.fail("c")
	l.run(testTimeout)
	if len(l.sentOf(model.TypeAuthRequest)) > 0 {
		t.Fatal("asked for votes")
	}
	l.step(model.Local{ReplOffset: 200})
	l.elect()
}

// During the load its data is incomplete too, but the advice for that, TAKEOVER, would drop those writes.
func TestReplicaThatCatchesUpAdvisesNoTakeover(t *testing.T) {
	l := candidateLab(t, func(s *model.Settings) { s.AllowReplicaMigration, s.SyncGuard = false, true })
	l.step(model.Local{Unsynced: true, CatchingUp: true})
	l.fail("c")
	l.run(testTimeout)
	if want := "applying the writes that arrived during the full sync"; l.m.stalled != want {
		t.Errorf("the replica says %q, want %q", l.m.stalled, want)
	}
}

// A primary takes its first slots and dies. The voters have heard of the slots, but its replica has not.
func TestSuccessorLearnsOfFirstSlots(t *testing.T) {
	w := newCluster(t, []int{1, 0, 0, 0}, func(_ int, s *model.Settings) { s.AllowReplicaMigration = false })
	p, r := w.peers[0], w.peers[4]
	slots := p.m.self.ShareSlots()
	w.peers[1].must(model.TakeSlots{Slots: slots, From: w.id(0)})
	w.run(2 * testTimeout)
	w.cut[[2]int{0, 4}] = true
	p.must(model.TakeSlots{Slots: slots, From: w.id(1)})
	w.run(2 * model.TickPeriod)
	w.crash(0)
	w.until(20*testTimeout, "the replica serves the slots", func() bool { return r.serves() && r.m.self.Slots.Has(0) })
}

// A manual failover has little time, so its first lost election is repeated soon.
func TestManualFailoverEndsTheBackoff(t *testing.T) {
	l := candidateLab(t, func(s *model.Settings) {
		s.SetElectionDelay(0)
		s.EarlyElection, s.AllowReplicaMigration = false, false
	})
	l.fail("c")
	for range 4 {
		l.clear()
		l.elect()
	}
	l.admin(model.Failover{Mode: model.FailoverForce})
	l.clear()
	if got, want := l.elect(), testTimeout/4+model.TickPeriod; got != want {
		t.Fatalf("next election after %d ms, want %d", got, want)
	}
}
