package main

import (
	"fmt"
	"io"
	"math"
	"net"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/skeindb/skein/test/bench/rig"
)

// locks shows what limits Skein on a machine with many cores, and needs only two. A server with GOMAXPROCS=32
// has a full cache, an append-only file, a replica, a watcher and a tracking client. Its CPU profile tells for
// how long the lock of the change log is held, and its mutex profile which locks are waited for.
func locks(r *rig.Rig) {
	requests := r.Flags.Int("requests", 10_000_000, "requests of a pipelined row; the others have a tenth")
	r.Parse("--requests=1000000")
	r.ServerCores = "0-1"
	rig.Header("", "pipeline", "CPU time under the change log's lock", "the locks that were waited for longest")
	for _, command := range []string{"GET key:__rand_int__", "SET key:__rand_int__ " + text(64),
		"HSET user:__rand_int__ first_name a last_name b email c street d city e country f"} {
		for _, row := range []struct{ pipeline, requests int }{{1, *requests / 10}, {16, *requests}} {
			cpu, waits := filepath.Join(r.Dir, "cpu.prof"), filepath.Join(r.Dir, "mutex.prof")
			s := r.Start(r.Skein.Under("env", "GOMAXPROCS=32", "SKEIN_CPU_PROFILE="+cpu, "SKEIN_MUTEX_PROFILE="+waits),
				"--maxmemory", "32mb", "--maxmemory-policy", "allkeys-lru", "--appendonly", "yes", "--auto-aof-rewrite-percentage", "0")
			replica := r.Start(r.Skein, "--replicaof", "127.0.0.1", s.Port)
			replica.AwaitText("master_link_status:up", "INFO", "replication")
			setKeys(s, "key", 200_000, text(64))
			watcher, tracker := listen(s, "WATCH watched\r\n"), listen(s, "HELLO 3\r\nCLIENT TRACKING ON\r\nGET tracked\r\n")
			s.Benchmark(append([]string{"-n", itoa(row.requests), "-r", "300000", "-c", "50", "-P", itoa(row.pipeline), "-q"}, strings.Fields(command)...)...)
			watcher.Close()
			tracker.Close()
			replica.Kill()
			s.Shutdown()
			var longest []string
			for _, f := range topFunctions(waits, `-hide=^(internal/)?(sync|runtime)\.|\(\*lock\)`, "-nodecount=3") {
				longest = append(longest, fmt.Sprintf("`%s` %.0f %%", f.name, f.percent))
			}
			rig.Row(strings.Fields(command)[0], itoa(row.pipeline), fmt.Sprintf("%.1f %%", underLogLock(cpu)), strings.Join(longest, ", "))
		}
	}
}

// underLogLock returns the percentage of a CPU profile that is in the methods of the change log, without the waits
// for its lock and for the file.
func underLogLock(profile string) (percent float64) {
	for _, f := range topFunctions(profile, `-show=changelog\.\(\*Log\)`, `-ignore=Mutex\)\.(lockSlow|unlockSlow)|AOF\)\.Sendable`) {
		percent += f.percent
	}
	return percent
}

// logLock measures the parts of a write that only one core can do at a time.
func logLock(r *rig.Rig) {
	requests := r.Flags.Int("requests", 6_000_000, "requests of the pipelined row; the other has a tenth")
	r.Parse("--requests=300000")
	rig.Caption("Shares of one CPU profile of a primary on one core, with an append-only file and a replica, while 50 connections set 1,000,000 keys to values of 64 bytes.")
	rig.Header("", "% under the change log's lock", "Cores that saturate it", "% writing the file")
	primaryCores := r.ServerCores
	for _, row := range []struct{ pipeline, requests int }{{1, *requests / 10}, {16, *requests}} {
		profile := filepath.Join(r.Dir, "cpu.prof")
		r.ServerCores = primaryCores
		s := r.Start(r.Skein.Under("env", "SKEIN_CPU_PROFILE="+profile), "--appendonly", "yes", "--auto-aof-rewrite-percentage", "0", "--repl-diskless-sync-delay", "0")
		r.ServerCores = r.ClientCores
		replica := r.Start(r.Skein, "--replicaof", "127.0.0.1", s.Port)
		replica.AwaitText("master_link_status:up", "INFO", "replication")
		s.Benchmark("-n", itoa(row.requests), "-r", "1000000", "-c", "50", "-P", itoa(row.pipeline), "-q", "SET", "key:__rand_int__", text(64))
		replica.Kill()
		s.Shutdown()
		held, writing := underLogLock(profile), 0.0
		for _, f := range topFunctions(profile, `-show=AOF\)\.write$`) {
			writing += f.percent
		}
		rig.Figures(operation{name: "SET", pipeline: row.pipeline}.label(), held, math.Floor(100/held), writing)
	}
}

// listen opens a connection, sends commands, and discards what comes back.
func listen(s *rig.Server, commands string) net.Conn {
	conn := rig.Must(net.Dial("tcp", s.Addr()))
	rig.Must(io.WriteString(conn, commands))
	go io.Copy(io.Discard, conn)
	return conn
}

type profiled struct {
	name    string
	percent float64 // of the whole profile
}

// topFunctions returns the lines of go tool pprof -top.
func topFunctions(profile string, options ...string) (top []profiled) {
	args := append(append([]string{"tool", "pprof", "-top", "-nodefraction=0"}, options...), profile)
	for line := range strings.Lines(string(rig.Must(exec.Command("go", args...).Output()))) {
		if f := strings.Fields(line); len(f) >= 6 && strings.HasSuffix(f[1], "%") {
			if percent, err := strconv.ParseFloat(strings.TrimSuffix(f[1], "%"), 64); err == nil {
				top = append(top, profiled{strings.NewReplacer("(*", "", ")", "").Replace(f[5][strings.LastIndex(f[5], "/")+1:]), percent})
			}
		}
	}
	return top
}
