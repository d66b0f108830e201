package main

import (
	"errors"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

// failover kills one primary after the other. The clusters mostly wait, so they run at the same time.
func failover(r *rig.Rig) {
	shards := r.Flags.Int("shards", 5, "shards, each of which loses its primary")
	timeout := r.Flags.Int("timeout", 2000, "cluster-node-timeout")
	r.ServerCores = ""
	r.Parse("--shards=3")
	programs := append(r.Programs(), r.Skein.With("--cluster-crash-detection", "refused"))
	clusters, times := make([]rig.Cluster, len(programs)), make([][]float64, len(programs))
	rig.Together(programs, func(i int, p rig.Program) {
		clusters[i] = r.StartCluster(p, *shards, 1, "--cluster-node-timeout", itoa(*timeout))
	})
	rig.Together(clusters, func(i int, c rig.Cluster) {
		for shard := range *shards {
			times[i] = append(times[i], outage(c, shard, syscall.SIGKILL))
		}
	})
	times, refused := times[:len(times)-1], times[len(times)-1]
	rig.Caption("Each of %v primaries in turn gets `kill -9`. The time runs until its replica accepts a write. The node timeout is %v ms, and all nodes share the cores.", *shards, *timeout)
	r.Comparison("Seconds", "Skein with `cluster-crash-detection refused`")
	rig.Lower("Median after a kill", rig.Each(times, rig.Median), rig.Numbers(rig.Median(refused))...)
	rig.Lower("Longest after a kill", rig.Each(times, slices.Max), rig.Numbers(slices.Max(refused))...)
}

// outage sends a signal to a primary, and returns the seconds until its replica accepts a write.
func outage(c rig.Cluster, shard int, signal syscall.Signal) float64 {
	key := "0"
	for i := 1; c.Shard(key) != shard; i++ {
		key = itoa(i)
	}
	primary := c.Primaries[shard]
	primary.AwaitText("OK", "SET", key, "before")
	primary.Do("WAIT", "1", "0")
	time.Sleep(500*time.Millisecond + rand.N(time.Second)) // a random phase of pings and ticks
	began := time.Now()
	rig.Check(syscall.Kill(primary.PID, signal))
	c.Replicas[shard].AwaitText("OK", "SET", key, "after")
	return time.Since(began).Seconds()
}

// largeCluster measures what an idle node costs, and then how soon a frozen primary is replaced.
func largeCluster(r *rig.Rig) {
	shards := r.Flags.Int("shards", 50, "shards, with one replica each")
	timeout := r.Flags.Int("timeout", 15000, "cluster-node-timeout")
	settle := r.Flags.Duration("settle", 12*time.Second, "how long to wait after all links are up")
	window := r.Flags.Duration("time", 10*time.Second, "how long to measure the idle nodes")
	freezes := r.Flags.Int("freezes", 2, "primaries to freeze, one after the other")
	r.ServerCores = ""
	r.Parse("--shards=4", "--timeout=1000", "--settle=0s", "--time=1s")
	if *freezes < 0 || *freezes > *shards {
		rig.Check(errors.New("--freezes must be between 0 and --shards"))
	}
	var percent, resident, private []float64
	var outages [][]float64
	for _, p := range r.Programs() {
		c := r.StartCluster(p, *shards, 1, "--cluster-node-timeout", itoa(*timeout))
		rig.Progress("%s: all links are up", p.Name)
		mean := func(f func(*rig.Server) float64) (m float64) {
			for _, n := range c.Nodes {
				m += f(n) / float64(len(c.Nodes))
			}
			return m
		}
		time.Sleep(*settle)
		before, began := mean((*rig.Server).CPUNanos), time.Now()
		time.Sleep(*window)
		percent = append(percent, 100*(mean((*rig.Server).CPUNanos)-before)/float64(time.Since(began)))
		resident = append(resident, mean((*rig.Server).Resident)/megabyte)
		private = append(private, mean((*rig.Server).ResidentData)/megabyte)
		var times []float64
		for _, shard := range rand.Perm(*shards)[:*freezes] {
			times = append(times, outage(c, shard, syscall.SIGSTOP))
			rig.Check(syscall.Kill(c.Primaries[shard].PID, syscall.SIGCONT))
			c.Primaries[shard].AwaitText("role:slave", "INFO", "replication")
			rig.Progress("%s: a frozen primary has been replaced", p.Name)
		}
		outages = append(outages, times)
		c.Kill()
	}
	rig.Caption("%v shards with one replica each share all cores, with a node timeout of %v ms. Idle nodes are measured for %v, from %v after all links are up. "+
		"Then %v primaries in turn get `SIGSTOP`.", *shards, *timeout, *window, *settle, *freezes)
	r.Comparison(itoa(2**shards) + " nodes")
	rig.Lower("Idle node, % of a core", percent)
	rig.Lower("Idle node, resident MB", resident)
	rig.Lower("Idle node, private MB", private)
	if *freezes == 0 {
		return
	}
	rig.Lower("Shortest failover, seconds", rig.Each(outages, slices.Min))
	rig.Lower("Longest failover, seconds", rig.Each(outages, slices.Max))
}
