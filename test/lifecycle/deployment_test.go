package lifecycle

import (
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skeindb/skein/test/proc"
)

const (
	patience = 2 * proc.Patience

	// The node timeout outside outages. A busy machine must not cause a failover that nobody planned.
	calmNodeTimeout = 10 * time.Second
)

// appUser is the ACL rule of the user that the clients log in as.
var appUser = []string{"app", "on", ">secret", "~*", "&*", "+@all"}

// With this busy-reply-threshold, neither a stall nor a busy machine makes a script count as slow.
var commonArgs = append([]string{"--appendonly", "yes", "--repl-diskless-sync-delay", "0", "--busy-reply-threshold", "60000",
	"--user", "backup", "on", ">secret", "+@all", "--user"}, appUser...)

// A deployment is the servers of one layout, with the means of their operator.
type deployment struct {
	t       *testing.T
	program proc.Program
	layout  layout
	args    []string     // the directives of every node
	nodes   []*proc.Node // without those that are down
	elects  bool         // a failed primary is replaced without an operator
	traffic *traffic
	tuner   *tuner // may be nil

	toolFlags []string // how skein cluster logs in
	unsharded bool     // all keys of the workloads are in homeSlot

	published atomic.Pointer[proc.Node]    // the home primary, as a DNS name would lead to it
	backends  atomic.Pointer[[]*proc.Node] // the nodes that a balancer knows
}

func deploy(t *testing.T, p proc.Program, l layout, args ...string) *deployment {
	return deployTuned(t, p, l, nil, args...)
}

func deployTuned(t *testing.T, p proc.Program, l layout, u *tuner, args ...string) *deployment {
	d := &deployment{t: t, program: p, layout: l, tuner: u, elects: l.shards >= 3}
	d.args = slices.Concat(commonArgs, l.args, args)
	d.newTraffic()
	if clustered(l) {
		shards := make([]proc.Shard, l.shards)
		for i := range shards {
			shards[i].Primary = u.program(p)
			for range l.replicas {
				shards[i].Replicas = append(shards[i].Replicas, u.program(p))
			}
		}
		d.nodes = proc.FormShardsOf(t, shards, d.args...).Nodes
		u.noteStart(d.nodes...)
		d.args = proc.ClusterArgs(append(d.args, "--cluster-node-timeout", fmt.Sprint(calmNodeTimeout.Milliseconds()))...)
	} else {
		for range 1 + l.replicas {
			d.start(proc.NewNode(t, p))
		}
	}
	if l.prepare != nil {
		l.prepare(d)
	}
	d.setNodeTimeout(calmNodeTimeout)
	for _, n := range d.primaries() {
		d.retry(n, "FUNCTION", "LOAD", "REPLACE", library())
	}
	d.settle()
	return d
}

// newTraffic prepares for a new set of workloads.
func (d *deployment) newTraffic() *traffic {
	d.traffic = &traffic{t: d.t, seed: seedOf(d.t), tls: d.program.TLS, lossless: d.layout.safeWrites, seen: map[string]int{}, entry: func() string { return d.published.Load().Addr() }}
	d.traffic.greeting.Store(&[]command{{"AUTH", "app", "secret"}})
	return d.traffic
}

func (d *deployment) newNode() *proc.Node { return proc.NewNode(d.t, d.program, d.args...) }

// newLoneNode returns a server that is no part of the deployment.
func (d *deployment) newLoneNode() *proc.Node {
	n := proc.NewNode(d.t, d.tuner.program(d.program), commonArgs...)
	d.tuner.noteStart(n)
	return n
}

func (d *deployment) wait(what string, done func() bool) {
	d.t.Helper()
	proc.Wait(d.t, patience, what, func() string {
		if done() {
			return ""
		}
		return "not yet"
	})
}

// retry repeats a command until the node accepts it.
func (d *deployment) retry(n *proc.Node, args ...any) {
	d.t.Helper()
	proc.Wait(d.t, patience, fmt.Sprintf("%s to accept %.40v", n, args), func() string {
		if _, err := n.Do(args...); err != nil {
			return err.Error()
		}
		return ""
	})
}

func (d *deployment) setNodeTimeout(timeout time.Duration) {
	for _, n := range d.nodes {
		n.Must("CONFIG", "SET", "cluster-node-timeout", timeout.Milliseconds())
	}
}

func isPrimary(n *proc.Node) bool { return n.Info("replication")["role"] == "master" }

func (d *deployment) primaries() []*proc.Node {
	return slices.DeleteFunc(slices.Clone(d.nodes), func(n *proc.Node) bool { return !isPrimary(n) })
}

func (d *deployment) replicas(primary *proc.Node) []*proc.Node {
	return slices.DeleteFunc(slices.Clone(d.nodes), func(n *proc.Node) bool {
		return n.Info("replication")["master_port"] != strconv.Itoa(primary.Port)
	})
}

// owner waits until exactly one primary claims the slot, and returns it.
func (d *deployment) owner(slot int) *proc.Node {
	d.t.Helper()
	var owners []*proc.Node
	d.wait(fmt.Sprint("one owner of slot ", slot), func() bool {
		owners = slices.DeleteFunc(d.primaries(), func(n *proc.Node) bool { return clustered(d.layout) && !n.Myself().Serves(slot) })
		return len(owners) == 1
	})
	return owners[0]
}

// home returns the primary of the home shard.
func (d *deployment) home() *proc.Node { return d.owner(homeSlot) }

// otherPrimary returns the primary of another shard.
func (d *deployment) otherPrimary() *proc.Node {
	home := d.home()
	return slices.DeleteFunc(d.primaries(), func(n *proc.Node) bool { return n == home })[0]
}

// drop makes the operator leave a node alone, because it is about to go down.
func (d *deployment) drop(n *proc.Node) *proc.Node {
	d.traffic.down.Store(n.ProxyAddr(), true)
	d.nodes = slices.DeleteFunc(slices.Clone(d.nodes), func(other *proc.Node) bool { return other == n })
	return n
}

// start starts a new or dropped node. Outside a cluster, it follows the primary if there is one.
func (d *deployment) start(n *proc.Node) *proc.Node {
	n.Program, n.Args = d.tuner.program(d.program), slices.Clone(d.args)
	d.tuner.noteStart(n)
	if primaries := d.primaries(); standalone(d.layout) && len(primaries) > 0 {
		n.Args = append(n.Args, "--replicaof", "127.0.0.1", strconv.Itoa(primaries[0].Port))
	}
	n.Start()
	d.nodes = append(d.nodes, n)
	return n
}

// join adds an empty node. In a cluster it is a primary without slots.
func (d *deployment) join() *proc.Node {
	n := d.start(d.newNode())
	if clustered(d.layout) {
		for _, other := range d.nodes[:len(d.nodes)-1] {
			n.Must("CLUSTER", "MEET", "127.0.0.1", other.Port)
		}
		proc.WaitKnown(d.t, len(d.nodes), d.nodes...)
	}
	return n
}

func (d *deployment) addReplica(primary *proc.Node) *proc.Node {
	n := d.join()
	if clustered(d.layout) {
		d.retry(n, "CLUSTER", "REPLICATE", primary.Myself().ID)
	}
	d.settle()
	return n
}

// destroy kills a node, and makes the others forget it.
func (d *deployment) destroy(n *proc.Node) {
	if standalone(d.layout) {
		d.drop(n).Kill()
		return
	}
	id := n.Myself().ID
	d.drop(n).Kill()
	d.forget(id)
}

func (d *deployment) forget(id string) {
	for _, other := range d.nodes {
		proc.Wait(d.t, patience, fmt.Sprintf("%s to forget %s", other, id), func() string {
			_, refusal := other.Do("CLUSTER", "FORGET", id) // it may have heard of that from another node
			if peers, err := other.Peers(); err != nil || slices.ContainsFunc(peers, func(p proc.Peer) bool { return p.ID == id }) {
				return fmt.Sprint(refusal, err)
			}
			return ""
		})
	}
}

// settle waits until the nodes agree on their roles, and all replicas have what was written so far.
func (d *deployment) settle() {
	d.t.Helper()
	if clustered(d.layout) {
		c := proc.ClusterOf(d.t, d.nodes)
		c.WaitHealthy(patience)
		c.WaitAgreed(patience)
		empty := func(n *proc.Node) bool { return isPrimary(n) && len(n.Myself().Slots) == 0 } // has no in-sync set
		proc.ClusterOf(d.t, slices.DeleteFunc(slices.Clone(d.nodes), empty)).WaitInSyncSets()
	}
	d.published.Store(d.home())
	d.backends.Store(new(slices.Clone(d.nodes)))
	for _, p := range d.primaries() {
		offset := p.InfoInt("replication", "master_repl_offset")
		for _, r := range d.replicas(p) {
			d.wait(fmt.Sprintf("%s to catch up with %s", r, p), func() bool {
				return r.Info("replication")["master_link_status"] == "up" && r.InfoInt("replication", "slave_repl_offset") >= offset &&
					!rewriting(r)
			})
		}
	}
}

func rewriting(n *proc.Node) bool {
	info := n.Info("persistence")
	return info["aof_rewrite_in_progress"] != "0" || info["aof_rewrite_scheduled"] != "0"
}

// outage runs a failure that asynchronous replication may lose writes in. Only requests that
// overlap with it are excused, because all earlier ones reach the replicas first.
func (d *deployment) outage(failure func()) {
	d.traffic.phase.Add(1)
	d.settle()
	if !d.layout.keepsTimeout {
		d.setNodeTimeout(proc.NodeTimeout)
	}
	endRush := d.traffic.rush()
	failure()
	endRush()
	d.settle()
	d.setNodeTimeout(calmNodeTimeout)
	d.settle()
	d.traffic.phase.Add(1)
	d.traffic.waitProgress(2)
}
