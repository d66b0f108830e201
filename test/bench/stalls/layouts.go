package stalls

import (
	"github.com/skeindb/skein/test/bench/rig"
)

// A layout is a way to run the servers.
type layout struct {
	name      string
	skeinOnly bool
	start     func(r *rig.Rig, p rig.Program) nodes
}

// nodes are the running servers of a layout.
type nodes struct {
	owner *rig.Server // the primary that has hotKey
	other *rig.Server // its replica, or the node with the proxy port; may be nil
	port  string      // for the load
	tls   bool
}

func (n nodes) servers() []*rig.Server {
	if n.other == nil {
		return []*rig.Server{n.owner}
	}
	return []*rig.Server{n.owner, n.other}
}

func (n nodes) kill() {
	for _, s := range n.servers() {
		s.Kill()
	}
}

func (n nodes) cpuNanos() (sum float64) {
	for _, s := range n.servers() {
		sum += s.CPUNanos()
	}
	return sum
}

var (
	standalone = layout{"standalone", false, func(r *rig.Rig, p rig.Program) nodes {
		s := r.Start(p)
		return nodes{owner: s, port: s.Port}
	}}

	withTLS = layout{"TLS", false, func(r *rig.Rig, p rig.Program) nodes {
		port := rig.FreePort()
		cert, key := r.WriteCertificate()
		s := r.Start(p, "--tls-port", port, "--tls-cert-file", cert, "--tls-key-file", key, "--tls-auth-clients", "no")
		return nodes{owner: s, port: port, tls: true}
	}}

	withFsync = layout{"appendfsync always", false, func(r *rig.Rig, p rig.Program) nodes {
		s := r.Start(p, "--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0")
		return nodes{owner: s, port: s.Port}
	}}

	withSafeWrites = layout{"safe writes", true, func(r *rig.Rig, p rig.Program) nodes {
		c := r.StartCluster(p, 1, 1, "--cluster-safe-writes", "yes")
		c.Primaries[0].AwaitText("OK", "SET", hotKey, "0")
		return nodes{owner: c.Primaries[0], other: c.Replicas[0], port: c.Primaries[0].Port}
	}}

	proxyPort = layout{"proxy port", true, func(r *rig.Rig, p rig.Program) nodes {
		port := rig.FreePort()
		front, owner := r.StartNode(p, "--proxy-port", port), r.StartNode(p)
		front.Do("CLUSTER", "ADDSLOTSRANGE", "0", "8191")
		owner.Do("CLUSTER", "ADDSLOTSRANGE", "8192", "16383")
		owner.Meet([]*rig.Server{front})
		front.AwaitText("cluster_state:ok", "CLUSTER", "INFO")
		owner.AwaitText("OK", "SET", hotKey, "0")
		return nodes{owner: owner, other: front, port: port}
	}}
)
