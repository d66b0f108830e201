package fault

import (
	"fmt"
	"time"
)

// OneReplica is like OneMachine, but the cluster has three shards with one replica each. Even seeds have
// safe writes.
const OneReplica = "one-replica"

// oneReplica generates such a schedule.
func (g *generator) oneReplica(safe bool) Schedule {
	for range 3 {
		g.Shards = append(g.Shards, []string{g.newNode(), g.newNode()})
	}
	g.NoExcuses, g.timeout = true, 5*time.Second
	g.Clients = []string{"strings", g.one("lists", "multi", "scripts", "expiry")}

	g.config("all", fmt.Sprint("cluster-node-timeout ", g.timeout.Milliseconds()))
	g.config("all", "appendonly yes")
	g.config("all", "appendfsync "+g.one("everysec", "everysec", "always"))
	if safe {
		g.Clients = append(g.Clients, "history")
		g.config("all", "cluster-safe-writes yes")
		g.config("all", "notify-keyspace-events E$")
	}

	g.Faulty = g.one("n1", "n2")
	return g.troubleMachine(g.Faulty)
}

// watchOneReplica checks the first shard, which has the faulty machine, and the last one. It excuses what
// "With one replica" in docs/reference/safe-writes.md says: safe writes need both nodes of the shard, and
// a primary that is alone in its in-sync set cannot be replaced.
func (r *run) watchOneReplica() {
	r.sample()
	faulty, g, other := r.node(r.Faulty), r.groups[0], r.groups[groupCount-1]
	healthy := r.filter(func(n *node) bool { return n.shard == faulty.shard && n != faulty })[0]
	pair := &pairWatch{run: r, g: g, faulty: faulty, healthy: healthy, owner: g.owner}
	go pair.watch()

	irreplaceable := func() bool { return pair.alone && (r.lostLastMember || pair.cannotServe()) }
	lacksReplica := func() bool { return r.safe && (irreplaceable() || pair.absent() || r.cut) }
	read := []string{"GET", g.tag + "probe"}
	go r.watchService(other, probe(other), outageTimeouts, irreplaceable)
	go r.watchService(g, probe(g), outageTimeouts, lacksReplica)
	go r.watchService(g, read, outageTimeouts, irreplaceable)
	go r.watchService(g, read, 2, func() bool { return g.owner == faulty && !pair.onlyLinkIsBroken() })
}

// pairWatch follows the two nodes of the shard that has the faulty machine.
type pairWatch struct {
	*run
	g               *group
	faulty, healthy *node
	owner           *node         // at the last look
	alone           bool          // the faulty machine is the only member of the in-sync set
	inCircle        bool          // see noteCircle
	brokenFor       time.Duration // how long the link between the two has been broken, in total
}

// watch fails the run if the healthy machine loses its role, or leaves the in-sync set too easily.
func (w *pairWatch) watch() {
	for ; !w.stopping; time.Sleep(sampleEvery) {
		if w.net.Obstructed(w.faulty.host, w.healthy.host) {
			w.brokenFor += sampleEvery
		}
		if w.owner == w.healthy && w.g.owner == w.faulty {
			if !w.ordered(w.faulty) {
				w.fail(checkDeposed, "the faulty machine %s has replaced the healthy primary %s", w.faulty, w.healthy)
			}
			w.alone = w.safe // the former primary has yet to join its successor's set
		}
		w.owner = w.g.owner
		w.noteCircle()

		switch view := w.faulty.state.View; {
		case !w.safe || w.owner != w.faulty:
			w.alone = false
		case !w.faulty.up():
			w.lostLastMember = w.lostLastMember || w.alone
		case view != nil && view.Safe.Leads:
			alone := len(view.Safe.Must) == 0
			if alone && !w.alone && w.brokenFor < w.faulty.timeout()-2*sampleEvery {
				w.fail(checkServes, "%s has removed its only replica, although their link was broken for only %s", w.faulty, seconds(w.brokenFor))
			}
			w.alone = alone
		}
	}
}

// noteCircle counts it as a further fault when a primary returns from a disk image in which it is a replica.
// Without safe writes, the two nodes then follow each other for two node timeouts (docs/dev/protocol.md).
func (w *pairWatch) noteCircle() {
	circle := !w.safe && !w.cut && w.faulty.up() && w.faulty.replica() && w.healthy.replica()
	if circle && !w.inCircle {
		w.lastFault = Step{At: w.now(), Verb: "restore"}
	}
	w.inCircle = circle
}

// absent reports whether the faulty machine is down, silent for too long to stay a member, or has a hung disk.
func (w *pairWatch) absent() bool {
	const silence = 2 * time.Second
	n := w.faulty
	// The bus waits for two fsyncs when it saves nodes.conf.
	return !n.up() || !n.opened || n.cpuWait >= silence || n.disk.delay >= n.timeout() || (!n.disk.onlyAOF && 2*n.disk.delay >= silence)
}

// cannotServe reports whether the faulty machine has more trouble than a broken link to its replica.
func (w *pairWatch) cannotServe() bool {
	view := w.faulty.state.View
	return w.absent() || (w.cut && view != nil && !view.Safe.Leads)
}

// onlyLinkIsBroken reports whether the faulty machine is a primary with no trouble but a blocked replication port.
func (w *pairWatch) onlyLinkIsBroken() bool {
	return w.lastFault.Verb == "block-port" && w.lastFault.Args[1] == clientPortText && !w.faulty.replica() && !w.cannotServe()
}

// needsNoHelp reports whether the cluster must recover without a gap and without an operator.
func (r *run) needsNoHelp() bool { return r.NoExcuses && !r.lostLastMember }
