package tools

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/skeindb/skein/test/e2e"
	"github.com/skeindb/skein/test/proc"
)

// "skein status" and "skein ping --ready" report a server that refuses clients, and the
// recommended command helps.
func TestStatusReportsRefusals(t *testing.T) {
	t.Parallel()
	config := func(args ...any) func(*testing.T, *proc.Node) func() {
		return func(_ *testing.T, n *proc.Node) func() { n.Must(args...); return nil }
	}
	for _, tt := range []struct {
		name, finding string
		readable      bool
		cause         func(*testing.T, *proc.Node) (repair func())
	}{
		{"MISCONF", "refuses writes with MISCONF", true, func(t *testing.T, n *proc.Node) func() {
			if err := os.MkdirAll(n.Path("dump.rdb/in-the-way"), 0o755); err != nil {
				t.Fatal(err)
			}
			n.Must("CONFIG", "SET", "save", "3600 1000000", "stop-writes-on-bgsave-error", "yes")
			n.Must("BGSAVE")
			return func() { os.RemoveAll(n.Path("dump.rdb")) }
		}},
		{"OOM", "refuses writes with OOM", true, func(_ *testing.T, n *proc.Node) func() {
			n.Must("SETRANGE", "big", 8<<20, "x")
			n.Must("CONFIG", "SET", "maxmemory", "4mb")
			return nil
		}},
		{"NOREPLICAS", "refuses writes with NOREPLICAS", true, config("CONFIG", "SET", "min-replicas-to-write", 1)},
		{"paused writes", "holds writes", true, config("CLIENT", "PAUSE", 3600000, "WRITE")},
		{"paused", "holds all commands", false, config("CLIENT", "PAUSE", 3600000, "ALL")},
		{"busy script", "refuses clients with BUSY", false, func(t *testing.T, n *proc.Node) func() {
			n.Must("CONFIG", "SET", "busy-reply-threshold", 10)
			e2e.RawCommand(t, n, `EVAL "while true do end" 0`)
			return nil
		}},
		{"busy function", "refuses clients with BUSY", false, func(t *testing.T, n *proc.Node) func() {
			n.Must("CONFIG", "SET", "busy-reply-threshold", 10)
			n.Must("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() while true do end end)")
			e2e.RawCommand(t, n, "FCALL f 0")
			return nil
		}},
		{"maxclients", "refuses new connections", false, func(t *testing.T, n *proc.Node) func() {
			conn := e2e.RawCommand(t, n, "CONFIG SET maxclients 1")
			reply := make([]byte, 5)
			conn.Read(reply)
			if !bytes.HasPrefix(reply, []byte("+OK")) {
				t.Fatalf("CONFIG SET: %q", reply)
			}
			return nil
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			n := proc.StartNode(t, proc.Skein(t))
			repair := tt.cause(t, n)
			report := e2e.AwaitSkein(t, 2, n.Addr()+" "+tt.finding, "status", n.Addr())
			if tt.name == "maxclients" { // it serves the clients that it has
				e2e.AwaitSkein(t, 0, "PONG", "ping", "--ready", n.Addr())
			} else {
				e2e.AwaitSkein(t, 1, "", "ping", "--ready", n.Addr())
			}
			if tt.readable {
				e2e.AwaitSkein(t, 0, "PONG", "ping", "--ready", "--allow-read-only", n.Addr())
			}
			if repair != nil {
				repair()
			}
			e2e.FollowAdvice(t, report, tt.finding)
			n.WaitSet("k", "v")
			e2e.AwaitSkein(t, 0, "Healthy", "status", n.Addr())
			e2e.AwaitSkein(t, 0, "PONG", "ping", "--ready", n.Addr())
		})
	}
}

func TestStatusReportsMemoryReserve(t *testing.T) {
	t.Parallel()
	n := proc.StartNode(t, proc.Skein(t), "--memory-reserve", "16mb")
	const fill = "for i = 1, 2000 do redis.call('SETRANGE', i, 10000, 'x') end return 1"
	n.Must("EVAL", fill, 0) // a script that has written is not stopped at the limit
	e2e.AwaitSkein(t, 2, "memory-reserve", "status", n.Addr())
	e2e.AwaitSkein(t, 1, "OOM", "ping", "--ready", n.Addr())
	n.Must("FLUSHALL")
	e2e.AwaitSkein(t, 0, "Healthy", "status", n.Addr())
}

// A standalone primary and its replica: a missing password, a missing masterauth, a stale
// replica and a dead primary are each named, and the server's events are shown.
func TestStatusOfStandaloneReplication(t *testing.T) {
	t.Parallel()
	primary, replica := proc.StartNode(t, proc.Skein(t)), proc.StartNode(t, proc.Skein(t))
	primary.Must("CONFIG", "SET", "requirepass", "pw")
	replica.Must("CONFIG", "SET", "replica-serve-stale-data", "no", "requirepass", "pw")
	e2e.AwaitSkein(t, 3, "requires a password", "status", primary.Addr())
	e2e.AwaitSkein(t, 0, "OK", "cli", "-a", "pw", "-p", fmt.Sprint(replica.Port), "REPLICAOF", "127.0.0.1", fmt.Sprint(primary.Port))

	report := e2e.AwaitSkein(t, 1, "masterauth is not set", "status", "-a", "pw", replica.Addr())
	e2e.FollowAdvice(t, report, "refuses reads with MASTERDOWN", "cli ", "cli -a pw ")
	e2e.AwaitSkein(t, 1, "not in sync", "ping", "--ready", "-a", "pw", replica.Addr())
	e2e.FollowAdvice(t, report, "masterauth is not set", "cli ", "cli -a pw ", "PASSWORD", "pw")
	if out := e2e.AwaitSkein(t, 0, "Healthy: 2 nodes", "status", "-a", "pw", fmt.Sprint("localhost:", primary.Port)); !strings.Contains(out, "Recent events") {
		t.Errorf("no events:\n%s", out)
	}
	e2e.AwaitSkein(t, 0, "PONG", "ping", "--ready", "-a", "pw", replica.Addr())

	primary.Kill()
	e2e.FollowAdvice(t, e2e.AwaitSkein(t, 2, primary.Addr()+" is down", "status", "-a", "pw", replica.Addr()), "is down", "cli ", "cli -a pw ")
	e2e.AwaitSkein(t, 0, "Healthy: 1 node", "status", "-a", "pw", replica.Addr())
}

// "skein status" says when a shard could not fail over. After the primary has died it gives the
// command that promotes a replica.
func TestStatusReportsFailover(t *testing.T) {
	t.Parallel()
	t.Run("no majority", func(t *testing.T) {
		c := proc.FormShards(t, []int{1})
		primary := c.Primaries()[0]
		replica := c.Replicas(primary)[0]
		e2e.AwaitSkein(t, 0, "an election needs at least 3 primaries", "status", replica.Addr())
		e2e.AwaitSkein(t, 0, `"level":"ok","verdict":"Healthy`, "status", "--json", replica.Addr())
		e2e.AwaitSkein(t, 1, "an election needs at least 3 primaries", "status", "--strict", replica.Addr())
		primary.Kill()
		e2e.FollowAdvice(t, e2e.AwaitSkein(t, 2, "cannot be elected", "status", replica.Addr()), "cannot be elected")
		replica.WaitSet("k", "v")
	})
	t.Run("no replica, no-failover", func(t *testing.T) {
		c := proc.FormShards(t, []int{0, 0, 0})
		primary, other := c.Nodes[0], c.Nodes[1]
		replica := proc.StartNode(t, proc.Skein(t), proc.ClusterArgs("--cluster-replica-no-failover", "yes")...)
		e2e.AwaitSkein(t, 1, "not a member", "ping", "--ready", replica.Addr())
		finding := primary.Addr() + " has no replica"
		e2e.FollowAdvice(t, e2e.AwaitSkein(t, 1, finding, "status", other.Addr()), finding, "NEW-HOST:PORT", replica.Addr())
		e2e.AwaitSkein(t, 0, "PONG", "ping", "--ready", replica.Addr())

		finding = primary.Addr() + " cannot fail over automatically"
		e2e.AwaitSkein(t, 1, finding, "status", other.Addr())
		primary.Must("CONFIG", "SET", "cluster-replica-no-failover", "yes") // so the replica is no standby at a second site
		e2e.FollowAdvice(t, e2e.AwaitSkein(t, 1, "CONFIG SET cluster-replica-no-failover no", "status", other.Addr()), finding)
		e2e.AwaitNoFinding(t, other, finding)

		replica.Must("CONFIG", "SET", "cluster-replica-no-failover", "yes")
		primary.Kill()
		e2e.AwaitSkein(t, 1, "CLUSTERDOWN", "ping", "--ready", other.Addr())
		e2e.AwaitSkein(t, 0, "PONG", "ping", "--ready", "--allow-lost-shard", other.Addr())
		e2e.AwaitSkein(t, 1, "not in sync", "ping", "--ready", "--allow-lost-shard", replica.Addr())
		finding = "has cluster-replica-no-failover yes"
		e2e.FollowAdvice(t, e2e.AwaitSkein(t, 2, finding, "status", other.Addr()), finding)
		e2e.AwaitSkein(t, 0, "PONG", "ping", "--ready", other.Addr())
		e2e.AwaitSkein(t, 0, "PONG", "ping", "--ready", replica.Addr())
	})
	t.Run("replica without data", func(t *testing.T) {
		c := proc.FormShards(t, []int{1, 0, 0}, "--save", "")
		primary := c.Nodes[0]
		replica := c.Replicas(primary)[0]
		replica.Kill()
		e2e.AwaitSkein(t, 1, primary.Addr()+" has no replica in sync", "status", primary.Addr())
		fit := []string{"cluster", "fit", "--yes", "--shrink", "--check-restart", c.Nodes[1].Addr(), c.Nodes[2].Addr()}
		e2e.AwaitSkein(t, 1, "only serving copy", append(fit, replica.Addr()+","+primary.Addr())...)
		e2e.AwaitSkein(t, 0, "No node has to be removed", append(fit, primary.Addr()+","+replica.Addr())...)
		primary.Kill()
		os.Remove(replica.Path("dump.rdb"))
		replica.Start()
		e2e.FollowAdvice(t, e2e.AwaitSkein(t, 2, "cannot be elected", "status", replica.Addr()), "cannot be elected")
		e2e.AwaitSkein(t, 0, "PONG", "ping", "--ready", replica.Addr())
	})
}

// The commands that "skein status" recommends end each cause of CLUSTERDOWN.
func TestStatusEndsClusterDown(t *testing.T) {
	t.Parallel()
	safe := []string{"--cluster-safe-writes", "yes", "--cluster-safe-alone", "yes", "--save", ""}
	for _, tt := range []struct {
		name, finding string
		args          []string
		cause         func(primary, replica *proc.Node)
	}{
		{"replica with newer data", "has newer data than", []string{"--save", ""}, func(primary, replica *proc.Node) {
			replica.Must("CONFIG", "SET", "cluster-replica-no-failover", "yes")
			primary.Kill()
			primary.Launch()
		}},
		{"safe writes on some primaries only", "does not have cluster-safe-writes", safe, func(primary, _ *proc.Node) {
			primary.Must("CONFIG", "SET", "cluster-safe-writes", "no")
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := proc.FormShards(t, []int{1, 0, 0}, tt.args...)
			primary, seed := c.Nodes[0], c.Nodes[1]
			replica := c.Replicas(primary)[0]
			primary.WaitSet("{"+e2e.ShardTags[0]+"}", 1)
			proc.WaitForSync(t, primary, replica)
			tt.cause(primary, replica)
			e2e.FollowAdvice(t, e2e.AwaitFinding(t, seed, tt.finding), tt.finding)
			e2e.AwaitSkein(t, 0, "", "cluster", "check", seed.Addr())
		})
	}
}

func TestStatusReportsUnassignedSlots(t *testing.T) {
	t.Parallel()
	n := proc.StartNode(t, proc.Skein(t), proc.ClusterArgs()...)
	e2e.AwaitSkein(t, 2, "is not a member of a cluster", "status", n.Addr())
	n.Must("CLUSTER", "ADDSLOTSRANGE", 1, 16383)
	e2e.FollowAdvice(t, e2e.AwaitSkein(t, 2, "No node owns slot 0", "status", n.Addr()), "No node owns slot 0")
	n.WaitSet("k", "v")
}
