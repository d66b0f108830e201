package lifecycle

import (
	"syscall"
	"time"

	"github.com/skeindb/skein/test/proc"
)

func failOver(d *deployment) { handOver(d, d.home()) }

// handOver makes a replica the primary, without losing a write.
func handOver(d *deployment, primary *proc.Node) {
	successor := d.replicas(primary)[0]
	if standalone(d.layout) {
		d.retry(primary, "FAILOVER", "TO", "127.0.0.1", successor.Port)
	}
	var asked time.Time
	d.wait(successor.String()+" to take over", func() bool {
		if clustered(d.layout) && time.Since(asked) > 6*time.Second { // an attempt ends after 5 s
			successor.Do("CLUSTER", "FAILOVER")
			asked = time.Now()
		}
		return isPrimary(successor) && !isPrimary(primary)
	})
	d.settle()
}

func swapByReplicaOf(d *deployment) {
	primary := d.home()
	successor := d.replicas(primary)[0]
	d.outage(func() {
		successor.Must("REPLICAOF", "NO", "ONE")
		primary.Must("REPLICAOF", "127.0.0.1", successor.Port)
	})
}

func killOwner(slot int) func(*deployment) {
	return func(d *deployment) {
		primary := d.owner(slot)
		d.outage(func() {
			replace(d, primary, slot, primary.Kill)
			d.start(primary)
		})
	}
}

func stallUntilReplaced(d *deployment) {
	primary := d.home()
	d.outage(func() {
		successor := replace(d, primary, homeSlot, primary.Freeze)
		primary.Signal(syscall.SIGCONT)
		d.nodes = append(d.nodes, primary)
		if standalone(d.layout) {
			d.retry(primary, "REPLICAOF", "127.0.0.1", successor.Port)
		}
		d.wait("the old primary to step down", func() bool { return !isPrimary(primary) })
	})
}

// replace lets the owner of a slot fail, and returns its successor. The operator promotes a replica
// only where the servers cannot.
func replace(d *deployment, primary *proc.Node, slot int, fail func()) *proc.Node {
	replica := d.replicas(primary)[0]
	d.drop(primary)
	fail()
	if standalone(d.layout) {
		replica.Must("REPLICAOF", "NO", "ONE")
	} else if !d.elects {
		replica.Must("CLUSTER", "FAILOVER", "TAKEOVER")
	}
	d.published.Store(d.home())
	return d.owner(slot)
}

// stallAll stops all nodes for longer than the node timeout, as a pause of their host does.
func stallAll(d *deployment) {
	d.outage(func() {
		for _, n := range d.nodes {
			n.Freeze()
		}
		time.Sleep(proc.NodeTimeout * 3 / 2)
		for _, n := range d.nodes {
			n.Signal(syscall.SIGCONT)
		}
		d.traffic.waitProgress(10)
	})
}

func restart(d *deployment, n *proc.Node) {
	d.drop(n).Stop()
	d.start(n)
	d.settle()
}

func rollingRestart(d *deployment) {
	for _, primary := range d.primaries() {
		for _, replica := range d.replicas(primary) {
			restart(d, replica)
		}
		handOver(d, primary)
		restart(d, primary)
	}
}

// loseReplica replaces a replica that min-replicas-to-write needs by an empty node.
func loseReplica(d *deployment) {
	primary := d.home()
	primary.Must("CONFIG", "SET", "min-replicas-to-write", d.layout.replicas)
	d.traffic.waitProgress(2)
	d.destroy(d.replicas(primary)[0])
	d.traffic.provoke("NOREPLICAS", func() {})
	d.addReplica(primary)
}
