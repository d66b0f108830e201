package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/test/proc"
)

// oneShard makes a cluster of a primary and two replicas with skein cluster create.
func oneShard(t *testing.T, args ...string) (nodes []*proc.Node, addrs []string) {
	t.Helper()
	for range 3 {
		n := startNode(t, 2000, args...)
		nodes, addrs = append(nodes, n), append(addrs, n.Addr())
	}
	skeinCluster(t, false, "", append([]string{"create", "--replicas", "2"}, addrs...)...)
	return nodes, addrs
}

// settled runs a command until it succeeds.
func settled(t *testing.T, db *redis.Client, args ...any) {
	t.Helper()
	proc.Wait(t, proc.Patience, fmt.Sprint(args...), func() string {
		if err := db.Do(t.Context(), args...).Err(); err != nil {
			return err.Error()
		}
		return ""
	})
}

// Goal: a Sentinel client uses three nodes like a standalone server, through a requested failover
// and the death of the primary, and loses no acknowledged write.
func TestSentinelClientSurvivesFailovers(t *testing.T) {
	t.Parallel()
	nodes, addrs := oneShard(t, "--cluster-safe-writes", "yes")
	db := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "mymaster", SentinelAddrs: addrs, DB: 2})
	defer db.Close()
	written := 0
	write := func() {
		for range 20 {
			written++
			settled(t, db, "MSET", fmt.Sprint("a", written), 1, fmt.Sprint("b", written), 1)
		}
	}
	write()
	settled(t, db, "EVAL", "#!lua\nreturn redis.call('EXISTS', KEYS[1]) + redis.call('EXISTS', 'b1')", 1, "a1")
	if _, err := db.TxPipelined(t.Context(), func(p redis.Pipeliner) error {
		p.Get(t.Context(), "a1")
		return p.Get(t.Context(), "b1").Err()
	}); err != nil {
		t.Errorf("a transaction across slots: %v", err)
	}
	primary := func() (found *proc.Node) { // a node that is demoted closes the test's connections too
		proc.Wait(t, proc.Patience, "a primary", func() string {
			for _, n := range nodes {
				if role, err := n.Do("ROLE"); err == nil && fmt.Sprint(role.([]any)[0]) == "master" {
					found = n
					return ""
				}
			}
			return "none answers"
		})
		return found
	}
	first := primary()
	proc.Wait(t, proc.Patience, "another primary", func() string {
		if role, err := first.Do("ROLE"); err == nil && fmt.Sprint(role.([]any)[0]) == "slave" {
			return ""
		}
		_, err := first.Do("SENTINEL", "FAILOVER", "mymaster")
		return fmt.Sprint("the first primary still leads: ", err)
	})
	write()
	proc.Wait(t, proc.Patience, "two replicas in sync", func() string {
		if info, _ := primary().ClusterInfo(); info["cluster_safe_members"] != "2" {
			return info["cluster_safe_members"]
		}
		return ""
	})
	primary().Kill()
	write()
	if n, err := db.DBSize(t.Context()).Result(); n != int64(2*written) {
		t.Errorf("%d keys, %v, want %d", n, err, 2*written)
	}
}

// Goal: two data nodes and a witness fail over, and the last node can be made to serve alone.
func TestWitnessVotes(t *testing.T) {
	t.Parallel()
	a, b, witness := startNode(t, 1000), startNode(t, 1000), startNode(t, 1000, "--cluster-witness", "yes")
	skeinCluster(t, false, "witness", "create", "--replicas", "1", a.Addr(), b.Addr(), witness.Addr())
	if _, err := witness.Do("CLUSTER", "REPLICATE", a.Text("CLUSTER", "MYID")); err == nil || !strings.Contains(err.Error(), "witness") {
		t.Errorf("REPLICATE on a witness: %v", err)
	}
	a.Kill()
	settled(t, b.Client(), "SET", "k", 1)
	witness.Kill()
	proc.Wait(t, proc.Patience, "the minority to stop", func() string {
		if info, _ := b.ClusterInfo(); !strings.Contains(info["cluster_state_reason"], "CLUSTER VOTERS RESET") {
			return info["cluster_state"]
		}
		return ""
	})
	b.Must("CLUSTER", "VOTERS", "RESET")
	settled(t, b.Client(), "SET", "k", 2)
}

// Goal: a running cluster gets a secret and then another, and admits only nodes that have it.
func TestClusterSecretIsSwitchedOnAndRotated(t *testing.T) {
	t.Parallel()
	nodes, _ := oneShard(t)
	for _, step := range [][2]string{{"", "first"}, {"first", "none"}, {"first", "second"}, {"second", "first"}, {"second", ""}} {
		for _, n := range nodes {
			n.Must("CONFIG", "SET", "cluster-secret", step[0], "cluster-secret-also", step[1])
		}
	}
	outdated, right := startNode(t, 2000, "--cluster-secret", "first"), startNode(t, 2000, "--cluster-secret", "second")
	for _, n := range []*proc.Node{outdated, right} {
		n.Must("CLUSTER", "MEET", "127.0.0.1", nodes[0].Port)
	}
	proc.Wait(t, proc.Patience, "the refusal in the log", func() string {
		if !strings.Contains(outdated.Log(), "failed authentication") {
			return "not there"
		}
		return ""
	})
	proc.WaitKnown(t, 4, append(nodes, right)...)
	settled(t, nodes[0].Client(), "PUBLISH", "c", "m")
}
