package protocol

import (
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol/recovery"
)

func statusAt(offset uint64) model.ReplicaStatus {
	return model.ReplicaStatus{Position: model.Position{ID: "a", Generation: 1, Offset: offset, Changed: offset}}
}

// recoveryCluster returns three shards. Peer 0 is the first one's primary, and its replicas are
// peers 3 and up, with keys and the given statuses.
func recoveryCluster(t *testing.T, replicas ...model.ReplicaStatus) *world {
	w := newCluster(t, []int{len(replicas), 0, 0})
	for i, s := range replicas {
		r := w.peers[3+i]
		r.status, r.offset, r.keys = s, s.Offset, map[int]int{0: 1}
		r.cfg.ReplicaNoFailover = s.NoFailover
		r.m.Configure(w.times(), r.cfg)
	}
	w.peers[0].keys = map[int]int{0: 1}
	w.run(testTimeout)
	w.peers[0].must(model.SaveConfig{})
	return w
}

// restartAt restarts peer 0 at once, with data up to offset.
func (w *world) restartAt(offset uint64) *peer {
	w.crash(0)
	w.restart(0)
	p := w.peers[0]
	p.m.Recover(w.times(), statusAt(offset).Position)
	p.drain()
	return p
}

func (p *peer) serves() bool { return p.m.self.IsPrimary() && p.m.env.State == model.StateOK }

func TestRecoveryChoosesTheLeader(t *testing.T) {
	with := func(s model.ReplicaStatus, change func(*model.ReplicaStatus)) model.ReplicaStatus {
		change(&s)
		return s
	}
	noFailover := with(statusAt(30), func(s *model.ReplicaStatus) { s.NoFailover = true })
	for _, tt := range []struct {
		name     string
		replicas []model.ReplicaStatus
		leader   int    // -1: the primary waits for an operator
		reason   string // part of what it then says
	}{
		{"no replica is ahead", []model.ReplicaStatus{statusAt(10), statusAt(9)}, 0, ""},
		{"the replica that is furthest ahead", []model.ReplicaStatus{statusAt(11), statusAt(12), statusAt(9)}, 4, ""},
		{"data of another shard does not count", []model.ReplicaStatus{with(statusAt(99), func(s *model.ReplicaStatus) { s.Unsynced = true })}, 0, ""},
		{"with the same data, the replica that may fail over", []model.ReplicaStatus{noFailover, statusAt(30)}, 4, ""},
		{"one that may not is furthest ahead", []model.ReplicaStatus{noFailover, statusAt(20)}, -1, "cluster-replica-no-failover yes"},
		{"only one that may not is ahead", []model.ReplicaStatus{noFailover, statusAt(10)}, -1, "cluster-replica-no-failover yes. To keep that data, run CLUSTER FAILOVER FORCE"},
		{"one with missed writes is ahead", []model.ReplicaStatus{with(statusAt(20), func(s *model.ReplicaStatus) { s.MissedWrites = true })}, -1, "has missed writes"},
		{"one is still loading", []model.ReplicaStatus{with(statusAt(0), func(s *model.ReplicaStatus) { s.Loading = true })}, -1, "has loaded its data"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := recoveryCluster(t, tt.replicas...)
			p := w.restartAt(10)
			for range 300 {
				if w.run(model.TickPeriod); p.serves() && tt.leader != 0 {
					t.Fatal("the primary serves its older data")
				}
			}
			if leader := slices.IndexFunc(w.peers, func(q *peer) bool { return q.serves() && q.m.self.Slots.Has(0) }); leader != tt.leader {
				t.Fatalf("peer %d leads, want %d\n%s", leader, tt.leader, w.dump())
			}
			if tt.leader >= 0 {
				return
			}
			if !strings.Contains(p.view.Reason.Text, tt.reason) || strings.Contains(p.view.Reason.Text, ":") || !p.view.Recovery.Loading {
				t.Errorf("the view has %+v, want a reason with %q and no colon", p.view.Recovery, tt.reason)
			}
			if p.cfg.LostDataGuard = len(tt.replicas) > 1; p.cfg.LostDataGuard {
				p.must(model.AcceptData{})
			}
			p.m.Configure(w.times(), p.cfg)
			w.until(testTimeout, "the primary serves after ACCEPTDATA, or with the guard off", p.serves)
		})
	}
}

// The wait for a replica that is gone does not grow with the node timeout.
func TestRecoveryGivesUpOnAMissingReplica(t *testing.T) {
	w := recoveryCluster(t, statusAt(20))
	w.crash(3)
	p := w.peers[0]
	p.cfg.NodeTimeout, p.keys = 600_000, nil
	w.restartAt(0)
	w.until(wantMaxEmptyWait+1000, "the primary serves", p.serves)
}

// A primary that starts cut off from everyone must still ask its replica when the network returns.
func TestRecoveryOutlastsAPartition(t *testing.T) {
	w := recoveryCluster(t, statusAt(20))
	w.peers[3].status.NoFailover, w.peers[3].cfg.ReplicaNoFailover = true, true // keeps the others from replacing it
	w.peers[3].m.Configure(w.times(), w.peers[3].cfg)
	w.partition([]int{0}, []int{1, 2, 3})
	p := w.restartAt(10)
	w.run(3 * recovery.MaxConnectedWait)
	if r := p.view.Recovery; !r.Active || r.Loading {
		t.Fatalf("while cut off the view has %+v, want an active recovery that admits commands", r)
	}
	w.heal()
	w.run(3 * recovery.MaxConnectedWait)
	if p.serves() {
		t.Error("the primary serves its older data")
	}
}

// A request to take over that arrives late does nothing: the primary may be serving by then.
func TestLateTakeOverIsIgnored(t *testing.T) {
	w := recoveryCluster(t, statusAt(20))
	p, r := w.peers[0], w.peers[3]
	request := func(answeredAt model.Millis) {
		p.m.links.Send(w.sees(0, 3).Out, p.m.links.PeerMessage(model.PeerTakeOver, model.AppendTime(nil, answeredAt)))
		p.drain()
		w.run(recovery.HandOverTime)
	}
	w.run(recovery.HandOverTime)
	if request(w.now - recovery.HandOverTime); r.m.self.IsPrimary() {
		t.Fatal("a late request has promoted the replica")
	}
	if request(w.now); !r.m.self.IsPrimary() {
		t.Fatal("a timely request has not promoted the replica")
	}
}

// A replica of another implementation whose client port refuses masteruser is judged by the offset
// in its headers, and is elected because the primary announces its own failure.
func TestRecoveryWithAReplicaThatRefusesCommands(t *testing.T) {
	w := recoveryCluster(t, statusAt(20))
	w.peers[3].old = true
	p := w.restartAt(10)
	w.until(20*testTimeout, "the replica takes over", func() bool {
		tasks := p.tasks
		p.tasks = nil
		for _, task := range tasks {
			switch task := task.(type) {
			case model.ProbeReplica:
				p.step(model.Probed{Node: task.Node, Denied: true})
			case model.PromoteReplica:
				p.step(model.PromoteDenied(task))
			}
		}
		if p.serves() {
			t.Fatal("the primary serves its older data")
		}
		return w.peers[3].serves()
	})
}

// A replica that restarts while the primary waits is silent on the bus until it has loaded its
// files. The primary goes on waiting, even if it may not ask over the client port.
func TestRecoveryWaitsForAReplicaThatRestarts(t *testing.T) {
	for _, probed := range []model.Probed{{Status: model.ReplicaStatus{Loading: true}}, {Denied: true}} {
		status := statusAt(20)
		status.NoFailover = true
		w := recoveryCluster(t, status)
		p, r := w.restartAt(10), w.peers[3]
		w.until(testTimeout, "the primary waits", func() bool { return p.view.Recovery.Behind })
		r.down, probed.Node = true, w.id(3) // its sockets stay open
		for range 100 {
			p.tasks = nil
			w.run(model.TickPeriod)
			if l := w.sees(0, 3).Out; l != nil {
				l.Up = true
			} else {
				p.m.members.Detector.TickLinks()
				w.sees(0, 3).Out.Up = true
			}
			if slices.Contains(p.tasks, model.Task(model.ProbeReplica{Node: probed.Node})) {
				p.step(probed)
			}
		}
		if !w.sees(0, 3).IsFail() || !p.m.recovery.Active() {
			t.Errorf("with %+v: the replica is FAIL: %v; the primary has %+v", probed, w.sees(0, 3).IsFail(), p.view.Recovery)
		}
	}
}

// A primary that is importing its first slot has keys to lose, although it has no slots.
func TestRecoveryOfAPrimaryWithoutSlots(t *testing.T) {
	for _, keys := range []int{0, 150} {
		w := newCluster(t, []int{1, 0, 0, 0})
		p, r := w.peers[0], w.peers[4]
		w.peers[1].must(model.TakeSlots{Slots: p.m.self.ShareSlots(), From: w.id(0)})
		for _, q := range []*peer{p, r} {
			q.cfg.AllowReplicaMigration = false
			q.m.Configure(w.times(), q.cfg)
		}
		w.until(testTimeout, "the slots have moved", func() bool { return w.settled() && p.m.self.SlotCount == 0 })
		r.status, r.keys = statusAt(20), map[int]int{0: keys}
		p.must(model.SaveConfig{})
		w.restartAt(10)
		w.run(3 * testTimeout)
		if replaced := p.m.self.IsReplica() && r.m.self.IsPrimary(); replaced != (keys > 0) || p.m.recovery.Active() {
			t.Errorf("with %d keys at the replica: replaced = %v\n%s", keys, replaced, w.dump())
		}
	}
}

func TestEmptyReplicaOfACacheIsElected(t *testing.T) {
	for _, tt := range []struct {
		name    string
		change  func(r, sibling *peer)
		elected bool
	}{
		{"no node has data", func(_, _ *peer) {}, true},
		{"it has persistence", func(r, _ *peer) { r.cfg.NoPersistence = false }, false},
		{"the age of the data is limited", func(r, _ *peer) { r.cfg.ReplicaValidityFactor = 10 }, false},
		{"it has another shard's keys", func(r, _ *peer) { r.keys = map[int]int{16000: 1} }, false},
		{"a running replica has the data", func(_, sibling *peer) { sibling.status.Unsynced, sibling.offset = false, 20 }, false},
	} {
		w := recoveryCluster(t, model.ReplicaStatus{Unsynced: true}, model.ReplicaStatus{Unsynced: true, NoFailover: true})
		r := w.peers[3]
		r.keys, r.cfg.NoPersistence, r.cfg.ReplicaValidityFactor = nil, true, 0
		tt.change(r, w.peers[4])
		r.m.Configure(w.times(), r.cfg)
		w.crash(0)
		if w.run(10 * testTimeout); r.serves() != tt.elected {
			t.Errorf("%s: elected = %v", tt.name, r.serves())
		}
	}
}
