package fault

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// OneMachine is a name for Generate that is no ingredient. With it, the cluster is that of
// docs/guides/three-machines.md, all faults hit one machine, and the run has no excuses.
const OneMachine = "one-machine"

// oneMachine generates such a schedule.
func (g *generator) oneMachine() Schedule {
	g.Shards = [][]string{{g.newNode(), g.newNode(), g.newNode()}}
	g.Voters, g.NoExcuses, g.timeout = true, true, 5*time.Second
	g.Clients = []string{"history", "strings", "queue", g.one("lists", "multi", "scripts", "expiry")}
	for _, line := range []string{fmt.Sprint("cluster-node-timeout ", g.timeout.Milliseconds()), "cluster-safe-writes yes", "cluster-secret secret-0",
		"notify-keyspace-events E$", "appendonly yes", "appendfsync " + g.one("everysec", "everysec", "always")} {
		g.config("all", line)
	}
	return g.troubleMachine(g.one("n1", "n1", "n2"))
}

// troubleMachine adds the faults of one machine, whose shard has the primary n1 and the replica n2.
func (g *generator) troubleMachine(victim string) Schedule {
	g.step(g.upTo(time.Second), "backup", victim)
	if g.rnd.IntN(3) == 0 { // the disk image then has another role
		g.step(0, "failover n2")
		g.at += 3 * time.Second
	}
	for range 1 + g.rnd.IntN(2) {
		g.at += g.upTo(g.timeout)
		end := g.falter(victim)
		g.at += g.upTo([]time.Duration{g.timeout, 2 * g.timeout, 5 * g.timeout}[g.rnd.IntN(3)])
		if end == "" || g.rnd.IntN(2) == 0 {
			g.crashAfter(victim, end)
		} else {
			g.step(0, end)
		}
	}
	return g.Schedule
}

// falter begins a partial fault of node n, and returns the step that ends it. Now and then it does
// nothing and returns "".
func (g *generator) falter(n string) (end string) {
	others := slices.DeleteFunc(slices.Clone(g.names), func(o string) bool { return o == n })
	peers := g.one(strings.Join(others, ","), g.one(others...))
	switch g.rnd.IntN(10) {
	case 0:
		g.step(0, "slow-disk", n, g.upTo(2*g.timeout), g.one("", "aof"))
		return "repair-disk " + n
	case 1:
		g.step(0, "hang-disk", n, g.one("", "aof"))
		return "repair-disk " + n
	case 2:
		g.step(0, "slow-cpu", n, g.upTo(g.timeout))
		return "slow-cpu " + n + " 0s"
	case 3:
		g.step(0, "long-command", n, g.upTo(2*g.timeout))
		return "wait"
	case 4, 5:
		g.step(0, "block-port", n, []int{clientPort, clientPort, busPort}[g.rnd.IntN(3)], g.one("", "", "out"))
	case 6:
		g.step(0, "block", g.one(n+" "+peers, peers+" "+n))
	case 7:
		g.step(0, "flap", n, g.upTo(g.timeout*3/2), g.upTo(g.timeout/2))
	case 8: // the replicas are lost one after the other
		g.step(0, "partition", n, g.one(others...))
		g.step(g.upTo(g.timeout), "block-port", n, clientPort)
	default:
		return ""
	}
	return "repair"
}

// crashAfter stops a machine, and starts it again: perhaps from an older disk image, and perhaps before
// its network is up. The step that ends its fault may come before or after that.
func (g *generator) crashAfter(n, end string) {
	g.step(0, g.one("crash", "power-loss"), n)
	switch {
	case end == "":
	case g.rnd.IntN(3) == 0:
		defer g.step(g.upTo(4*g.timeout), end)
	default:
		g.step(0, end)
	}
	if g.rnd.IntN(3) == 0 {
		g.step(0, "restore", n, "all")
	}
	down := g.upTo([]time.Duration{time.Second, g.timeout, 4 * g.timeout}[g.rnd.IntN(3)])
	if g.rnd.IntN(2) == 0 {
		g.step(down, "start", n)
		return
	}
	g.step(down, "start-offline", n)
	g.step(g.upTo(2*g.timeout), "repair")
}
