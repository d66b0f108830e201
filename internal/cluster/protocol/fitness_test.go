package protocol

import (
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/durable/provenance"
)

func shareHealth(_ int, s *model.Settings) { s.ShareHealth, s.WatchPrimary = true, true }

// votingShard is a primary and two replicas that all vote, log their writes, and are at offset 100.
func votingShard(t *testing.T, tune ...func(int, *model.Settings)) *world {
	w := newCluster(t, []int{2}, append(tune, shareHealth)...)
	for _, p := range w.peers {
		p.offset, p.logs = 100, true
	}
	w.peers[0].must(model.SetVoters{Auto: true})
	w.until(10*testTimeout, "a voter list", func() bool { return w.all(func(p *peer) bool { return p.view.Voters.List != nil }) })
	w.run(testTimeout)
	return w
}

// owner returns the running node that serves slot 0 with the newest epoch, or -1.
func (w *world) owner() int {
	found := -1
	for i, p := range w.peers {
		if !p.down && p.view.Mine.Has(0) && (found < 0 || p.m.self.ConfigEpoch > w.peers[found].m.self.ConfigEpoch) {
			found = i
		}
	}
	return found
}

func TestPrimaryThatCannotServeHandsOver(t *testing.T) {
	for _, tt := range []struct {
		name  string
		setup func(primary, replica *peer)
		owner int
	}{
		{"healthy replica", func(_, _ *peer) {}, 3},
		{"replica with the same trouble", func(_, r *peer) { r.trouble = model.HealthDiskError }, 0},
		{"replica that lacks writes", func(p, _ *peer) { p.offset++ }, 0},
		{"replica that has missed a write", func(_, r *peer) { r.status.MissedWrites = true }, 0},
		{"replica that must not be promoted", func(_, r *peer) { r.m.env.Cfg.ReplicaNoFailover = true }, 0},
		{"switched off", func(p, _ *peer) { p.m.env.Cfg.HealthFailover = false }, 0},
	} {
		w := newCluster(t, []int{1, 0, 0}, shareHealth)
		tt.setup(w.peers[0], w.peers[3])
		w.peers[0].trouble = model.HealthDiskError
		if w.run(testTimeout); w.owner() != 0 {
			t.Errorf("%s: replaced within a node timeout", tt.name)
		}
		if w.run(10 * testTimeout); w.owner() != tt.owner {
			t.Errorf("%s: node %d has the slots, want %d", tt.name, w.owner(), tt.owner)
		}
	}
}

// A slow command gets more time than a failing disk, except in a single shard.
func TestBusyPrimaryHandsOverLate(t *testing.T) {
	for trouble, late := range map[model.Health]bool{model.HealthBusyScript: true, model.HealthStuckLock: true, model.HealthDiskError: false} {
		for shards, w := range map[int]*world{1: votingShard(t), 3: newCluster(t, []int{1, 0, 0}, shareHealth)} {
			w.peers[0].m.env.Cfg.BusyTimeout, w.peers[0].trouble = 10*testTimeout, trouble
			if w.run(9 * testTimeout); (w.owner() == 0) != (late && shards > 1) {
				t.Errorf("%v in %d shards: node %d has the slots before the timeout", trouble, shards, w.owner())
			}
			if w.run(3 * testTimeout); w.owner() == 0 {
				t.Errorf("%v in %d shards: no hand-over after the timeout", trouble, shards)
			}
		}
	}
}

// Trouble that follows the clients makes ever fewer failovers.
func TestHandOverDoesNotBounce(t *testing.T) {
	w := newCluster(t, []int{1, 0, 0}, shareHealth)
	failovers, last := 0, 0
	for range 100 {
		for _, p := range w.peers {
			p.trouble = 0
		}
		w.peers[last].trouble = model.HealthBusyScript
		if w.run(testTimeout); w.owner() != last {
			failovers, last = failovers+1, w.owner()
		}
	}
	if failovers < 2 || failovers > 6 {
		t.Errorf("%d failovers in 100 node timeouts", failovers)
	}
}

func TestHealthyReplicaWinsATie(t *testing.T) {
	for sick := 1; sick <= 2; sick++ {
		w := votingShard(t)
		w.peers[sick].trouble = model.HealthDiskError
		w.crash(0)
		if w.run(3 * testTimeout); w.owner() != 3-sick {
			t.Errorf("node %d is sick, and node %d is elected", sick, w.owner())
		}
	}
}

func TestElectionAfterAPowerCut(t *testing.T) {
	for _, tt := range []struct {
		name   string
		before func(w *world)
		owner  int
	}{
		{"the first has more", func(w *world) { w.peers[1].offset++ }, 1},
		{"the second has more", func(w *world) { w.peers[2].offset++ }, 2},
		{"snapshots only", func(w *world) { w.peers[1].logs, w.peers[2].logs = false, false }, -1},
		{"restored files", func(w *world) {
			w.peers[1].cfg.DataOrigin, w.peers[2].cfg.DataOrigin = provenance.Restored, provenance.Restored
		}, -1},
		{"the better copy cannot be vouched for", func(w *world) { w.peers[1].logs, w.peers[1].offset = false, 200 }, -1},
		{"the only copy stopped long before", func(w *world) {
			w.peers[2].status.Unsynced = true
			w.crash(1)
			w.run(2 * testTimeout)
		}, -1},
		{"the primary took writes after the only copy fell silent", func(w *world) {
			w.peers[2].status.Unsynced = true
			w.partition([]int{1}, []int{0, 2})
			for range 7 {
				w.peers[0].offset++
				w.run(model.TickPeriod)
			}
			w.peers[0].offset++
			w.crash(1)
			w.heal()
		}, -1},
		{"the only copy stopped with the primary", func(w *world) { w.peers[2].status.Unsynced = true }, 1},
	} {
		w := votingShard(t)
		tt.before(w)
		w.run(3 * model.TickPeriod)
		for i, p := range w.peers {
			w.crash(i)
			p.linkAge = -1
			p.saved, _, _ = SaveAndLoad(p.saved)
		}
		w.run(100 * testTimeout)
		w.restart(1)
		w.restart(2)
		if w.run(5 * testTimeout); w.owner() != tt.owner {
			t.Errorf("%s: node %d has the slots, want %d", tt.name, w.owner(), tt.owner)
		}
		if h := w.sees(2, 1).Health; tt.owner < 0 && !h.Any(model.HealthStale) {
			t.Errorf("%s: the replica's health is %v", tt.name, h)
		}
	}
}

func TestSwitchOverHappensOrIsRefused(t *testing.T) {
	hang := func(w *world) { w.partition([]int{0}, []int{1, 2}) }
	for _, tt := range []struct {
		name   string
		before func(w *world)
		reply  string
		owner  int
	}{
		{"the primary hangs, the first replica has more", func(w *world) { hang(w); w.peers[1].offset++ }, "", 1},
		{"the primary hangs, the second replica has more", func(w *world) { hang(w); w.peers[2].offset++ }, "", 2},
		{"the primary hangs, the replica with more has a disk error", func(w *world) {
			hang(w)
			w.peers[2].offset, w.peers[2].trouble = 200, model.HealthDiskError
		}, "", 2},
		{"one replica is in sync", func(w *world) { w.peers[1].status.Unsynced = true }, "", 2},
		{"none is", func(w *world) { w.peers[1].status.Unsynced, w.peers[2].status.Unsynced = true, true }, "NOGOODSLAVE", 0},
		{"no majority", func(w *world) { w.crash(0); w.crash(2) }, "NOQUORUM", -1},
	} {
		w := votingShard(t)
		for _, p := range w.peers {
			p.m.env.Cfg.NodeTimeout = 60000 // so that there is no other failover
		}
		tt.before(w)
		w.run(3000)
		reply, _, _ := strings.Cut(w.peers[1].admin(model.SwitchOver{Primary: w.id(0)}), " ")
		if w.run(5000); reply != tt.reply || w.owner() != tt.owner {
			t.Errorf("%s: reply %q, and node %d has the slots", tt.name, reply, w.owner())
		}
	}
}

func TestPrimaryThatCannotReceiveIsReplaced(t *testing.T) {
	for _, safe := range []bool{false, true} {
		w := votingShard(t, func(_ int, s *model.Settings) { s.SafeWrites = safe })
		w.peers[0].deaf = true
		if w.run(4 * testTimeout); w.owner() == 0 {
			t.Errorf("safe writes %v: it is still the primary", safe)
		}
	}
}

// A replica that was away when it left the in-sync set must not pass for a successor.
func TestReplicaLearnsThatItHasLeftTheSet(t *testing.T) {
	w := votingShard(t, func(_ int, s *model.Settings) { s.SafeWrites = true })
	w.peers[2].m.env.Cfg.ReplicaNoFailover = true
	w.partition([]int{1}, []int{0, 2})
	w.peers[0].step(model.Local{Failing: []model.NodeID{w.id(1)}, Report: 1 << 40})
	w.peers[0].step(model.Tick{})
	w.run(4 * testTimeout)
	w.crash(0)
	w.heal()
	if w.run(4 * testTimeout); w.owner() != -1 || !w.peers[1].m.safe.Shard.InSet() {
		t.Fatalf("want no owner and an outdated set at the replica; node %d has the slots", w.owner())
	}
	if away, member := w.sees(2, 1).Health, w.sees(1, 2).Health; !away.Any(model.HealthNotInSync) || member.Any(model.HealthNotInSync) {
		t.Errorf("the replica that was away reports %v, the member %v", away, member)
	}
}

func TestSwitchOverSparesAPrimaryThatOthersHear(t *testing.T) {
	w := votingShard(t)
	w.peers[2].m.env.Cfg.ReplicaNoFailover = true
	w.run(testTimeout)
	w.cut[[2]int{0, 1}] = true
	w.peers[2].must(model.SwitchOver{Primary: w.id(0)})
	if w.run(10000); w.owner() != 0 {
		t.Error("a replica that is cut off has replaced a working primary")
	}
}
