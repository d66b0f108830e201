// Package stalls measures whether a server returns to its earlier speed after something has held it up.
// layouts.go starts the servers, clients.go makes the load, and causes.go the stalls.
package stalls

import (
	"fmt"
	"regexp"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

const (
	stallTime = 2 * time.Second
	// The rate after a stall is measured in the last second of recoveryTime.
	recoveryTime = 2 * time.Second
	target       = 0.9 // of the earlier rate
)

// hotKey is in the upper half of the slots.
const hotKey = "a"

// A load is the traffic of one row.
type load struct {
	name           string
	clients, depth int
	rate           int // requests a second of all clients; 0: as many as the server takes
	command        func(client, i int) []string
}

// spreadSet writes keys that no other client writes. The first of a pipeline is in the slot of hotKey.
func spreadSet(client, i int) []string {
	if i == 0 {
		return []string{"SET", fmt.Sprintf("{%s}:%d", hotKey, client), "value"}
	}
	return []string{"SET", fmt.Sprintf("key:%d:%d", client, i), "value"}
}

func hotIncr(int, int) []string { return []string{"INCR", hotKey} }

func hotScript(int, int) []string {
	return []string{"EVAL", "return redis.call('INCR', KEYS[1])", "1", hotKey}
}

var (
	pipelines   = load{"500 pipelines of 200", 500, 200, 200_000, spreadSet}
	hotCounter  = load{"200 pipelines of 16 on one key", 200, 16, 100_000, hotIncr}
	connections = load{"5,000 connections on one key", 5000, 1, 10_000, hotIncr}
	scripts     = load{"5,000 connections with scripts on one key", 5000, 1, 10_000, hotScript}

	atFullSpeed = []load{
		{"500 pipelines of 200, at full speed", 500, 200, 0, spreadSet},
		{"500 pipelines of 200 on one key, at full speed", 500, 200, 0, hotIncr},
		{"5,000 connections on one key, at full speed", 5000, 1, 0, hotIncr},
	}
)

// A row is one measurement.
type row struct {
	layout layout
	load   load
	cause  cause
}

func (w row) String() string { return w.layout.name + "; " + w.load.name + "; " + w.cause.name }

func allRows() (rows []row) {
	add := func(l layout, causes []cause, loads ...load) {
		for _, load := range loads {
			for _, c := range causes {
				rows = append(rows, row{l, load, c})
			}
		}
	}
	add(standalone, []cause{slowScript, clientPause}, pipelines, hotCounter, connections, scripts)
	add(standalone, []cause{slowScript}, atFullSpeed...)
	add(withTLS, []cause{slowScript, clientPause}, pipelines, connections)
	add(withFsync, []cause{slowScript, slowDisk}, pipelines, connections)
	add(withSafeWrites, []cause{slowScript, stoppedReplica}, pipelines, connections)
	add(proxyPort, []cause{slowScript, clientPause}, pipelines, connections)
	for _, l := range []layout{withTLS, withSafeWrites, proxyPort} {
		add(l, []cause{slowScript}, atFullSpeed[2])
	}
	return rows
}

// Run is the benchmark. It fails if Skein misses the target in some row.
func Run(r *rig.Rig) {
	pattern := r.Flags.String("rows", ".", "a regular expression that selects rows")
	r.Parse("--rows=^standalone; 500 .*script")
	selected := rig.Must(regexp.Compile(*pattern))

	rig.Caption("Requests a second, and the servers' CPU time for each, before a stall of %v and in the last second of the %v after it.", stallTime, recoveryTime)
	rig.Header("Layout; load; stall", "Server", "Before", "During", "After", "After / before", "µs before", "µs after", "Errors")
	missed := 0
	for _, w := range allRows() {
		if !selected.MatchString(w.String()) {
			continue
		}
		for i, p := range r.Programs() {
			if w.layout.skeinOnly && !p.Is("Skein") && !p.Is("other Skein") {
				continue
			}
			recovered := measure(r, p, w)
			if i == 0 && !recovered {
				missed++
			}
		}
	}
	if missed > 0 {
		rig.Check(fmt.Errorf("in %d rows, Skein has errors, or serves less than %v of the load or of its earlier rate", missed, target))
	}
}

// measure prints a row, and reports whether it meets the target.
func measure(r *rig.Rig, p rig.Program, w row) (recovered bool) {
	n := w.layout.start(r, p)
	defer n.kill()
	stall := w.cause.prepare(r, n)
	c := connect(n, w.load)
	defer c.close()

	pause := func(d time.Duration) func() { return func() { time.Sleep(d) } }
	time.Sleep(time.Second)
	before := c.observe(pause(2 * time.Second))
	during := c.observe(stall)
	time.Sleep(recoveryTime - time.Second)
	after := c.observe(pause(time.Second))

	share, errors := after.rate/before.rate, c.errors.Load()
	fitted := before.rate >= target*float64(w.load.rate)
	recovered = fitted && share >= target && errors == 0
	ratio := fmt.Sprintf("%.2f", share)
	if !fitted {
		ratio = "the load does not fit"
	} else if !recovered {
		ratio = "**" + ratio + "**"
	}
	cells := rig.Numbers(before.rate, during.rate, after.rate, before.cpuMicros, after.cpuMicros)
	rig.Row(w.String(), p.Name, cells[0], cells[1], cells[2], ratio, cells[3], cells[4], fmt.Sprint(errors))
	return recovered
}
