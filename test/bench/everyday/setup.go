// Package everyday measures servers as they usually run: on any core, without pipelining, and below saturation.
package everyday

import (
	"crypto/tls"
	"net"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/test/bench/rig"
)

// target is where clients connect, and the nodes that work for them.
type target struct {
	nodes []*rig.Server
	port  string
	tls   bool
	waits bool // each SET is followed by WAIT 2 0, in the same packet
}

// commands returns what a client sends for one request.
func (t target) commands(command string, i int) [][]string {
	if t.waits && command == "SET" {
		return [][]string{request(command, i), {"WAIT", "2", "0"}}
	}
	return [][]string{request(command, i)}
}

func isSkein(p rig.Program) bool { return p.Is("Skein") || p.Is("other Skein") }

// setups starts servers.
type setups struct {
	*rig.Rig
	cert, key string
}

func newSetups(r *rig.Rig) setups {
	cert, key := r.WriteCertificate()
	return setups{r, cert, key}
}

func (s setups) tlsArgs(port string) []string {
	return []string{"--tls-port", port, "--tls-cert-file", s.cert, "--tls-key-file", s.key, "--tls-ca-cert-file", s.cert, "--tls-auth-clients", "optional"}
}

// one starts a single server.
func (s setups) one(p rig.Program) (plain, secure target) {
	port := rig.FreePort()
	nodes := []*rig.Server{s.Start(p, s.tlsArgs(port)...)}
	return target{nodes: nodes, port: nodes[0].Port}, target{nodes: nodes, port: port, tls: true}
}

// withFile starts a server and its asynchronous replicas, all with append-only files.
func (s setups) withFile(p rig.Program, replicas int) target {
	args := []string{"--appendonly", "yes", "--auto-aof-rewrite-percentage", "0", "--repl-diskless-sync-delay", "0"}
	nodes := []*rig.Server{s.Start(p, args...)}
	for range replicas {
		n := s.Start(p, append(args, "--replicaof", "127.0.0.1", nodes[0].Port)...)
		n.AwaitText("master_link_status:up", "INFO", "replication")
		nodes = append(nodes, n)
	}
	return target{nodes: nodes, port: nodes[0].Port}
}

// three starts a primary and two replicas with TLS and append-only files. Skein has the settings of the guide for
// three machines; a peer replicates asynchronously, and all its clients use the primary. via returns the port by
// which the other nodes reach a port.
func (s setups) three(p rig.Program, via func(port string) string) (primary, replica target) {
	var nodes []*rig.Server
	var entrances, members []string
	cluster := isSkein(p)
	for i := range 3 {
		port := rig.FreePort()
		args := append(s.tlsArgs(port), "--appendonly", "yes", "--auto-aof-rewrite-percentage", "0", "--tls-replication", "yes",
			"--repl-diskless-sync-delay", "0", "--protected-mode", "no")
		if cluster {
			bus, proxy, announced := rig.FreePort(), rig.FreePort(), via(port)
			args = append(args, "--cluster-enabled", "yes", "--tls-cluster", "yes", "--cluster-safe-writes", "yes", "--cluster-node-timeout", "5000",
				"--cluster-secret", "only for this benchmark, on the loopback interface", "--tls-proxy-port", proxy, "--cluster-port", bus,
				"--cluster-announce-ip", "127.0.0.1", "--cluster-announce-tls-port", announced, "--cluster-announce-bus-port", via(bus))
			port, members = proxy, append(members, "127.0.0.1:"+announced)
		} else if i > 0 {
			port = entrances[0]
			args = append(args, "--replicaof", "127.0.0.1", via(port))
		}
		nodes, entrances = append(nodes, s.Start(p, args...)), append(entrances, port)
	}
	if cluster {
		s.Client(slices.Concat([]string{s.Skein.Path(), "cluster", "create", "--yes", "--replicas", "2", "--tls", "--cacert", s.cert}, members)...)
		nodes[0].AwaitText("cluster_safe_members:2", "CLUSTER", "INFO")
	}
	for _, n := range nodes[1:] {
		n.Reconnect().AwaitText("master_link_status:up", "INFO", "replication")
	}
	return target{nodes: nodes, port: entrances[0], tls: true}, target{nodes: nodes, port: entrances[1], tls: true}
}

// conn is a client's connection.
type conn struct {
	net.Conn
	in *resp.Reader
}

func (t target) dial() conn {
	c := rig.Must(net.Dial("tcp", "127.0.0.1:"+t.port))
	c.SetDeadline(time.Now().Add(2 * time.Minute))
	if t.tls { // all servers support this key exchange
		secure := tls.Client(c, &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}})
		rig.Check(secure.Handshake())
		c = secure
	}
	return conn{c, resp.NewReader(c)}
}

// dialMany returns connections that the server has answered.
func (t target) dialMany(n int) (conns []conn, closeAll func()) {
	for i := range n {
		conns = append(conns, t.dial())
		conns[i].do([]string{"GET", "none"})
	}
	return conns, func() {
		for _, c := range conns {
			c.Close()
		}
	}
}

// do sends commands with one write. They must succeed.
func (c conn) do(commands ...[]string) {
	var request []byte
	for _, args := range commands {
		request = resp.AppendCommandStrings(request, args...)
	}
	rig.Must(c.Write(request))
	for range commands {
		reply := rig.Must(c.in.Next())
		rig.Check(reply.Err())
	}
}
