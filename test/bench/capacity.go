package main

import (
	"fmt"

	"github.com/skeindb/skein/test/bench/rig"
)

// capacity measures the CPU time of an unpipelined request when the server is the bottleneck. On two cores a client is
// as slow as a server, so busy processes take three quarters of the server's core.
func capacity(r *rig.Rig) {
	const keys, valueBytes, busyProcesses = 200_000, 200, 3
	requests := r.Flags.Int("requests", 60_000, "requests of one measurement")
	rounds := r.Flags.Int("rounds", 5, "rounds, of which that with the median ratio is shown")
	r.Parse("--rounds=1", "--requests=10000")

	get, set := []string{"GET", "key:__rand_int__"}, []string{"SET", "key:__rand_int__", text(valueBytes)}
	measure := func(s *rig.Server, conns int, command []string) (micros float64) {
		for range busyProcesses {
			defer r.Spawn("", "taskset", "-c", r.ServerCores, "sh", "-c", "while :; do :; done").Kill()
		}
		before := s.CPUNanos()
		s.Benchmark(append([]string{"-c", itoa(conns), "-n", itoa(*requests), "-r", itoa(keys), "-q"}, command...)...)
		return (s.CPUNanos() - before) / float64(*requests) / 1000
	}

	rig.Caption("Each server shares its core with %v busy processes. %v keys with values of %v bytes, and no pipelining. "+
		"Each row shows the round with the median ratio, of %v.", busyProcesses, keys, valueBytes, *rounds)
	r.Comparison("µs per request")
	for _, row := range []struct {
		name       string
		command    []string
		conns      int
		appendOnly string
	}{{"GET", get, 200, "no"}, {"SET", set, 200, "no"}, {"GET", get, 2000, "no"}, {"SET with the file", set, 200, "yes"}} {
		var servers []*rig.Server
		for _, p := range r.Programs() {
			s := r.Start(p, "--appendonly", row.appendOnly, "--auto-aof-rewrite-percentage", "0")
			setKeys(s, "key", keys, text(valueBytes))
			servers = append(servers, s)
		}

		var results [][]float64
		for range *rounds {
			results = append(results, rig.Each(servers, func(s *rig.Server) float64 { return measure(s, row.conns, row.command) }))
		}
		rig.Lower(fmt.Sprintf("%s, %s connections", row.name, rig.Thousands(row.conns)), rig.MedianRound(results))
		for _, s := range servers {
			s.Kill()
		}
	}
}
