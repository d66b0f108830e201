package tools

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/skeindb/skein/test/e2e"
	"github.com/skeindb/skein/test/proc"
)

func TestAdviceForOneServer(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*testing.T, *proc.Node){
		"no node answers": func(t *testing.T, n *proc.Node) {
			n.Kill()
			e2e.AwaitFinding(t, n, "Check that a server runs at "+n.Addr())
			n.Start()
		},
		"90% of maxmemory": func(t *testing.T, n *proc.Node) {
			n.Must("SETRANGE", "big", 32<<20, "x")
			n.Must("CONFIG", "SET", "maxmemory", n.InfoInt("memory", "used_memory")*100/95)
			e2e.ResolveFinding(t, n, "of maxmemory and cannot evict keys")
		},
		"90% of maxclients": func(t *testing.T, n *proc.Node) {
			n.Must("CONFIG", "SET", "maxclients", 100)
			for range 92 {
				e2e.RawCommand(t, n, "PING")
			}
			e2e.ResolveFinding(t, n, "of at most 100 clients")
		},
		"failed snapshot": func(t *testing.T, n *proc.Node) {
			if err := os.MkdirAll(n.Path("dump.rdb/in-the-way"), 0o755); err != nil {
				t.Fatal(err)
			}
			n.Must("BGSAVE")
			e2e.AwaitFinding(t, n, "could not save its last snapshot")
			os.RemoveAll(n.Path("dump.rdb"))
			e2e.ResolveFinding(t, n, "could not save its last snapshot")
		},
		"loading": func(t *testing.T, n *proc.Node) {
			n.Must("DEBUG", "POPULATE", 10_000)
			n.Must("SAVE")
			n.Kill()
			n.Args = []string{"--key-load-delay", "20000", "--loading-process-events-interval-bytes", "1024"}
			n.Launch()
			e2e.FollowAdvice(t, e2e.AwaitFinding(t, n, "is loading its data"), "is loading its data")
			n.Kill()
			n.Args = nil
			n.Start()
		},
		"missing rights": func(t *testing.T, n *proc.Node) {
			n.Must("ACL", "SETUSER", "monitor", "on", ">pw", "+get")
			status := []string{"status", "--user", "monitor", "-a", "pw", n.Addr()}
			_, advice, _ := strings.Cut(e2e.AwaitSkein(t, 3, "NOPERM", status...), "a user that may run ")
			advice, _, _ = strings.Cut(advice, ".")
			for command := range strings.SplitSeq(strings.Replace(advice, " and ", ", ", 1), ", ") {
				n.Must("ACL", "SETUSER", "monitor", "+"+strings.ReplaceAll(command, " ", "|"))
			}
			e2e.AwaitSkein(t, 0, "Healthy", status...)
		},
		"wrong password": func(t *testing.T, n *proc.Node) {
			n.Must("CONFIG", "SET", "requirepass", "pw")
			e2e.AwaitSkein(t, 3, "Give the password with -a", "status", "-a", "other", n.Addr())
			e2e.AwaitSkein(t, 0, "OK", "cli", "-a", "pw", "-p", fmt.Sprint(n.Port), "CONFIG", "SET", "requirepass", "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := proc.StartNode(t, proc.Skein(t))
			test(t, n)
			e2e.AwaitSkein(t, 0, "Healthy", "status", n.Addr())
		})
	}
}

// On a full disk, writes resume by themselves when there is space, and a failed rewrite is repeated.
func TestAdviceForAppendOnlyFile(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, proc.Skein(t), "--appendonly", "yes", "--auto-aof-rewrite-percentage", "0", "--rdbcompression", "no")
	dir := n.Path("appendonlydir")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := e2e.MountSmall(dir); err != nil {
		t.Skipf("a full disk is not tried: no small file system can be mounted: %v", err)
	}
	t.Cleanup(func() {
		n.Kill()
		syscall.Unmount(dir, 0)
	})
	n.Start()
	if err := os.WriteFile(dir+"/ballast", make([]byte, 1200<<10), 0o644); err != nil {
		t.Fatal(err)
	}
	n.Must("SET", "big", strings.Repeat("x", 500<<10)) // a second copy does not fit
	n.Must("BGREWRITEAOF")
	e2e.AwaitFinding(t, n, "could not write its append-only file")
	os.Remove(dir + "/ballast")
	e2e.ResolveFinding(t, n, "could not write its append-only file")

	e2e.FillUp(t, dir+"/ballast")
	e2e.RawCommand(t, n, "SET k "+strings.Repeat("x", 20_000))
	e2e.AwaitFinding(t, n, "Fix the disk error (No space left on device). The node retries by itself.")
	os.Remove(dir + "/ballast")
	n.WaitSet("k", "v")
	e2e.AwaitSkein(t, 0, "Healthy", "status", n.Addr())
}

func TestAdviceForPrimaryAndReplica(t *testing.T) {
	t.Parallel()
	// stall makes a command wait for a replica that lags.
	stall := func(command, finding string) func(*testing.T, *proc.Node, *proc.Node) {
		return func(t *testing.T, primary, replica *proc.Node) {
			replica.Freeze()
			primary.Must("SET", "k", "v")
			e2e.RawCommand(t, primary, command)
			e2e.FollowAdvice(t, e2e.AwaitFinding(t, primary, finding), finding)
			primary.WaitSet("k", "w")
			replica.Signal(syscall.SIGCONT)
		}
	}
	for name, test := range map[string]func(t *testing.T, primary, replica *proc.Node){
		"SHUTDOWN": stall("SHUTDOWN", "holds writes while it shuts down"),
		"FAILOVER": stall("FAILOVER", "holds writes during a FAILOVER"),
		"full sync": func(t *testing.T, primary, replica *proc.Node) {
			primary.Must("DEBUG", "POPULATE", 100)
			primary.Must("CONFIG", "SET", "rdb-key-save-delay", 600_000_000)
			replica.Must("REPLICAOF", "NO", "ONE")
			replica.Must("REPLICAOF", "127.0.0.1", primary.Port)
			e2e.FollowAdvice(t, e2e.AwaitFinding(t, replica, "is receiving a full copy"), "is receiving a full copy")
			primary.Must("CONFIG", "SET", "rdb-key-save-delay", 0)
		},
		"wrong masterauth": func(t *testing.T, primary, replica *proc.Node) {
			replica.Must("CONFIG", "SET", "masteruser", "nobody", "masterauth", "wrong")
			replica.Must("CLIENT", "KILL", "TYPE", "master")
			e2e.FollowAdvice(t, e2e.AwaitFinding(t, replica, "has no link to primary"), "has no link to primary")
			replica.Must("CONFIG", "SET", "masteruser", "", "masterauth", "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			primary := proc.StartNode(t, proc.Skein(t), "--shutdown-timeout", "3600")
			replica := proc.StartNode(t, proc.Skein(t), "--replicaof", "127.0.0.1", fmt.Sprint(primary.Port))
			proc.WaitForSync(t, primary, replica)
			test(t, primary, replica)
			e2e.AwaitSkein(t, 0, "Healthy: 2 nodes", "status", primary.Addr())
		})
	}
}

func TestAdviceForCluster(t *testing.T) {
	t.Parallel()
	const placeholder = "NEW-HOST:PORT"
	key := "{" + e2e.ShardTags[0] + "}"
	empty := func(t *testing.T, args ...string) *proc.Node {
		return proc.StartNode(t, proc.Skein(t), proc.ClusterArgs(args...)...)
	}
	// hang stops a primary long before the cluster would notice.
	hang := func(args ...string) func(*testing.T) {
		return func(t *testing.T) {
			c := proc.FormShards(t, []int{1, 0, 0}, args...)
			primary, replica := c.Nodes[0], c.Nodes[3]
			primary.WaitSet(key, 1)
			proc.WaitForSync(t, primary, replica)
			for _, n := range c.Nodes {
				n.Must("CONFIG", "SET", "cluster-node-timeout", 600_000)
			}
			primary.Freeze()
			const finding = "cannot be reached, but the cluster has not marked it as failed"
			report := e2e.AwaitFinding(t, replica, finding)
			if strings.Contains(report, "FAILOVER") {
				t.Errorf("a failover is offered, although no node suspects the primary:\n%s", report)
			}
			e2e.FollowAdvice(t, report, finding)
			primary.Signal(syscall.SIGCONT)
			primary.WaitSet(key, 2)
		}
	}
	for name, test := range map[string]func(*testing.T){
		"growing to three primaries": func(t *testing.T) {
			seed := proc.FormShards(t, []int{1}).Nodes[0]
			for range 2 {
				report := e2e.AwaitFinding(t, seed, "Add primaries until there are 3")
				e2e.FollowAdvice(t, report, "an election needs", placeholder, empty(t).Addr())
			}
			e2e.ResolveFinding(t, seed, "an election needs")
		},
		"joining a cluster": func(t *testing.T) {
			member, n := proc.FormShards(t, []int{0}).Nodes[0], empty(t)
			e2e.ResolveFinding(t, n, "is not a member of a cluster", "MEMBER-HOST:PORT", member.Addr())
			n.Kill()
			e2e.ResolveFinding(t, member, "It owns no slots", placeholder, empty(t).Addr())
		},
		"an empty node at a member's address": func(t *testing.T) {
			c := proc.FormShards(t, []int{1})
			primary, replica := c.Nodes[0], c.Nodes[1]
			replica.Kill()
			e2e.RestartEmpty(t, replica)
			report := e2e.AwaitFinding(t, primary, "Restart it with its own data directory")
			e2e.FollowAdvice(t, report, "is down (")
			e2e.AwaitNoFinding(t, primary, "is down")
		},
		"a voter cannot save nodes.conf": func(t *testing.T) {
			const finding = "cannot save nodes.conf"
			c := proc.FormShards(t, []int{1, 0, 0})
			primary, voter := c.Nodes[0], c.Nodes[1]
			spare := voter.Path("nodes.conf.spare")
			proc.Wait(t, proc.Patience, "a directory blocks the spare file", func() string {
				os.Remove(spare)
				os.Mkdir(spare, 0o755) // has no effect if the node is saving just now
				if reply, _ := proc.Run(t, proc.Patience, "", proc.Binary(t), "cli", "-p", fmt.Sprint(voter.Port), "CLUSTER", "SAVECONFIG"); !strings.Contains(reply, "cannot be saved") {
					return "CLUSTER SAVECONFIG: " + reply
				}
				return ""
			})
			report := e2e.AwaitFinding(t, primary, finding)
			e2e.SkeinCluster(t, true, finding, "check", primary.Addr())
			primary.Kill()
			e2e.AwaitFinding(t, voter, "only 1 of 3 primaries can vote")
			os.Remove(spare)
			e2e.AwaitNoFinding(t, voter, finding)
			e2e.FollowAdvice(t, report, finding)
			c.Nodes[3].WaitSet(key, 1)
		},
		"no replica in sync": func(t *testing.T) {
			c := proc.FormShards(t, []int{1})
			c.Nodes[1].Kill()
			e2e.ResolveFinding(t, c.Nodes[0], "has no replica in sync", placeholder, empty(t).Addr())
		},
		"safe writes without a replica": func(t *testing.T) {
			n := empty(t, "--cluster-safe-writes", "yes")
			n.Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
			e2e.ResolveFinding(t, n, "safe writes need a replica in sync")
			n.WaitSet(key, 1)
		},
		"a primary hangs":                  hang(),
		"a primary with safe writes hangs": hang("--cluster-safe-writes", "yes", "--cluster-safe-alone", "yes"),
		"a primary without a replica hangs": func(t *testing.T) {
			c := proc.FormShards(t, []int{0, 0}, "--cluster-node-timeout", "600000")
			c.Nodes[0].Freeze()
			e2e.FollowAdvice(t, e2e.AwaitFinding(t, c.Nodes[1], "has not marked it as failed"), "has not marked it as failed")
			c.Nodes[0].Signal(syscall.SIGCONT)
			e2e.AwaitSkein(t, 0, "", "cluster", "check", c.Nodes[1].Addr())
		},
		"newer data at a replica that lacks votes": func(t *testing.T) {
			c := proc.FormShards(t, []int{1, 0})
			primary, other, replica := c.Nodes[0], c.Nodes[1], c.Nodes[2]
			primary.WaitSet(key, 1)
			proc.WaitForSync(t, primary, replica)
			other.Kill()
			primary.Kill()
			primary.Launch()
			e2e.FollowAdvice(t, e2e.AwaitFinding(t, replica, "needs the votes of a majority"), "needs the votes of a majority")
			other.Start()
			replica.WaitSet(key+"other", 1)
			if got := replica.Text("GET", key); got != "1" {
				t.Errorf("GET = %s, want 1", got)
			}
		},
		"a restarted primary waits for its replica": func(t *testing.T) {
			c := proc.FormShards(t, []int{1}, "--cluster-node-timeout", "600000", "--save", "3600 1")
			primary, replica := c.Nodes[0], c.Nodes[1]
			primary.WaitSet(key, 1)
			primary.Must("EVAL", "for i = 1, 10000 do redis.call('SET', KEYS[1] .. i, i) end return 1", 1, key)
			proc.WaitForSync(t, primary, replica)
			replica.Must("SAVE")
			primary.Kill()
			replica.Kill()
			replica.Args = append(replica.Args, "--key-load-delay", "20000", "--loading-process-events-interval-bytes", "1024")
			replica.Launch()
			e2e.AwaitFinding(t, replica, "is loading its data")
			primary.Launch()
			e2e.FollowAdvice(t, e2e.AwaitFinding(t, primary, "has loaded its data, which may be newer"), "has loaded its data, which may be newer")
			primary.WaitSet(key, 2)
		},
		"safe writes without a complete copy": func(t *testing.T) {
			c := proc.FormShards(t, []int{1, 0, 0}, "--cluster-safe-writes", "yes", "--cluster-safe-alone", "yes")
			primary, replica := c.Nodes[0], c.Nodes[3]
			primary.WaitSet(key, 1)
			e2e.AwaitNoFinding(t, primary, "has no replica in sync")
			primary.Freeze()
			replica.Kill()
			primary.Kill()
			primary.Launch()
			e2e.FollowAdvice(t, e2e.AwaitFinding(t, c.Nodes[1], "FAILOVER TAKEOVER on any node"), "FAILOVER TAKEOVER on any node")
			primary.WaitSet(key, 2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}
