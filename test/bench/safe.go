package main

import (
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

// safe measures SET on one primary with two replicas, with and without cluster-safe-writes by turns.
func safe(r *rig.Rig) {
	rounds := r.Flags.Int("rounds", 11, "rounds of each kind")
	requests := r.Flags.Int("requests", 120_000, "requests of a pipelined measurement; the others are in proportion")
	r.Parse("--rounds=1", "--requests=12000")
	nodes := r.StartCluster(r.Skein, 1, 2, "--cluster-node-timeout", "5000").Nodes
	primary := nodes[0]

	// The columns of redis-benchmark --csv.
	const perSecond, medianMs = 1, 4
	measure := func(column int, args string) float64 {
		out := primary.Benchmark(strings.Fields("-t set -d 64 -r 100000 --csv " + args)...)
		return rig.Must(strconv.ParseFloat(strings.Trim(strings.Split(out[strings.LastIndex(out, `"SET"`):], ",")[column], `"`), 64))
	}
	rows := []struct {
		name    string
		column  int
		args    string
		results [2][]float64 // off, safe
	}{
		{name: "SET/s, 50 clients, pipelines of 16 ↑", column: perSecond, args: "-c 50 -P 16 -n " + itoa(*requests)},
		{name: "SET/s, 50 clients ↑", column: perSecond, args: "-c 50 -n " + itoa(*requests/8)},
		{name: "Median ms, one client", column: medianMs, args: "-c 1 -n " + itoa(*requests/100)},
	}
	for range *rounds {
		for mode, value := range []string{"no", "yes"} {
			for _, n := range nodes {
				n.Do("CONFIG", "SET", "cluster-safe-writes", value)
			}
			if value == "yes" {
				primary.AwaitText("cluster_safe_members:2", "CLUSTER", "INFO")
			}
			for i := range rows {
				rows[i].results[mode] = append(rows[i].results[mode], measure(rows[i].column, rows[i].args))
			}
		}
	}
	rig.Caption("A Skein primary and two replicas share one core. Each row shows the round with the median ratio, of %v.", *rounds)
	rig.Header("Safe writes", "Off", "On", "Ratio")
	for _, row := range rows {
		var pairs [][]float64
		for i, off := range row.results[0] {
			pairs = append(pairs, []float64{off, row.results[1][i]})
		}
		middle := rig.MedianRound(pairs)
		rig.Figures(row.name, middle[0], middle[1], middle[1]/middle[0])
	}
	began := time.Now()
	nodes[2].Kill()
	primary.AwaitText("OK", "SET", "key", "value")
	rig.Caption("When a replica was killed, the next write waited for %.2f s.", time.Since(began).Seconds())
}
