package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

// rebalance measures how long three primaries take to give an empty fourth its share.
func rebalance(r *rig.Rig) {
	keys := r.Flags.Int("keys", 2_000_000, "keys in the cluster")
	size := r.Flags.Int("size", 400, "bytes of a value")
	rounds := r.Flags.Int("rounds", 3, "rounds, of which the median is taken")
	r.ServerCores, r.ClientCores = "", ""
	r.Parse("--keys=30000", "--rounds=1")
	p99 := map[string][]float64{}
	seconds := rig.ByTurns(*rounds, r.Programs(), func(p rig.Program) float64 {
		target, c := r.StartNode(p), r.StartCluster(p, 3, 0)
		target.Meet(c.Nodes)
		c.Nodes = append(c.Nodes, target)
		defer c.Kill()
		c.Fill(*keys, randomValues(*size))
		c.AwaitLinks()
		var took time.Duration
		p99[p.Name] = append(p99[p.Name], p99During(c, *keys, randomValues(*size), func() {
			began := time.Now()
			if p.Is("Redis") || p.Is("Valkey") {
				migrateQuarters(p, c, target)
			} else {
				r.Client(r.Skein.Path(), "cluster", "rebalance", "--yes", c.Nodes[0].Addr())
			}
			took = time.Since(began)
		}))
		if moved := int(target.Do("DBSIZE").Int); moved < *keys*23/100 || moved > *keys*27/100 {
			rig.Check(fmt.Errorf("%s has moved %d of %d keys, want a quarter", p.Name, moved, *keys))
		}
		return took.Seconds()
	})
	rig.Caption("Three primaries give a fourth its share of %v values of %v bytes, while a client sends `GET` and `SET`, on all cores; median of %v rounds. "+
		"Skein runs `skein cluster rebalance`; the peers get their commands for atomic slot migration directly.", *keys, *size, *rounds)
	r.Comparison("")
	rig.Lower("Seconds", seconds)
	rig.Lower("p99 ms during", rig.Each(r.Names(), func(name string) float64 { return rig.Median(p99[name]) }))
}

// migrateQuarters moves a quarter of each primary's slots. Redis imports from one source at a time.
func migrateQuarters(p rig.Program, c rig.Cluster, target *rig.Server) {
	const each = rig.Slots / 12
	var ranges []string
	arrived := func() bool {
		_, own, _ := strings.Cut(target.Do("CLUSTER", "NODES").Text(), "myself")
		own, _, _ = strings.Cut(own, "\n")
		return strings.HasSuffix(own, " "+strings.Join(ranges, " "))
	}
	for i, source := range c.Primaries {
		first, last := itoa(c.FirstSlot(i)), itoa(c.FirstSlot(i)+each-1)
		ranges = append(ranges, first+"-"+last)
		if p.Is("Valkey") {
			source.Do("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", first, last, "NODE", target.ID())
		} else {
			target.Do("CLUSTER", "MIGRATION", "IMPORT", first, last)
			rig.Await("Redis has imported the slots", arrived)
		}
	}
	rig.Await(p.Name+" has moved the slots", arrived)
}
