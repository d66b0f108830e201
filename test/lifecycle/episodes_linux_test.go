package lifecycle

import (
	"fmt"
	"time"

	"github.com/skeindb/skein/test/proc"
)

// An episode is an event of TestEverything. It leaves the cluster in the same shape, so that it can be repeated.
// In a planned one, clients may get no error, except that those of a stopped node are disconnected.
type episode struct {
	name     string
	run      func(*deployment)
	crash    bool // any client may be disconnected, and not know the outcome of its request
	restarts bool // one of the original processes ends
}

var episodes = []episode{
	{name: "No event", run: func(*deployment) { time.Sleep(5 * time.Second) }},
	{name: "Planned failover", run: func(d *deployment) { d.manage("failover", d.home().Addr()) }},
	{name: "Restart of a replica", restarts: true, run: func(d *deployment) { restart(d, d.replicas(d.home())[0]) }},
	{name: "Restart of a primary", restarts: true, run: func(d *deployment) { restart(d, d.home()) }},
	{name: "Move of slots", run: thereAndBack(func(d *deployment, from, to *proc.Node) {
		d.manage("move", from.Addr(), "--from", from.Addr(), "--to", to.Addr(), fmt.Sprint(homeSlot, "-", lastHomeSlot()))
	})},
	{name: "Adding and removing a shard", run: scaleOutAndIn},
	{name: "Move of a queue's database", run: moveQueues}, // which brings the queues back to the home shard
	{name: "Snapshot and AOF rewrite", run: snapshot},
	{name: "Rotation of the cluster's secret", run: func(d *deployment) {
		replaceSecret(d, "old", "new")
		replaceSecret(d, "new", "old")
	}},
	{name: "Crash of a replica", crash: true, restarts: true, run: crashReplica},
	{name: "Crash of a primary", crash: true, restarts: true, run: killOwner(homeSlot)},
	{name: "Frozen primary", crash: true, run: stallUntilReplaced},
}

func moveQueues(d *deployment) {
	home, other := d.home(), d.otherPrimary()
	for _, to := range []*proc.Node{other, home} {
		for _, db := range []string{"1", "2"} {
			d.manage("move", to.Addr(), "--database", db, "--to", to.Addr())
		}
	}
}

// scaleOutAndIn takes the steps of the guide on scaling.
func scaleOutAndIn(d *deployment) {
	seed := d.home().Addr()
	primary, replica := d.start(d.newNode()), d.start(d.newNode())
	d.manage("add", seed, primary.Addr())
	d.manage("add", "--replica-of", primary.Addr(), seed, replica.Addr())
	d.manage("rebalance", seed)
	d.settle()
	d.traffic.waitProgress(int64(len(d.nodes)))
	for _, n := range []*proc.Node{d.drop(primary), d.drop(replica)} {
		d.manage("remove", seed, n.Addr())
		n.Stop()
	}
}

func crashReplica(d *deployment) {
	replica := d.replicas(d.home())[0]
	d.outage(func() {
		d.drop(replica).Kill()
		d.traffic.waitProgress(10)
		d.start(replica)
	})
}
