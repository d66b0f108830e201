// Package grid compares this build with earlier releases under redis-benchmark, from few connections to
// many and from no pipelining to deep pipelines. It finds a load that has collapsed, not small differences.
package grid

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

// leastShare is how much of the best earlier release's rate each cell must have.
const leastShare = 0.8

// leastRate is the thousands of requests a second below which a cell has measured nothing.
const leastRate = 0.1

// patience is how long a server may leave a measurement unfinished. It is then killed, which ends the benchmark.
const patience = 2 * time.Minute

// A load is one of redis-benchmark's commands, with or without the append-only file.
type load struct {
	name       string
	args       []string
	appendOnly string
	stored     int // keys that the server gets beforehand
}

// A cell is a load at one number of connections and one depth of pipeline.
type cell struct {
	load
	conns, depth int
}

func (c cell) String() string {
	return fmt.Sprintf("%s, %s connections, pipeline %s", c.name, rig.Thousands(c.conns), rig.Thousands(c.depth))
}

// stretch returns how long the cell is measured. With 500,000 requests in flight, the usual window can be less
// than one pipeline for each connection, which is too little for a steady rate.
func (c cell) stretch(window time.Duration) time.Duration {
	if c.conns*c.depth >= 500_000 {
		return 8 * window
	}
	return window
}

func cells() (all []cell) {
	const keys = 100_000
	get, set, incr := []string{"-t", "get", "-r", strconv.Itoa(keys)}, []string{"-t", "set", "-r", strconv.Itoa(keys)}, []string{"-t", "incr"}
	for _, l := range []load{
		{"GET", get, "no", keys}, {"SET", set, "no", 0}, {"INCR of one key", incr, "no", 0},
		{"SET with the file", set, "yes", 0}, {"INCR of one key with the file", incr, "yes", 0},
	} {
		for _, conns := range []int{1, 10, 50, 500, 5000} {
			for _, depth := range []int{1, 16, 128, 1000} {
				all = append(all, cell{l, conns, depth})
			}
		}
	}
	return all
}

// Run prints the grid, and fails if a cell is more than a fifth slower than in the fastest peer.
func Run(r *rig.Rig) {
	r.ServerCores, r.ClientCores = "", "" // as people run it
	only := r.Flags.String("rows", "", "a regular expression that selects cells")
	window := r.Flags.Duration("time", 500*time.Millisecond, "how long each measurement takes; eight times as long with 500,000 or more requests in flight")
	rounds := r.Flags.Int("rounds", 7, "rounds for a cell that looks slow, whose medians then count")
	r.Parse()
	r.NeedPeer()
	selected := rig.Must(regexp.Compile(*only))
	allowOpenFiles()

	rig.Caption("redis-benchmark against a new server, for %v from when all connections are busy, or eight times "+
		"as long with 500,000 or more requests in flight. Nothing is pinned.", *window)
	r.Comparison("Thousand requests a second")
	var slow []string
	measured := 0
	for _, c := range cells() {
		if !selected.MatchString(c.String()) {
			continue
		}
		rates := compare(*rounds, r.Programs(), func(p rig.Program) float64 { return measure(r, p, c, *window) / 1000 })
		rig.Higher(c.String(), rates)
		measured++
		if slices.Max(rates) < leastRate {
			rig.Check(fmt.Errorf("%v: redis-benchmark has put no load on any server", c))
		}
		if tooSlow(rates) {
			slow = append(slow, c.String())
		}
	}

	switch {
	case measured == 0:
		rig.Check(fmt.Errorf("no cell matches %q", *only))
	case len(slow) > 0:
		rig.Check(fmt.Errorf("more than a fifth slower than an earlier release:\n%s", strings.Join(slow, "\n")))
	}
}

// compare returns each contestant's rate. One short measurement can be off by a third, so a result that would fail is measured again.
func compare[T any](rounds int, contestants []T, rate func(T) float64) []float64 {
	rates := rig.Each(contestants, rate)
	if tooSlow(rates) {
		return rig.ByTurns(rounds, contestants, rate)
	}
	return rates
}

// tooSlow reports whether the first rate falls short of the others.
func tooSlow(rates []float64) bool { return rates[0] < leastShare*slices.Max(rates[1:]) }

// measure returns the requests a second that a new server completes. It reads the server's count, because
// redis-benchmark stops only after a number of requests, which could take minutes where a server has collapsed.
func measure(r *rig.Rig, p rig.Program, c cell, window time.Duration) float64 {
	s := r.Start(p, "--appendonly", c.appendOnly, "--auto-aof-rewrite-percentage", "0")
	defer s.Remove()
	defer time.AfterFunc(patience, s.Kill).Stop()
	s.Fill(func(send func(args ...string)) {
		for i := range c.stored {
			send("SET", fmt.Sprintf("key:%012d", i), "xxx")
		}
	})
	client := s.SpawnBenchmark(slices.Concat(c.args, []string{"-c", strconv.Itoa(c.conns), "-P", strconv.Itoa(c.depth), "-n", "2000000000", "-q"})...)
	defer client.Kill()

	rig.Await("redis-benchmark has connected", func() bool { return s.Info("connected_clients") > float64(c.conns) })
	time.Sleep(window / 2)
	before, began := s.Info("total_commands_processed"), time.Now()
	time.Sleep(c.stretch(window))
	completed := s.Info("total_commands_processed") - before - 1 // without the first INFO
	rate := completed / time.Since(began).Seconds()

	if refused, left := s.Info("total_error_replies"), s.Info("connected_clients"); refused > 0 || left <= float64(c.conns) {
		rig.Check(fmt.Errorf("%s, %v: %v error replies, and %v connections are left", p.Name, c, refused, left-1))
	}
	return rate
}

// allowOpenFiles passes this process's limit on to redis-benchmark. Go raises it only for the process itself.
func allowOpenFiles() {
	var limit syscall.Rlimit
	rig.Check(syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit))
	rig.Check(syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit))
}
