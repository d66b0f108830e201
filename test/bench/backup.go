package main

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

// backup measures skein backup on three shards beside redis-cli --cluster backup on the peers, and
// skein restore into four shards beside the start of three nodes from their own files.
func backup(r *rig.Rig) {
	keys := r.Flags.Int("keys", 1_000_000, "keys in the cluster")
	size := r.Flags.Int("size", 400, "bytes of a value, which is random hexadecimal text")
	r.ServerCores, r.ClientCores = "", ""
	r.Parse("--keys=20000")
	value := randomValues(*size)
	var backups []job
	var during []float64
	var ourBackup string
	var ourDirs []string
	for i, p := range r.Programs() {
		c, dest := r.StartCluster(p, 3, 0), rig.Must(os.MkdirTemp(r.Dir, "backup-"))
		c.Fill(*keys, value)
		argv := []string{"redis-cli", "--cluster", "backup", c.Nodes[0].Addr(), dest}
		if i == 0 {
			argv, ourBackup = []string{p.Path(), "backup", c.Nodes[0].Addr(), dest}, dest
		}
		syscall.Sync() // the previous server's files must not be written during this measurement
		time.Sleep(time.Second)
		backups = append(backups, withServerCPU(c.Nodes, func() (j job) {
			during = append(during, p99During(c, *keys, value, func() { j = runTool(argv...) }))
			return j
		}))
		if i == 0 {
			ourDirs = make([]string, len(c.Nodes))
			rig.Together(c.Nodes, func(k int, n *rig.Server) {
				n.Do("SAVE")
				ourDirs[k] = n.Do("CONFIG", "GET", "dir").Elems[1].Text()
			})
		}
		c.Kill()
	}
	rig.Caption("One backup of three shards with %v values of %v bytes, while a client sends `GET` and `SET`, on all cores. "+
		"Skein gets `skein backup`, and the peers `redis-cli --cluster backup`.", *keys, *size)
	r.Comparison("")
	rig.Lower("Seconds", rig.Each(backups, func(j job) float64 { return j.seconds }))
	rig.Lower("Total CPU seconds", rig.Each(backups, func(j job) float64 { return j.cpuSeconds }))
	rig.Lower("Tool's peak MB", rig.Each(backups, func(j job) float64 { return j.toolMB }))
	rig.Lower("p99 ms during", during)

	start := loadTogether(r, ourDirs, *keys)
	nodes := r.StartCluster(r.Skein, 4, 0).Nodes
	restore := runTool(r.Skein.Path(), "restore", "--yes", ourBackup, nodes[0].Addr())
	countAndKill(nodes, *keys)
	rig.Caption("`skein restore` into four shards took %.1f s and %.0f MB. Starting the three nodes from their own snapshots took %.1f s.", restore.seconds, restore.toolMB, start.Seconds())
}

// job is what a run of a tool has cost.
type job struct{ seconds, cpuSeconds, toolMB float64 }

// randomValues returns a source of random hexadecimal text. Its pool is larger than the window of the
// backup's compression, which would otherwise find the repetitions.
func randomValues(size int) func() string {
	const span = 64 << 20
	b := make([]byte, span/2+size)
	rand.NewChaCha8([32]byte{}).Read(b)
	pool := hex.EncodeToString(b)
	return func() string { return pool[rand.IntN(span):][:size] }
}

// withServerCPU adds the CPU time of the nodes to that of a job.
func withServerCPU(nodes []*rig.Server, run func() job) job {
	before := cpuSeconds(nodes)
	j := run()
	time.Sleep(200 * time.Millisecond) // until Redis has waited for its child
	j.cpuSeconds += cpuSeconds(nodes) - before
	return j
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

func runTool(argv ...string) (j job) {
	cmd, began := exec.Command(argv[0], argv[1:]...), time.Now()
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
			j.toolMB = max(j.toolMB, kb*1024/megabyte)
		}
	}
	j.seconds = time.Since(began).Seconds()
	j.cpuSeconds = (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds()
	return j
}

// loadTogether starts a node from each folder's dump.rdb at the same time.
func loadTogether(r *rig.Rig, dirs []string, keys int) time.Duration {
	var nodes []*rig.Server
	began := time.Now()
	for _, dir := range dirs {
		os.Remove(filepath.Join(dir, "nodes.conf"))
		nodes = append(nodes, r.Launch(r.Skein, "--dir", dir, "--cluster-enabled", "yes", "--cluster-port", rig.FreePort()))
	}
	for _, n := range nodes {
		n.AwaitStart()
	}
	defer countAndKill(nodes, keys)
	return time.Since(began)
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
