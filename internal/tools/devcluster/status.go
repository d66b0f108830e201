package devcluster

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/health"
)

// The time between two status lines, on a terminal and elsewhere.
const (
	liveEvery = time.Second
	lineEvery = 5 * time.Second
)

// watch shows the state of the cluster until ctx ends.
func (c *Cluster) watch(ctx context.Context) {
	tick := time.NewTicker(c.every)
	defer tick.Stop()
	seen := make([]sample, len(c.nodes))
	for i, n := range c.nodes {
		seen[i].take(c, n)
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			c.out.Status(c.status(seen))
		}
	}
}

// sample is what one node said about itself.
type sample struct {
	at       time.Time
	starts   int
	up       bool
	ok       bool // cluster_state
	slots    int  // that have an owner, as far as this node knows
	primary  bool
	commands int64 // of applications, since it started
	rate     float64
}

// take replaces s with what n says now.
func (s *sample) take(c *Cluster, n *node) {
	old := *s
	_, starts := n.process()
	*s = sample{at: time.Now(), starts: starts}
	cluster, err := c.do(n, "CLUSTER", "INFO")
	if err != nil {
		return
	}
	request := []string{"INFO", "all"} // Redis before 7 takes only one section
	if c.opts.OwnServer {
		request = []string{"INFO", "replication", "appstats"}
	}
	info, err := c.do(n, request...)
	if err != nil {
		return
	}
	s.up = true
	f := client.Fields(cluster)
	s.ok = f["cluster_state"] == "ok"
	s.slots, _ = strconv.Atoi(f["cluster_slots_ok"])
	f = client.Fields(info)
	s.primary = f["role"] == "master"
	s.commands, _ = health.CommandTotals(f)
	if dt := s.at.Sub(old.at).Seconds(); old.up && old.starts == s.starts && dt > 0 {
		s.rate = max(0, float64(s.commands-old.commands)/dt)
	}
}

// status returns the status line. The cluster is fine if all nodes that answer say so.
func (c *Cluster) status(seen []sample) string {
	ok, up, primaries, covered, rate := true, 0, 0, slots, 0.0
	for i, n := range c.nodes {
		s := &seen[i]
		s.take(c, n)
		if !s.up {
			continue
		}
		up++
		ok = ok && s.ok
		covered = min(covered, s.slots)
		rate += s.rate
		if s.primary {
			primaries++
		}
	}
	state := "ok"
	if !ok {
		state = "fail"
	}
	if up == 0 {
		state, covered = "down", 0
	}
	noun := "primaries"
	if primaries == 1 {
		noun = "primary"
	}
	return fmt.Sprintf("state %s | slots %d/%d | %d/%d nodes up, %d %s | %.0f ops/s", state, covered, slots, up, len(c.nodes), primaries, noun, rate)
}
