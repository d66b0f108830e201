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

	// alone says that the new primary has no replica in sync until its predecessor has rejoined. It refuses
	// writes meanwhile, so the queues may fail to add a job, or repeat one.
	alone bool
}

// upgrade comes once, before all others.
var upgrade = episode{name: "Rolling upgrade", restarts: true, run: rollingRestart}

var episodes = []episode{
	{name: "No event", run: func(*deployment) { time.Sleep(5 * time.Second) }},
	{name: "Planned failover", run: func(d *deployment) { d.manage("failover", d.home().Addr()) }},
	{name: "Restart of a replica", restarts: true, run: func(d *deployment) { restart(d, d.homeReplica()) }},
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

	// Partial faults: partial_linux_test.go.
	{name: "Slow replica", run: func(d *deployment) { throttle(d.homeReplica()) }},
	{name: "Slow primary", run: func(d *deployment) { throttle(d.home()) }},
	{name: "All replicas busy", run: occupyReplicas},
	{name: "Flapping bus at a primary", run: flapBus},
	{name: "Frozen replica", crash: true, run: freezeReplica},
	{name: "Primary deaf on the bus", crash: true, run: deafenUntilReplaced},
	{name: "Slow primary that then crashes", crash: true, restarts: true, run: falterAndCrash},

	// Held phases: phases_linux_test.go.
	{name: "Failover while a replica waits for a snapshot", alone: true, run: failOverDuring(waitingForSnapshot)},
	{name: "Failover while a replica receives a snapshot", alone: true, run: failOverDuring(receivingSnapshot)},
	{name: "Failover while a replica loads a snapshot", alone: true, run: failOverDuring(loadingSnapshot)},
	{name: "Failover while a replica rewrites its AOF", run: failOverDuring(rewritingFile)},
	{name: "Failover while a replica starts", restarts: true, alone: true, run: failOverDuring(starting)},
	{name: "Crash of a primary while a replica loads", crash: true, restarts: true, alone: true, run: crashDuring(loadingSnapshot)},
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
	replica := d.homeReplica()
	d.outage(func() {
		d.drop(replica).Kill()
		d.traffic.waitProgress(10)
		d.start(replica)
	})
}
