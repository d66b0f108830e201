package rig

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/hashslot"
)

// Slots is the number of slots in a cluster.
const Slots = 16384

// Cluster is a running cluster whose primaries have equal ranges of slots.
type Cluster struct {
	// Nodes has the primaries and then the replicas. Replica i follows primary i modulo their number.
	Nodes, Primaries, Replicas []*Server
}

// StartCluster returns when all links are up, and every node knows the role of every other.
func (r *Rig) StartCluster(p Program, shards, replicasEach int, args ...string) Cluster {
	var c Cluster
	for i := range shards * (1 + replicasEach) {
		n := r.StartNode(p, args...)
		n.Do("CLUSTER", "SET-CONFIG-EPOCH", strconv.Itoa(i+1))
		c.Nodes = append(c.Nodes, n)
	}
	c.Primaries, c.Replicas = c.Nodes[:shards], c.Nodes[shards:]
	for i, n := range c.Primaries {
		n.Do("CLUSTER", "ADDSLOTSRANGE", strconv.Itoa(c.FirstSlot(i)), strconv.Itoa(c.FirstSlot(i+1)-1))
	}
	for i, n := range c.Replicas {
		n.Meet(c.Primaries[i%shards:][:1])
	}
	for i, n := range c.Replicas {
		n.AwaitText("OK", "CLUSTER", "REPLICATE", c.Primaries[i%shards].ID())
	}
	for _, n := range c.Replicas {
		n.AwaitText("master_link_status:up", "INFO", "replication")
		n.AwaitText("PONG", "PING") // a node that loads refuses MEET
	}
	for i, n := range c.Nodes {
		n.Meet(c.Nodes[:i]) // after the roles are set, so that the handshakes carry them
	}
	c.AwaitLinks()
	return c
}

// AwaitLinks waits until every node serves, is connected to all others, and knows the replicas.
func (c Cluster) AwaitLinks() {
	waiting := slices.Clone(c.Nodes)
	Await(c.Nodes[0].name+" has all its links", func() bool {
		time.Sleep(500 * time.Millisecond)
		waiting = slices.DeleteFunc(waiting, func(n *Server) bool {
			view := n.Do("CLUSTER", "NODES").Text()
			if strings.Contains(view, "handshake") {
				return false
			}
			// A node learns another's role only from that node, whose next ping may be half a minute away.
			unknown := c.unknownIn(view)
			for _, other := range unknown {
				other.Meet([]*Server{n})
			}
			return len(unknown) == 0
		})
		return len(waiting) == 0
	})
	for _, n := range c.Nodes {
		n.AwaitText("cluster_state:ok", "CLUSTER", "INFO")
	}
}

// unknownIn returns the nodes whose link, primary or slots are missing from a reply to CLUSTER NODES.
func (c Cluster) unknownIn(view string) (unknown []*Server) {
	const primary, link, slots = 2, 6, 7 // fields, counted from the address
	for _, n := range c.Nodes {
		_, line, _ := strings.Cut(view, ":"+n.Port+"@")
		line, _, _ = strings.Cut(line, "\n")
		f := strings.Fields(line)
		if len(f) <= link || f[link] != "connected" || f[primary] == "-" && slices.Contains(c.Replicas, n) ||
			len(f) <= slots && slices.Contains(c.Primaries, n) {
			unknown = append(unknown, n)
		}
	}
	return unknown
}

// FirstSlot returns where the range of a shard begins.
func (c Cluster) FirstSlot(shard int) int {
	return (Slots*shard + len(c.Primaries) - 1) / len(c.Primaries)
}

// Shard returns the shard that owned a key at the start.
func (c Cluster) Shard(key string) int {
	return int(hashslot.Slot([]byte(key))) * len(c.Primaries) / Slots
}

// Fill sets the keys key:0, key:1 and so on. value is called from several goroutines.
func (c Cluster) Fill(keys int, value func() string) {
	Together(c.Primaries, func(shard int, n *Server) {
		n.Fill(func(send func(...string)) {
			for i := range keys {
				if key := "key:" + strconv.Itoa(i); c.Shard(key) == shard {
					send("SET", key, value())
				}
			}
		})
	})
}

// Kill ends all nodes.
func (c Cluster) Kill() { Together(c.Nodes, func(_ int, n *Server) { n.Kill() }) }

// StartNode is Start for a node of a cluster. It sends snapshots without the default delay of five seconds.
func (r *Rig) StartNode(p Program, args ...string) *Server {
	bus := FreePort()
	s := r.Start(p, append([]string{"--cluster-enabled", "yes", "--cluster-port", bus, "--repl-diskless-sync-delay", "0"}, args...)...)
	s.busPort = bus
	return s
}

// Meet introduces a node to others.
func (s *Server) Meet(others []*Server) {
	s.Fill(func(send func(...string)) {
		for _, o := range others {
			send("CLUSTER", "MEET", "127.0.0.1", o.Port, o.busPort)
		}
	})
}

// ID returns a node's ID.
func (s *Server) ID() string { return s.Do("CLUSTER", "MYID").Text() }
