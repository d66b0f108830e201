package mixed

import (
	"context"
	"testing"

	"github.com/skeindb/skein/test/proc"
	"github.com/skeindb/skein/test/workload"
)

// Goal: three nodes of release 0.5.0 with safe writes are upgraded one by one, and lose no write.
// Method: each upgraded node becomes the primary, and then locks its replicas out. It must hand over,
// to nodes of either release.
func TestRollingUpgradeWithSafeWrites(t *testing.T) {
	proc.Long(t)
	t.Parallel()
	old := proc.Released(t, "7ae947f0")
	c := proc.FormShardsOf(t, []proc.Shard{{Primary: old, Replicas: []proc.Program{old, old}}},
		"--cluster-safe-writes", "yes", "--cluster-node-timeout", "3000", "--appendonly", "yes")
	await := func(what string, done func() bool) {
		t.Helper()
		proc.Wait(t, proc.Patience, what, func() string {
			if done() {
				return ""
			}
			return "not yet"
		})
	}
	settle := func() {
		t.Helper()
		c.WaitHealthy(proc.Patience)
		await("three voters and a full in-sync set", func() bool {
			info, _ := c.Primaries()[0].ClusterInfo()
			return info["cluster_voters"] != "" && info["cluster_safe_members"] == "2"
		})
		c.WaitInSyncSets()
	}
	c.Nodes[0].Must("CLUSTER", "VOTERS", "AUTO")
	settle()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	writers := workload.StartSure(ctx, c, 2, 20, workload.TagsIn(1, 0, 1000)[0])
	for _, n := range []*proc.Node{c.Nodes[1], c.Nodes[2], c.Nodes[0]} {
		n.Stop()
		n.Program = proc.Skein(t)
		n.Start()
		settle()
		if !n.IsPrimary() {
			n.Must("CLUSTER", "FAILOVER")
			await(n.String()+" takes over", n.IsPrimary)
			settle()
		}
		n.Must("ACL", "SETUSER", "default", "-psync", "-sync")
		n.Must("CLIENT", "KILL", "TYPE", "replica")
		await(n.String()+" hands over", func() bool { return !n.IsPrimary() })
		n.Stop() // ends the lockout, and the time in which it is not chosen again
		n.Start()
		settle()
		writers.Progress(t, 20, "after the upgrade of "+n.String())
	}
	cancel()
	t.Log(writers.Check(t, c))
	for _, n := range c.Nodes {
		if info, err := n.ClusterInfo(); err != nil || info["cluster_safe_gaps"] != "0" {
			t.Errorf("%s has %q gaps, %v", n, info["cluster_safe_gaps"], err)
		}
	}
}
