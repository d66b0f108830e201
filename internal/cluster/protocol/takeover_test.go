package protocol

import (
	"slices"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol/recovery"
)

var takeover = model.Failover{Mode: model.FailoverTakeover}

// deadPrimary returns a shard whose primary has died. Peer 3 has newer data than peer 4, and neither stands by itself.
func deadPrimary(t *testing.T) (w *world, newer, older *peer) {
	w = newCluster(t, []int{2, 0, 0}, func(i int, s *model.Settings) { s.SafeWrites, s.ReplicaNoFailover = true, i >= 3 })
	w.run(5 * testTimeout)
	newer, older = w.peers[3], w.peers[4]
	newer.status, newer.offset, newer.keys = statusAt(50), 50, map[int]int{0: 1}
	older.status, older.offset, older.keys = statusAt(20), 20, map[int]int{0: 1}
	w.crash(0)
	w.run(3000)
	return w, newer, older
}

// wantPrimary waits until winner is the primary, and checks that loser never is one.
func (w *world) wantPrimary(limit model.Millis, winner, loser *peer) model.Millis {
	w.t.Helper()
	never := func() bool {
		if loser.m.self.IsPrimary() {
			w.t.Fatalf("peer %d has taken over:\n%s", loser.i, w.dump())
		}
		return winner.m.self.IsPrimary()
	}
	took := w.until(limit, "the takeover", never)
	for range 200 {
		w.run(model.TickPeriod)
		never()
	}
	return took
}

func TestTakeoverIsPassedToTheNewerData(t *testing.T) {
	w, newer, older := deadPrimary(t)
	older.must(takeover)
	w.wantPrimary(model.TickPeriod, newer, older)

	reply, err := older.m.Admin(w.times(), model.Failover{Mode: model.FailoverTakeover, Repeated: true})
	if err != nil || reply.Promoted != w.id(3) || older.m.self.Primary != w.sees(4, 3) {
		t.Errorf("the outcome is %+v, %v:\n%s", reply, err, w.dump())
	}
}

func TestTakeoverPassesOverANodeThatCannotTakeIt(t *testing.T) {
	for name, c := range map[string]struct {
		lose  func(w *world, p *peer)
		limit model.Millis
	}{
		"killed":  {func(w *world, p *peer) { w.crash(3) }, recovery.ListenTime},
		"stalled": {func(w *world, p *peer) { p.down = true }, recovery.MinReplicaWait},
		"cut off": {func(w *world, p *peer) { w.partition([]int{3}, []int{1, 2, 4}) }, recovery.MinReplicaWait},
		"without safe writes": {func(w *world, p *peer) {
			p.cfg.SafeWrites = false
			p.m.Configure(w.times(), p.cfg)
		}, recovery.MinReplicaWait},
		"loading for ever": {func(w *world, p *peer) { p.status.Loading = true; w.run(model.TickPeriod) }, recovery.LoadWait},
	} {
		t.Run(name, func(t *testing.T) {
			w, newer, older := deadPrimary(t)
			c.lose(w, newer)
			older.must(takeover)
			w.wantPrimary(c.limit+2*model.TickPeriod, older, newer)
		})
	}
}

// The primary has restarted with incomplete files, has said that it cannot lead, and dies just before the command.
func TestTakeoverLeavesNoChoiceToADeadPrimary(t *testing.T) {
	w := safeShard(t, false)
	for _, i := range []int{0, 3, 4} {
		w.crash(i)
	}
	w.startAt(0, 50)
	w.startAt(3, 10)
	w.run(10 * testTimeout)

	w.crash(0)
	w.peers[3].must(takeover)
	w.until(2*recovery.MinReplicaWait, "the takeover", w.peers[3].m.self.IsPrimary)
}

// The receiver has taken over, and its links break before it can say so.
func TestTakeoverIsCarriedOutOnce(t *testing.T) {
	w, newer, older := deadPrimary(t)
	older.must(takeover)
	for end := w.now + model.TickPeriod; w.now < end && !newer.m.self.IsPrimary(); {
		w.run(1)
	}
	w.partition([]int{3}, []int{1, 2, 4})
	for _, c := range newer.conns {
		w.breakConn(c)
	}
	w.wantPrimary(0, newer, older)
}

func TestTakeoverWaitsForASyncThatIsBeingLoaded(t *testing.T) {
	w, newer, older := deadPrimary(t)
	newer.status.Loading = true
	w.run(model.TickPeriod)
	older.must(takeover)
	w.run(recovery.LoadWait / 2)
	newer.status.Loading = false
	w.wantPrimary(recovery.ListenTime, newer, older)
}

// A node that loads its files accepts connections, and is silent on the bus.
func TestTakeoverWaitsForFilesThatAreBeingLoaded(t *testing.T) {
	for _, probed := range []model.Probed{{Status: model.ReplicaStatus{Loading: true}}, {Denied: true}} {
		w, newer, older := deadPrimary(t)
		newer.down, probed.Node = true, w.id(3)
		w.partition([]int{3}, []int{1, 2, 4}) // or the network would refuse connections to it
		load := func(d model.Millis) {
			for range d / model.TickPeriod {
				older.tasks = nil
				w.run(model.TickPeriod)
				if l := w.sees(4, 3).Out; l != nil {
					l.Up = true
				}
				if slices.Contains(older.tasks, model.Task(model.ProbeReplica{Node: probed.Node})) {
					older.step(probed)
				}
			}
		}
		load(2 * recovery.MinReplicaWait)
		older.must(takeover)
		load(recovery.LoadWait / 2)

		w.crash(3)
		w.heal()
		if l := w.sees(4, 3).Out; l != nil {
			older.step(model.LinkDown{Link: l.Id})
		}
		w.startAt(3, 50)
		w.wantPrimary(recovery.MinReplicaWait, newer, older)
	}
}

func TestWaitingTakeoverLeavesANewPrimaryAlone(t *testing.T) {
	w, newer, older := deadPrimary(t)
	newer.status.Loading = true
	w.run(model.TickPeriod)
	older.must(takeover)
	newer.must(model.Failover{Mode: model.FailoverForce})
	w.wantPrimary(5*testTimeout, newer, older)
}

// The command still makes its node the primary, but without the loss of a write.
func TestWaitingTakeoverLetsAReturnedPrimaryHandOver(t *testing.T) {
	w := safeShard(t, true)
	p := w.peers[4]
	w.peers[3].status.Loading = true
	w.cut = map[[2]int]bool{{0, 4}: true}
	w.until(5*testTimeout, "the primary seems silent", p.m.safe.Copies.Leaderless)
	p.must(takeover)
	w.heal()
	w.until(recovery.LoadWait/2, "the replica leads", p.m.safe.Leader.Confirmed)
	if p.saved.Gaps != 0 {
		t.Error("the replica has taken over without an election")
	}
}

// While the receiver loaded its files, the chooser has given up several links. Their last messages are read late.
func TestTakeoverArrivesBesideAnAbandonedLink(t *testing.T) {
	w, newer, older := deadPrimary(t)
	abandoned := model.InboundLink(0)
	newer.step(model.Accepted{Link: abandoned})
	latest := w.sees(3, 4).In

	older.must(takeover)
	newer.step(model.Recv{Link: abandoned, Msg: older.m.links.Header(model.TypePing), PeerIP: older.ip, LocalIP: newer.ip})
	if w.sees(3, 4).In != latest {
		t.Error("the abandoned link has replaced the latest one")
	}
	w.wantPrimary(model.TickPeriod, newer, older)
}

// A node that has just started suspects nobody yet, so it cannot tell whether the list has a majority.
func TestTakeoverAfterAStartDropsOnlyALostList(t *testing.T) {
	for _, lost := range []bool{true, false} {
		w := newCluster(t, []int{4})
		w.peers[0].must(model.SetVoters{Auto: true})
		p := w.peers[1]
		w.until(10*testTimeout, "five voters", func() bool {
			return w.all(func(p *peer) bool { return len(p.m.quorum.Voters.State().Set.List) == 5 })
		})
		version := p.m.quorum.Voters.State().Set.Version

		w.crash(0)
		w.crash(1)
		if lost {
			w.crash(3)
			w.crash(4)
		}
		w.restart(1)
		p.must(takeover)
		w.run(testTimeout + testTimeout/2)
		if dropped := p.m.quorum.Voters.State().Set.Version != version; dropped != lost {
			t.Errorf("most voters are lost: %v, but the list is dropped: %v", lost, dropped)
		}
		w.until(5*testTimeout, "the new primary serves", func() bool { return p.m.env.State == model.StateOK })
	}
}

// The other voters were answering until just before the command.
func TestTakeoverDropsAListThatHasJustFallenSilent(t *testing.T) {
	w := newCluster(t, []int{2})
	w.peers[0].must(model.SetVoters{Auto: true})
	p := w.peers[1]
	w.until(10*testTimeout, "a list", p.m.quorum.Voters.Listed)
	w.run(testTimeout)

	w.partition([]int{1}, []int{0, 2})
	p.must(takeover)
	w.run(3 * testTimeout)
	w.until(5*testTimeout, "the new primary serves", func() bool { return p.m.env.State == model.StateOK })
}

// The process is stopped right after the command. When it goes on, it has heard no voter for long.
func TestTakeoverDropsNoListAfterTwoNodeTimeouts(t *testing.T) {
	w := newCluster(t, []int{2})
	w.peers[0].must(model.SetVoters{Auto: true})
	p := w.peers[1]
	w.until(10*testTimeout, "a list", p.m.quorum.Voters.Listed)
	w.run(testTimeout)
	version := p.m.quorum.Voters.State().Set.Version

	w.partition([]int{1}, []int{0, 2})
	p.must(takeover)
	w.now += 2*testTimeout + 1
	w.run(3 * testTimeout)
	if p.m.quorum.Voters.State().Set.Version != version {
		t.Error("the list is dropped long after the command")
	}
}
