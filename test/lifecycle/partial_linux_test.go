package lifecycle

import (
	"syscall"
	"time"

	"github.com/skeindb/skein/test/proc"
)

// Partial faults leave a node running, but slow or only partly reachable. Slow disks and blocked client
// ports need privileges with real processes, so only package fault has them.

// shortStall is longer than cluster-safe-replica-timeout, and well below the node timeout.
const shortStall = 3 * time.Second

func (d *deployment) homeReplica() *proc.Node { return d.replicas(d.home())[0] }

func stall(n *proc.Node, length time.Duration) {
	n.Freeze()
	time.Sleep(length)
	n.Signal(syscall.SIGCONT)
}

// throttle lets a node run for a third of the time, as a CPU quota does.
func throttle(n *proc.Node) {
	for began := time.Now(); time.Since(began) < 2*shortStall; time.Sleep(50 * time.Millisecond) {
		stall(n, 100*time.Millisecond)
	}
}

// occupyReplicas keeps all replicas of a shard from applying writes, as a long command does. The primary must wait for them.
func occupyReplicas(d *deployment) {
	primary := d.home()
	for _, r := range d.replicas(primary) {
		r.Must("CLIENT", "PAUSE", shortStall.Milliseconds(), "WRITE")
	}
	time.Sleep(shortStall)
	d.traffic.waitProgress(2)
	if d.home() != primary {
		d.t.Errorf("%s was replaced because its replicas were busy", primary)
	}
}

// freezeReplica outlasts the node's forwarding leases, so it wakes with requests that it must not forward.
func freezeReplica(d *deployment) {
	replica := d.homeReplica()
	d.outage(func() { stall(replica, calmNodeTimeout+shortStall) })
}

func falterAndCrash(d *deployment) {
	primary := d.home()
	d.outage(func() {
		replace(d, primary, homeSlot, func() {
			throttle(primary)
			primary.Freeze()
			time.Sleep(shortStall)
			primary.Kill()
		})
		d.start(primary)
	})
}

// deafen makes a node drop what it receives on the cluster bus. It still sends there, and its other ports work.
func deafen(d *deployment, n *proc.Node) (end func()) {
	const all, none = -2, -1
	n.Must("DEBUG", "DROP-CLUSTER-PACKET-FILTER", all)
	return func() {
		n.Must("DEBUG", "DROP-CLUSTER-PACKET-FILTER", none)
		for _, other := range d.nodes { // TCP loses messages only along with their connection
			if other != n {
				n.Must("DEBUG", "CLUSTERLINK", "KILL", "ALL", other.Myself().ID)
			}
		}
	}
}

func flapBus(d *deployment) {
	primary := d.home()
	for range 3 {
		end := deafen(d, primary)
		time.Sleep(time.Second)
		end()
		time.Sleep(time.Second)
	}
}

func deafenUntilReplaced(d *deployment) {
	primary := d.home()
	d.outage(func() {
		var end func()
		replace(d, primary, homeSlot, func() { end = deafen(d, primary) })
		end()
		d.nodes = append(d.nodes, primary)
		d.wait("the old primary to step down", func() bool { return !isPrimary(primary) })
	})
}
