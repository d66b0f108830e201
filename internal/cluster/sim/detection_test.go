package sim

import (
	"flag"
	"fmt"
	"runtime/debug"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/testkit/testlimit"
)

var (
	frozenNodes = flag.Int("frozen-nodes", 0, "TestFailoverTime: the size of the cluster, in place of the usual ones")
	troubleRuns = flag.Uint64("trouble-runs", 100, "TestFalseFailovers: the number of seeds for each trouble and cluster")
)

// A frozen primary is replaced within the node timeout and one second, whenever it was last pinged.
func TestFailoverTime(t *testing.T) {
	sizes := []int{6, 9, 30}
	if *frozenNodes > 0 {
		defer debug.SetGCPercent(debug.SetGCPercent(20))
		sizes = []int{*frozenNodes}
	} else if !testlimit.Short() && !raceEnabled {
		sizes = append(sizes, 200)
	}
	for _, nodes := range sizes {
		for seed := range uint64(1 + 30/nodes) {
			w := newSimulation(seed, Options{Nodes: nodes})
			w.defaultSettings(15000)
			w.cfg.WatchPrimary = true
			w.createShards(max(3, nodes/2-int(seed%2)*nodes/6))
			w.runUntil(w.now+w.between(20*second, 28*second), nil)
			w.nodes[0].pause()
			frozen := w.now
			for w.err == nil && w.res.Elections == 0 && w.now < frozen+30*second {
				w.runUntil(w.now+10*ms, nil)
			}
			took := (w.now - frozen) / ms
			t.Logf("%d nodes, seed %d: replaced after %d ms", nodes, seed, took)
			if w.err != nil || took > 16000 {
				t.Errorf("%d nodes, seed %d: %d elections after %d ms, %v", nodes, seed, w.res.Elections, took, w.err)
			}
		}
	}
}

// detectionTimeout is the node timeout of the clusters below.
const detectionTimeout = 5 * second

// steadyCluster returns a cluster that has run for some time. Node 0 is a primary, and node number
// shards is its replica. With fewer than three shards, replicas vote.
func steadyCluster(seed uint64, nodes, shards int, watch, safe bool) *Simulation {
	w := newSimulation(seed, Options{Nodes: nodes, Voters: shards < 3, Safe: safe})
	w.defaultSettings(model.Millis(detectionTimeout / ms))
	w.cfg.WatchPrimary, w.cfg.SafeWrites = watch, safe
	w.createShards(shards)
	if shards < 3 {
		w.nodes[0].admin(model.SetVoters{Auto: true})
	}
	w.runUntil(w.now+w.between(2*detectionTimeout, 3*detectionTimeout), nil)
	return w
}

// electsWithin runs until an election is won, and reports whether that happened in time.
func (w *Simulation) electsWithin(limit int64) bool {
	for end := w.now + limit; w.err == nil && w.res.Elections == 0 && w.now < end; {
		w.runUntil(min(w.now+100*ms, end), nil)
	}
	return w.res.Elections > 0
}

// A primary that can send but not receive is replaced. With safe writes it must not first remove its
// replicas from the in-sync set, and the leases that it goes on renewing have to end.
func TestDeafPrimaryIsReplaced(t *testing.T) {
	for _, c := range []struct{ nodes, shards int }{{6, 3}, {9, 3}, {3, 1}, {4, 2}} {
		for _, safe := range []bool{false, true} {
			for seed := range uint64(3) {
				w := steadyCluster(seed, c.nodes, c.shards, true, safe)
				for _, n := range w.nodes[1:] {
					w.net.cut(n, w.nodes[0], 1)
				}
				if !w.electsWithin(2*detectionTimeout+second) || w.err != nil {
					t.Errorf("%+v, safe writes %v, seed %d: %d elections, %v", c, safe, seed, w.res.Elections, w.err)
				}
			}
		}
	}
}

// A primary that only its replica can reach is replaced, although the replica loses it again and
// again, and so keeps withdrawing alerts.
func TestWithdrawnAlertsDoNotPreventFailover(t *testing.T) {
	for seed := range uint64(3) {
		w := steadyCluster(seed, 6, 3, true, false)
		p, replica := w.nodes[0], w.nodes[3]
		for _, n := range w.nodes[1:] {
			if n != replica {
				w.net.cut(p, n, 1)
				w.net.cut(n, p, 1)
			}
		}
		for end, by := w.now+3*detectionTimeout, 1; w.now < end && w.err == nil && !w.electsWithin(second); by = -by {
			w.net.cut(p, replica, by)
			w.net.retransmit()
		}
		if w.res.Elections == 0 || w.err != nil {
			t.Errorf("seed %d: %d elections, %v", seed, w.res.Elections, w.err)
		}
	}
}

// Replicas that watch their primary cause no more failovers than pings alone. Each run troubles a
// running primary for twenty node timeouts, and is counted if it has an election.
func TestFalseFailovers(t *testing.T) {
	if testlimit.Short() || raceEnabled {
		t.Skip("only in the long form")
	}
	const timeout = detectionTimeout
	// repeat begins a fault again and again, each time for less than the node timeout.
	repeat := func(w *Simulation, begin, end func()) {
		for stop := w.now + 20*timeout; w.now < stop && w.err == nil; {
			begin()
			w.runUntil(w.now+w.between(timeout/2, timeout*9/10), nil)
			end()
			w.runUntil(w.now+w.between(timeout/5, timeout), nil)
		}
	}
	cut := func(w *Simulation, by int, from *node, to ...*node) {
		for _, n := range to {
			w.net.cut(from, n, by)
		}
		w.net.retransmit()
	}
	lose := func(percent int) func(*Simulation, *node, *node) {
		return func(w *Simulation, p, _ *node) { w.net.lossy, w.net.lossPercent = p, percent }
	}
	for _, tt := range []struct {
		name    string
		trouble func(w *Simulation, p, replica *node)
	}{
		{"30% of its packets are lost", lose(30)},
		{"50% of its packets are lost", lose(50)},
		{"60% of its packets are lost", lose(60)},
		{"its messages take up to 40% of the timeout", func(w *Simulation, p, _ *node) { w.net.slow[p.i] = w.between(0, timeout*2/5) }},
		{"it stalls for up to 90% of the timeout", func(w *Simulation, p, _ *node) { repeat(w, p.pause, p.resume) }},
		{"it cannot send to its replica", func(w *Simulation, p, r *node) { cut(w, 1, p, r) }},
		{"its replica cannot send to it", func(w *Simulation, p, r *node) { cut(w, 1, r, p) }},
		{"it cannot send to its replica and node 1", func(w *Simulation, p, r *node) { cut(w, 1, p, r, w.nodes[1]) }},
		{"it cannot send at all for up to 90% of the timeout", func(w *Simulation, p, _ *node) {
			repeat(w, func() { cut(w, 1, p, w.nodes[1:]...) }, func() { cut(w, -1, p, w.nodes[1:]...) })
		}},
	} {
		for _, c := range []struct{ nodes, shards int }{{6, 3}, {3, 1}} {
			t.Run(fmt.Sprintf("%d nodes, %s", c.nodes, tt.name), func(t *testing.T) {
				failovers := map[bool]int{}
				for seed := range *troubleRuns {
					for _, watch := range []bool{false, true} {
						w := steadyCluster(seed, c.nodes, c.shards, watch, false)
						end := w.now + 20*timeout
						tt.trouble(w, w.nodes[0], w.nodes[c.shards])
						if w.electsWithin(end - w.now) {
							failovers[watch]++
						}
						if w.err != nil {
							t.Fatalf("seed %d: %v", seed, w.err)
						}
					}
				}
				t.Logf("%d of %d runs fail over with pings alone, %d with probes", failovers[false], *troubleRuns, failovers[true])
				if failovers[true] > failovers[false] {
					t.Error("more failovers with probes")
				}
			})
		}
	}
}
