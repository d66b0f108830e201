package lifecycle

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/test/proc"
)

// With little data, a sync or a load is over before an event can meet it. These episodes hold a node in
// such a phase, and change its shard's primary meanwhile.

// A hold returns when a replica or its primary is in a phase, which lasts until it is released.
type hold func(d *deployment, primary, replica *proc.Node) (lasts func() bool, release func())

// keyDelay is the pause after each key, in microseconds, that makes a save or a load outlast an event.
const keyDelay = 50_000

// failOverDuring first asks the held replica to take over, which must be refused or lose nothing. Then the other replica takes over.
func failOverDuring(h hold) func(*deployment) {
	return func(d *deployment) {
		primary := d.home()
		replicas := d.replicas(primary)
		lasts, release := h(d, primary, replicas[0])
		defer release()
		replicas[0].Do("CLUSTER", "FAILOVER")
		d.traffic.waitProgress(10)
		if !lasts() && isPrimary(primary) {
			d.t.Errorf("%s has left its phase before the failover", replicas[0])
		}
		var asked time.Time
		d.wait(primary.String()+" to hand over", func() bool {
			if isPrimary(primary) && time.Since(asked) > 6*time.Second { // an attempt ends after 5 s
				replicas[1].Do("CLUSTER", "FAILOVER")
				asked = time.Now()
			}
			return !isPrimary(primary)
		})
		d.traffic.waitProgress(10)
	}
}

// crashDuring kills the primary of the held replica.
func crashDuring(h hold) func(*deployment) {
	return func(d *deployment) {
		primary := d.home()
		d.outage(func() {
			_, release := h(d, primary, d.homeReplica())
			defer release()
			replace(d, primary, homeSlot, primary.Kill)
			d.start(primary)
		})
	}
}

func waitingForSnapshot(d *deployment, primary, replica *proc.Node) (lasts func() bool, release func()) {
	release = setDelay(primary, "repl-diskless-sync-delay", 60)
	forceFullSync(replica)
	return d.waitInfo(primary, "replication", "state=wait_bgsave"), release
}

func receivingSnapshot(d *deployment, primary, replica *proc.Node) (lasts func() bool, release func()) {
	release = setDelay(primary, "rdb-key-save-delay", keyDelay)
	forceFullSync(replica)
	d.waitInfo(replica, "replication", "master_sync_in_progress:1")
	return d.waitInfo(primary, "persistence", "rdb_bgsave_in_progress:1"), release
}

func loadingSnapshot(d *deployment, _, replica *proc.Node) (lasts func() bool, release func()) {
	release = setDelay(replica, "key-load-delay", keyDelay)
	forceFullSync(replica)
	return d.waitInfo(replica, "persistence", "\nloading:1"), release
}

func rewritingFile(d *deployment, _, replica *proc.Node) (lasts func() bool, release func()) {
	release = setDelay(replica, "rdb-key-save-delay", keyDelay)
	replica.Do("BGREWRITEAOF") // refused if one has begun by itself
	return d.waitInfo(replica, "persistence", "aof_rewrite_in_progress:1"), release
}

func starting(d *deployment, _, replica *proc.Node) (lasts func() bool, release func()) {
	d.drop(replica)
	d.backends.Store(new(slices.Clone(d.nodes))) // a starting node fails the balancer's health check
	replica.Stop()
	replica.Args = append(replica.Args, "--key-load-delay", fmt.Sprint(keyDelay))
	replica.Launch()
	d.retry(replica, "INFO", "server")
	return d.waitInfo(replica, "persistence", "\nloading:1"), func() {
		replica.Must("CONFIG", "SET", "key-load-delay", 0)
		replica.WaitReady()
		d.nodes = append(d.nodes, replica)
	}
}

func setDelay(n *proc.Node, directive string, value int) (reset func()) {
	n.Must("CONFIG", "SET", directive, value)
	return func() { n.Must("CONFIG", "SET", directive, 0) }
}

func forceFullSync(replica *proc.Node) {
	replica.Must("DEBUG", "CHANGE-REPL-ID")
	replica.Must("CLIENT", "KILL", "TYPE", "master")
}

// waitInfo waits for a text in a section of INFO, and returns a function that looks for it again.
func (d *deployment) waitInfo(n *proc.Node, section, text string) (reported func() bool) {
	d.t.Helper()
	reported = func() bool { return strings.Contains(n.Text("INFO", section), text) }
	d.wait(fmt.Sprintf("%s to report %q", n, text), reported)
	return reported
}
