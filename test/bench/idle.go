package main

import (
	"fmt"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

// idleClusterRows adds what a node costs in a cluster of primaries that has no keys and no clients.
func idleClusterRows(r *rig.Rig, t *rig.Table, nodes int) {
	var cpu, resident []float64
	for _, p := range r.Programs() {
		c, m := idleCluster(r, p, nodes)
		cpu, resident = append(cpu, c), append(resident, m)
	}
	row := func(what, format string, results []float64) {
		cells := []string{fmt.Sprintf("%s of an idle node in a cluster of %d", what, nodes)}
		for _, v := range results {
			cells = append(cells, fmt.Sprintf(format, v))
		}
		t.Row(append(cells, rig.Ratio(rig.ToLeast(results), 1))...)
	}
	row("% of a core", "%.2f", cpu)
	row("resident MB", "%.1f", resident)
}

// idleCluster returns the means over all nodes and half a minute.
func idleCluster(r *rig.Rig, p rig.Program, size int) (percent, resident float64) {
	var nodes []*rig.Server
	firstBus := rig.FreePort()
	for i := range size {
		var s *rig.Server
		if i == 0 {
			s = r.Start(p, "--cluster-enabled", "yes", "--cluster-port", firstBus)
		} else {
			s = r.StartNode(p)
		}
		defer s.Kill()
		s.Do("CLUSTER", "SET-CONFIG-EPOCH", itoa(i+1))
		s.Do("CLUSTER", "ADDSLOTSRANGE", itoa(16384*i/size), itoa(16384*(i+1)/size-1))
		nodes = append(nodes, s)
	}
	for _, s := range nodes[1:] {
		s.Do("CLUSTER", "MEET", "127.0.0.1", nodes[0].Port, firstBus)
	}
	for _, s := range nodes {
		s.AwaitText("cluster_slots_ok:16384", "CLUSTER", "INFO")
	}
	time.Sleep(20 * time.Second)
	total := func() (nanos float64) {
		for _, s := range nodes {
			nanos += s.CPU().Nanos
		}
		return nanos
	}
	before, began := total(), time.Now()
	time.Sleep(30 * time.Second)
	percent = 100 * (total() - before) / float64(time.Since(began)) / float64(size)
	for _, s := range nodes {
		resident += s.Resident() / megabyte / float64(size)
	}
	return percent, resident
}
