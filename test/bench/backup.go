package main

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/test/bench/rig"
)

// backup measures skein backup on three shards beside redis-cli --cluster backup on the peers, and
// skein restore into four shards beside the start of three nodes from their own files.
func backup(r *rig.Rig) {
	keys := r.Flags.Int("keys", 4_300_000, "keys in the cluster; the defaults take 2 GB of memory")
	size := r.Flags.Int("size", 400, "bytes of a value, which is random hexadecimal text")
	rounds := r.Flags.Int("rounds", 3, "rounds, of which the median is taken")
	r.ServerCores, r.ClientCores = "", ""
	r.Parse("--keys=430000")
	var t rig.Table
	t.Header("", "seconds", "CPU s, tool", "CPU s, servers", "peak MB, tool", "p99 ms, before", "p99 ms, during")
	row := func(name string, jobs []job) {
		cells := []string{name}
		for i := range len(job{}) {
			var values []float64
			for _, j := range jobs {
				values = append(values, j[i])
			}
			if m := rig.Median(values); m == 0 {
				cells = append(cells, "")
			} else {
				cells = append(cells, fmt.Sprintf("%.3g", m))
			}
		}
		t.Row(cells...)
	}

	dests := make([]string, len(r.Programs()))
	var dirs []string // of Skein's nodes
	for i, p := range r.Programs() {
		nodes := formCluster(r, p, 3)
		first := nodes[0].Addr()
		rig.Check(fillCluster(first, *keys, func() string { return randomHex(*size) }))
		var jobs []job
		for range *rounds {
			os.RemoveAll(dests[i])
			dests[i] = rig.Must(os.MkdirTemp(r.Dir, "backup-"))
			argv := []string{"redis-cli", "--cluster", "backup", first, dests[i]}
			if i == 0 {
				argv = []string{p.Path(), "backup", first, dests[i]}
			}
			var j job
			before := p99During(first, *keys, *size, func() { time.Sleep(time.Second) })
			during := p99During(first, *keys, *size, func() { j = runTool(nodes, argv...) })
			j[p99Before], j[p99While] = before, during
			jobs = append(jobs, j)
		}
		row("backup, "+p.Name, jobs)
		for _, n := range nodes {
			if i == 0 {
				n.Do("SAVE")
				dirs = append(dirs, n.Do("CONFIG", "GET", "dir").Elems[1].Text())
			}
			n.Kill()
		}
	}

	var loads, restores []job
	for range *rounds {
		loads = append(loads, loadTogether(r, dirs, *keys))
		nodes := formCluster(r, r.Skein, 4)
		restores = append(restores, runTool(nodes, r.Skein.Path(), "restore", "--yes", dests[0], nodes[0].Addr()))
		countAndKill(nodes, *keys)
	}
	row("start of 3 nodes, Skein", loads)
	row("restore into 4 shards, Skein", restores)
}

// job has the columns of a row.
type job [6]float64

const (
	wallSeconds = iota
	toolSeconds
	serverSeconds
	toolMB
	p99Before
	p99While
)

// formCluster starts primaries that send a snapshot without the default delay of five seconds.
func formCluster(r *rig.Rig, p rig.Program, shards int) (nodes []*rig.Server) {
	argv := []string{"redis-cli", "--cluster", "create"}
	for range shards {
		n := r.StartNode(p, "--repl-diskless-sync-delay", "0")
		nodes, argv = append(nodes, n), append(argv, n.Addr())
	}
	r.Client(append(argv, "--cluster-yes")...)
	for _, n := range nodes {
		n.AwaitText("cluster_state:ok", "CLUSTER", "INFO")
	}
	return nodes
}

func randomHex(size int) string {
	b := make([]byte, 0, size/2+8)
	for len(b) <= size/2 {
		n := rand.Uint64()
		b = append(b, byte(n), byte(n>>8), byte(n>>16), byte(n>>24), byte(n>>32), byte(n>>40), byte(n>>48), byte(n>>56))
	}
	return hex.EncodeToString(b)[:size]
}

// cpuSeconds includes the children that Redis forks.
func cpuSeconds(nodes []*rig.Server) (sum float64) {
	for _, n := range nodes {
		for _, field := range []string{"used_cpu_sys", "used_cpu_user", "used_cpu_sys_children", "used_cpu_user_children"} {
			sum += n.Info(field)
		}
	}
	return sum
}

func runTool(nodes []*rig.Server, argv ...string) (j job) {
	cmd, before, began := exec.Command(argv[0], argv[1:]...), cpuSeconds(nodes), time.Now()
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	rig.Check(cmd.Start())
	done := make(chan error, 1)
	go func() { done <- cmd.Wait() }()
	for running := true; running; {
		select {
		case err := <-done:
			if running = false; err != nil {
				rig.Check(fmt.Errorf("%s %s: %w\n%s", filepath.Base(argv[0]), argv[1], err, &out))
			}
		case <-time.After(20 * time.Millisecond): // the peak in the child's rusage includes that of this process
			status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid))
			_, peak, _ := strings.Cut(string(status), "VmHWM:")
			var kb float64
			fmt.Sscan(peak, &kb)
			j[toolMB] = max(j[toolMB], kb*1024/1e6)
		}
	}
	j[wallSeconds] = time.Since(began).Seconds()
	j[toolSeconds] = (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds()
	time.Sleep(200 * time.Millisecond) // until Redis has waited for its child
	j[serverSeconds] = cpuSeconds(nodes) - before
	return j
}

// p99During returns the p99 latency in ms of a client that sends GET and SET by turns while work
// runs, with a pause of a millisecond after each reply.
func p99During(addr string, keys, size int, work func()) float64 {
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{addr}})
	defer client.Close()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	var latencies []time.Duration
	done := make(chan error, 1)
	go func() {
		var err error
		for i := 0; err == nil && ctx.Err() == nil; i++ {
			args := []any{"GET", fmt.Sprint("key:", rand.IntN(keys))}
			if i%2 == 0 {
				args = []any{"SET", args[1], randomHex(size)}
			}
			began := time.Now()
			err = client.Do(context.Background(), args...).Err()
			latencies = append(latencies, time.Since(began))
			time.Sleep(time.Millisecond)
		}
		done <- err
	}()
	work()
	stop()
	rig.Check(<-done)
	slices.Sort(latencies)
	return latencies[len(latencies)*99/100].Seconds() * 1000
}

// loadTogether starts a node from each folder's dump.rdb at the same time.
func loadTogether(r *rig.Rig, dirs []string, keys int) (j job) {
	var nodes []*rig.Server
	began := time.Now()
	for _, dir := range dirs {
		os.Remove(filepath.Join(dir, "nodes.conf"))
		nodes = append(nodes, r.Launch(r.Skein, "--dir", dir, "--cluster-enabled", "yes", "--cluster-port", rig.FreePort()))
	}
	for _, n := range nodes {
		n.AwaitStart()
	}
	j[wallSeconds], j[serverSeconds] = time.Since(began).Seconds(), cpuSeconds(nodes)
	countAndKill(nodes, keys)
	return j
}

func countAndKill(nodes []*rig.Server, keys int) {
	for _, n := range nodes {
		keys -= int(n.Do("DBSIZE").Int)
		n.Kill()
	}
	if keys != 0 {
		rig.Check(errors.New("the nodes have the wrong number of keys"))
	}
}
