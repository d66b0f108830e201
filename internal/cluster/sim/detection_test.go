package sim

import (
	"flag"
	"runtime/debug"
	"testing"

	"github.com/skeindb/skein/internal/cluster"
)

var frozenNodes = flag.Int("frozen-nodes", 0, "TestFailoverTime: the size of the cluster, in place of the usual ones")

// A frozen primary is replaced within the node timeout and one second, whenever it was last pinged.
func TestFailoverTime(t *testing.T) {
	sizes := []int{6, 9, 30}
	if *frozenNodes > 0 {
		defer debug.SetGCPercent(debug.SetGCPercent(20))
		sizes = []int{*frozenNodes}
	} else if !testing.Short() && !raceEnabled {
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

// Replicas that watch their primary cause no failover where pings alone cause none. Each run troubles
// a running primary of six nodes for twenty node timeouts, and is counted if it has an election.
func TestFalseFailovers(t *testing.T) {
	if testing.Short() || raceEnabled {
		t.Skip("only in the long form")
	}
	const timeout = 5 * second
	// repeat begins a fault again and again, each time for less than the node timeout.
	repeat := func(w *Simulation, begin, end func()) {
		for stop := w.now + 20*timeout; w.now < stop && w.err == nil; {
			begin()
			w.runUntil(w.now+w.between(timeout/2, timeout*9/10), nil)
			end()
			w.runUntil(w.now+w.between(timeout/5, timeout), nil)
		}
	}
	cut := func(w *Simulation, by int, from int, to ...int) {
		for _, i := range to {
			w.net.cut(w.nodes[from], w.nodes[i], by)
		}
		w.net.retransmit()
	}
	lose := func(percent int) func(*Simulation) {
		return func(w *Simulation) { w.net.lossy, w.net.lossPercent = w.nodes[0], percent }
	}
	for _, tt := range []struct {
		name    string
		trouble func(w *Simulation) // node 3 is the replica of node 0
	}{
		{"30% of its packets are lost", lose(30)},
		{"50% of its packets are lost", lose(50)},
		{"60% of its packets are lost", lose(60)},
		{"its messages take up to 40% of the timeout", func(w *Simulation) { w.net.slow[0] = w.between(0, timeout*2/5) }},
		{"it stalls for up to 90% of the timeout", func(w *Simulation) { repeat(w, w.nodes[0].pause, w.nodes[0].resume) }},
		{"it cannot send to its replica", func(w *Simulation) { cut(w, 1, 0, 3) }},
		{"its replica cannot send to it", func(w *Simulation) { cut(w, 1, 3, 0) }},
		{"it cannot send to its replica and one voter", func(w *Simulation) { cut(w, 1, 0, 3, 1) }},
		{"it cannot send at all for up to 90% of the timeout", func(w *Simulation) {
			repeat(w, func() { cut(w, 1, 0, 1, 2, 3, 4, 5) }, func() { cut(w, -1, 0, 1, 2, 3, 4, 5) })
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runs, failovers := uint64(100), map[bool]int{}
			for seed := range runs {
				for _, watch := range []bool{false, true} {
					w := newSimulation(seed, Options{Nodes: 6})
					w.defaultSettings(cluster.Millis(timeout / ms))
					w.cfg.WatchPrimary = watch
					w.createShards(3)
					w.runUntil(w.now+2*timeout, nil)
					end := w.now + 20*timeout
					tt.trouble(w)
					if w.runUntil(max(end, w.now), nil); w.err != nil {
						t.Fatalf("seed %d: %v", seed, w.err)
					}
					failovers[watch] += min(w.res.Elections, 1)
				}
			}
			t.Logf("%d of %d runs fail over with pings alone, %d with probes", failovers[false], runs, failovers[true])
			// Where pings alone cause failovers, the primary is at times silent for longer than the timeout.
			// Probes notice more of those silences, as they should, so such a row is only measured.
			if failovers[false] == 0 && failovers[true] > 0 {
				t.Error("more failovers with probes")
			}
		})
	}
}
