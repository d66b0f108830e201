package fault

import (
	"slices"
	"time"
)

// Partial faults leave a machine running, but slow or only partly reachable.

// partialFaults is the state of those that take more than one instant.
type partialFaults struct {
	repairs      int // counts the step repair, which ends flapping
	longCommands int // that are running
}

// blockPort drops the packets of connections between n and other nodes that were made to one port:
// n's own, or with "out" that of the others.
func (r *run) blockPort(n *node, args []string) {
	for _, other := range r.filter(func(o *node) bool { return o != n }) {
		client, server := other, n
		if slices.Contains(args, "out") {
			client, server = n, other
		}
		r.cut = true
		r.net.CutPort(client.host, server.host, uint16(number(args[0])))
	}
}

// flap cuts n off and reconnects it again and again, until the next repair.
func (r *run) flap(n *node, args []string) {
	down, up, repairs := duration(args[0]), duration(args[1]), r.repairs
	r.cut = true
	go func() {
		for r.repairs == repairs {
			n.host.Unplug()
			time.Sleep(down)
			n.host.Plug()
			time.Sleep(up)
		}
	}()
}

// startOffline starts a node whose network comes up only at the next repair.
func (r *run) startOffline(n *node, _ []string) {
	r.cut = true
	n.host.Unplug()
	r.start(n)
}

// cpuSlice is how long a process with a slow CPU runs at a time.
const cpuSlice = 20 * time.Millisecond

// slowCPU makes n's process wait for a time after each cpuSlice, as a CPU quota does. 0 ends that.
func (r *run) slowCPU(n *node, args []string) {
	p := n.process
	if p == nil {
		return
	}
	p.cpuWait = duration(args[0])
	if p.throttled {
		return
	}
	p.throttled = true
	go func() {
		for ; n.process == p && p.cpuWait > 0; time.Sleep(cpuSlice) {
			if !n.running() {
				continue
			}
			r.suspend(n)
			r.noteFaults()
			time.Sleep(p.cpuWait)
			if n.process == p {
				r.resume(n)
			}
		}
		p.throttled = false
	}()
}

// claimTime is how long the writes that a long command has held up may take to run, and so keep their claims (package writeorder).
const claimTime = 100 * time.Millisecond

// longCommand locks all of n's data for a time, as FLUSHALL does. Its replicas then take as long.
func (r *run) longCommand(n *node, args []string) {
	hold := func(p *process) { // it begins late if another long command has the locks, and then ends late
		r.longCommands++
		time.Sleep(duration(args[0]))
		r.longCommands--
		p.claimsUntil = r.now() + claimTime
	}
	occupy := func(nodes ...*node) {
		for _, n := range nodes {
			if n.up() {
				p := n.process // the node may crash meanwhile
				go p.server.WithDataLocked(func() { hold(p) })
			}
		}
		time.Sleep(duration(args[0]))
	}
	r.longCommands++
	go func(p *process) {
		occupy(n)
		if replicas := r.replicasOf(n); n.process == p && len(replicas) > 0 {
			occupy(replicas...)
		}
		r.longCommands--
	}(n.process)
}

// endPartialFaults ends those that repair and repair-disk do not.
func (r *run) endPartialFaults() {
	for _, n := range r.filter((*node).up) {
		n.cpuWait = 0
	}
	r.await(time.Hour, func() bool { return r.longCommands == 0 })
}
