package main

import (
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

// cores measures throughput with servers and clients on all cores. Peers get as many I/O threads.
func cores(r *rig.Rig) {
	keys := r.Flags.Int("keys", 300_000, "strings in each server")
	requests := r.Flags.Int("requests", 250_000, "requests of one measurement")
	rounds := r.Flags.Int("rounds", 7, "rounds, of which the median is taken")
	r.ProfileFlag("also show where the time of all cores goes with Skein")
	r.ServerCores, r.ClientCores = "", ""
	r.Parse("--keys=10000", "--rounds=1", "--requests=10000")

	n := runtime.NumCPU()
	rate := func(s *rig.Server, command string) float64 {
		return requestRate(s, fmt.Sprintf("0-%d", n-1), n, 50, *requests, *keys, strings.Fields(command))
	}
	set := "SET key:__rand_int__ " + text(64)
	var servers []*rig.Server
	for _, p := range r.Programs() {
		s := r.Start(p, "--io-threads", itoa(min(n, 128)), "--repl-diskless-sync-delay", "0")
		setKeys(s, "key", *keys, text(64))
		servers = append(servers, s)
	}

	const durable = "SET with an append-only file and a replica"
	var profiles [][]string
	rig.Caption("Servers and clients share all cores, and the peers have %v I/O threads. %v keys, 50 connections and pipelines of 16; median of %v rounds of %v requests.", min(n, 128), *keys, *rounds, *requests)
	r.Comparison("Thousand requests/s ↑")
	for _, row := range [][2]string{{"GET", "GET key:__rand_int__"}, {"SET", set}, {"INCR of one key", "INCR one"}, {durable, set}} {
		name, command := row[0], row[1]
		for i, p := range r.Programs() {
			if name == durable {
				servers[i].Do("CONFIG", "SET", "appendonly", "yes")
				r.Start(p, "--replicaof", "127.0.0.1 "+servers[i].Port).AwaitText("master_link_status:up", "INFO", "replication")
				servers[i].AwaitText("aof_rewrite_in_progress:0", "INFO", "persistence")
			}
		}
		rig.Higher(name, rig.ByTurns(*rounds, servers, func(s *rig.Server) float64 { return rate(s, command) / 1000 }))
		if r.Profile {
			profiles = append(profiles, rig.Shares(name, servers[0].PID, r.Record(func() { rate(servers[0], command) }, "-a")))
		}
	}
	if r.Profile {
		rig.Header(rig.SharesHeader...)
		for _, row := range profiles {
			rig.Row(row...)
		}
	}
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
