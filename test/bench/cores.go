package main

import (
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

// cores measures throughput with servers and clients on all cores. Peers get as many I/O threads.
func cores(r *rig.Rig) {
	keys := r.Flags.Int("keys", 1_000_000, "strings in each server")
	requests := r.Flags.Int("requests", 2_000_000, "requests of one measurement")
	rounds := r.Flags.Int("rounds", 5, "rounds, of which the median is taken")
	r.TableFlags("also show where the time of all cores goes with Skein")
	r.ServerCores, r.ClientCores = "", ""
	r.Parse("--keys=100000", "--rounds=3", "--requests=500000")
	r.NeedPeer()

	n := runtime.NumCPU()
	rate := func(s *rig.Server, command string) float64 {
		return requestRate(s, fmt.Sprintf("0-%d", n-1), n, 50, *requests, *keys, strings.Fields(command))
	}
	set := "SET key:__rand_int__ " + text(64)
	var servers []*rig.Server
	for _, p := range r.Programs() {
		s := r.Start(p, "--io-threads", itoa(min(n, 128)))
		rate(s, set)
		servers = append(servers, s)
	}

	const durable = "SET with an append-only file and a replica"
	var t rig.Table
	var profiles [][]string
	t.Header(slices.Concat([]string{""}, r.Names(), []string{"ratio to the best"})...)
	for _, row := range [][2]string{{"PING", "PING"}, {"GET", "GET key:__rand_int__"}, {"SET", set}, {"INCR of one key", "INCR one"},
		{"SET in one slot", "SET {slot}__rand_int__ " + text(64)}, {durable, set}} {
		name, command := row[0], row[1]
		for i, p := range r.Programs() {
			if name == durable {
				servers[i].Do("CONFIG", "SET", "appendonly", "yes")
				r.Start(p, "--replicaof", "127.0.0.1 "+servers[i].Port).AwaitText("master_link_status:up", "INFO", "replication")
			}
		}
		rates := make([][]float64, len(servers))
		for range *rounds {
			for i, s := range servers {
				rates[i] = append(rates[i], rate(s, command))
			}
		}
		cells, medians := []string{name}, []float64{}
		for _, v := range rates {
			medians = append(medians, rig.Median(v))
			cells = append(cells, thousands(int(rig.Median(v)/1000))+",000")
		}
		t.Row(append(cells, fmt.Sprintf("%.2f", medians[0]/slices.Max(medians[1:])))...)
		if r.Profile {
			profiles = append(profiles, rig.Shares(name, servers[0].PID, r.Record(func() { rate(servers[0], command) }, "-a")))
		}
	}
	if r.Profile {
		t.Header(rig.SharesHeader...)
		for _, row := range profiles {
			t.Row(row...)
		}
	}
	r.Save("bench-cores", &t)
}

// requestRate returns the requests a second that some connections achieve with pipelines of 16. It runs
// several redis-benchmark on the given cores, because one with --threads ends only at a quarter of a second.
func requestRate(s *rig.Server, cores string, programs, conns, requests, keys int, command []string) float64 {
	args := append([]string{"-c", cores, "redis-benchmark", "-p", s.Port, "-c", itoa((conns + programs - 1) / programs), "-P", "16",
		"-n", itoa(requests / programs), "-r", itoa(keys), "-q"}, command...)
	errs, began := make([]error, programs), time.Now()
	var wg sync.WaitGroup
	for i := range programs {
		wg.Go(func() { errs[i] = exec.Command("taskset", args...).Run() })
	}
	wg.Wait()
	rig.Check(errors.Join(errs...))
	return float64(requests) / time.Since(began).Seconds()
}

// thousands formats a number with commas.
func thousands(n int) string {
	if n < 1000 {
		return itoa(n)
	}
	return fmt.Sprintf("%s,%03d", thousands(n/1000), n%1000)
}
