package main

import (
	"fmt"
	"runtime"
	"strings"

	"github.com/skeindb/skein/test/bench/rig"
)

// scaling measures Skein's throughput with 1, 2, 4 and more cores, up to half of the machine. The
// clients have the other half.
func scaling(r *rig.Rig) {
	requests := r.Flags.Int("requests", 2_000_000, "requests of one measurement, for each core")
	rounds := r.Flags.Int("rounds", 3, "rounds, of which the median is taken")
	r.Parse("--rounds=1", "--requests=200000")
	half := max(runtime.NumCPU()/2, 1)
	clients := fmt.Sprintf("%d-%d", runtime.NumCPU()-half, runtime.NumCPU()-1)
	set := "SET key:__rand_int__ " + text(64)
	loads := []struct {
		name, command string
		keys          int
		args          []string
	}{
		{"GET", "GET key:__rand_int__", 1_000_000, nil},
		{"SET", set, 1_000_000, nil},
		{"SET that evicts", set, 1_000_000_000, []string{"--maxmemory", "32mb", "--maxmemory-policy", "allkeys-lru"}},
		{"SET with an append-only file", set, 1_000_000, []string{"--appendonly", "yes"}},
	}
	header := []string{"cores"}
	for _, l := range loads {
		header = append(header, l.name)
	}
	rig.Header(header...)
	for n := 1; n <= half; n *= 2 {
		r.ServerCores = fmt.Sprintf("0-%d", n-1)
		cells := []string{itoa(n)}
		for _, l := range loads {
			s := r.Start(r.Skein, l.args...)
			setKeys(s, "key", 1_000_000, text(64))
			var rates []float64
			for range *rounds {
				rates = append(rates, requestRate(s, clients, half, 8*half, n**requests, l.keys, strings.Fields(l.command)))
			}
			s.Kill()
			cells = append(cells, rig.Thousands(int(rig.Median(rates)/1000))+",000")
		}
		rig.Row(cells...)
	}
}
