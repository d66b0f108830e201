package tools

import (
	"strings"
	"syscall"
	"testing"

	"github.com/skeindb/skein/test/e2e"
	"github.com/skeindb/skein/test/proc"
)

func TestRaisedMemoryLimitHoldsAfterAFailover(t *testing.T) {
	t.Parallel()
	c := proc.FormShards(t, []int{1, 0, 0}, "--maxmemory", "20mb")
	primary, replica := c.Nodes[0], c.Nodes[3]
	primary.Must("EVAL", "for i = 1, 24 do redis.call('SETRANGE', KEYS[1] .. i, 2^20, 'x') end return 1", 1, "{b}")
	proc.WaitForSync(t, primary, replica)
	e2e.ResolveFinding(t, primary, "it has reached maxmemory")

	replica.Must("CLUSTER", "FAILOVER")
	replica.WaitSet("{b}", "v")
	if got := c.Nodes[1].InfoInt("memory", "maxmemory"); got != 20<<20 {
		t.Errorf("another shard's limit has become %d", got)
	}
}

func TestFrozenNodeThatWasReplacedIsNotCalledDead(t *testing.T) {
	t.Parallel()
	c := proc.FormShards(t, []int{1, 1, 1})
	primary, replica := c.Nodes[0], c.Nodes[3]
	primary.WaitSet("{b}", "v")
	proc.WaitForSync(t, primary, replica)
	primary.Freeze()
	replica.WaitSet("{b}", "w")
	if report := e2e.AwaitFinding(t, replica, "it rejoins by itself"); strings.Contains(report, "Start it again") {
		t.Errorf("the process runs, but:\n%s", report)
	}
	primary.Signal(syscall.SIGCONT)
	if report := e2e.AwaitSkein(t, 0, "Healthy", "status", replica.Addr()); strings.Contains(report, "But it is slow") {
		t.Errorf("no client waits, but:\n%s", report)
	}
}

func TestRemediesForTheLossOfBothReplicasLeadToWrites(t *testing.T) {
	t.Parallel()
	c := proc.FormShards(t, []int{2}, "--cluster-safe-writes", "yes")
	primary := c.Nodes[0]
	primary.Must("CLUSTER", "VOTERS", "AUTO")
	e2e.AwaitText(t, c.Nodes[2].Myself().ID, e2e.ReplyOf(primary, "CLUSTER", "INFO"))
	c.WaitInSyncSets()
	c.Nodes[1].Kill()
	c.Nodes[2].Kill()

	e2e.ResolveFinding(t, primary, "majority of voters unreachable")
	e2e.ResolveFinding(t, primary, "refuses writes with NOREPLICAS")
	primary.WaitSet("k", "v")
}

// The node timeout is so long that only the advice can end the outage.
func TestAdviceWhileAnElectionIsExpectedPromotesTheReplica(t *testing.T) {
	t.Parallel()
	for option, safeWrites := range map[string]string{"FORCE": "no", "TAKEOVER": "yes"} {
		t.Run(option, func(t *testing.T) {
			t.Parallel()
			c := proc.FormShards(t, []int{1, 0, 0}, "--cluster-node-timeout", "600000", "--cluster-safe-writes", safeWrites, "--cluster-safe-alone", "yes")
			primary, replica := c.Nodes[0], c.Nodes[3]
			primary.WaitSet("{b}", "before")
			proc.WaitForSync(t, primary, replica)
			if safeWrites == "yes" {
				c.WaitInSyncSets()
			}
			primary.Kill()

			const finding = "is expected to take over"
			report := e2e.AwaitFinding(t, replica, finding)
			if !strings.Contains(report, "CLUSTER FAILOVER "+option) {
				t.Fatalf("no %s in\n%s", option, report)
			}
			e2e.FollowAdvice(t, report, finding)
			replica.WaitSet("{b}2", "after")
			if got := replica.Text("GET", "{b}"); got != "before" {
				t.Errorf("the new primary has %q", got)
			}
		})
	}
}
