package lifecycle

import (
	"sync/atomic"

	"github.com/skeindb/skein/test/proc"
)

var proxyArgs = []string{"--proxy-port", proc.OwnProxyPort, "--notify-keyspace-events", "Kz"}

func balanced(l layout) bool { return l.balanced }

// balance sends each request to the proxy port of the next node, as a pool behind a round-robin balancer does. Like
// a balancer with slow health checks, it learns of a stopped node only when the deployment has settled.
func balance(d *deployment) {
	var turn atomic.Int64
	d.traffic.balanced = true
	d.traffic.entry = func() string {
		nodes := *d.backends.Load()
		return nodes[int(turn.Add(1))%len(nodes)].ProxyAddr()
	}
}

// removeReplica takes the steps of skein cluster remove.
func removeReplica(d *deployment) {
	n := d.addReplica(d.home())
	defer d.traffic.rush()()
	d.traffic.waitProgress(int64(len(d.nodes)))
	id := n.Myself().ID
	d.drop(n).Must("CLUSTER", "RESET", "HARD")
	d.traffic.waitProgress(int64(len(d.nodes)))
	n.Stop()
	d.forget(id)
}
