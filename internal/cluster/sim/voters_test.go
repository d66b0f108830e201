package sim

import (
	"fmt"
	"testing"

	"github.com/skeindb/skein/internal/cluster"
)

// Small clusters keep all invariants while their voters change.
func TestVoterLists(t *testing.T) {
	for _, nodes := range []int{3, 4, 6} {
		for _, safe := range []bool{false, true} {
			t.Run(fmt.Sprintf("nodes=%d,safe=%v", nodes, safe), func(t *testing.T) {
				seeds(t, Options{Nodes: nodes, Voters: true, Safe: safe}, 1, few(16))
			})
		}
	}
}

// A primary without its data does not wait for ever for a node that only an outdated voter knows as
// a member.
func TestOutdatedVoterNamesNoSuccessor(t *testing.T) {
	for _, seed := range []uint64{4306, 6994, 9428} {
		seeds(t, Options{Nodes: 3, Voters: true, Safe: true}, seed, seed)
	}
}

// One shard on three nodes, and two on four, serve all slots after the loss of any node.
func TestAnyNodeMayFail(t *testing.T) {
	for shards := 1; shards <= 2; shards++ {
		for victim := range 2 * (shards + 2) {
			w := newSimulation(1, Options{Nodes: shards + 2, Voters: true, Safe: victim%2 == 1})
			w.createShards(shards)
			w.nodes[0].admin(cluster.SetVoters{Auto: true})
			w.runUntil(w.now+20*second, nil)
			w.nodes[victim/2].losePower()
			w.runUntil(w.now+3*int64(w.cfg.NodeTimeout)*ms, nil)
			served := 0
			for _, n := range w.nodes {
				if n.up && n.view.State == cluster.StateOK && (!w.opt.Safe || n.mayServe()) {
					served += n.view.Mine.Len()
				}
			}
			if w.err != nil || served != cluster.SlotCount {
				t.Errorf("%d shards, safe %v, without node %d: %d slots are served, %v", shards, w.opt.Safe, victim/2, served, w.err)
			}
		}
	}
}

// A frozen primary is replaced within the node timeout and one second, whenever it was last pinged.
func TestFailoverTime(t *testing.T) {
	sizes := []int{6, 9, 30}
	if !testing.Short() && !raceEnabled {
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
			w.runUntil(w.now+16*second, nil)
			if w.err != nil || w.res.Elections != 1 {
				t.Errorf("%d nodes, seed %d: %d elections after 16 s, %v", nodes, seed, w.res.Elections, w.err)
			}
		}
	}
}
