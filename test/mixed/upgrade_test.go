package mixed

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/test/proc"
	"github.com/skeindb/skein/test/workload"
)

// Goal: a cluster of the first release is upgraded node by node, and then has safe writes, with no
// write lost and clients served all the time.
// Method: replicas are replaced first; then each primary hands over and follows. Writers know what
// they were told. At the end a primary is killed.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	upgradeNodeByNode(t, proc.Released(t, proc.FirstRelease))
}

func TestRollingUpgradeFromTheLastRelease(t *testing.T) {
	proc.Long(t)
	t.Parallel()
	upgradeNodeByNode(t, proc.Released(t, proc.LastRelease))
}

func upgradeNodeByNode(t *testing.T, old proc.Program) {
	shard := proc.Shard{Primary: old, Replicas: []proc.Program{old}}
	c := proc.FormShardsOf(t, []proc.Shard{shard, shard, shard})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var writers workload.SureWriters
	for first := 0; first < 16384; first += 16384 / 3 {
		writers = append(writers, workload.StartSure(ctx, c, 1, 20, workload.TagsIn(1, first, 1000)[0])...)
	}
	upgrade := func(n *proc.Node) {
		n.Stop()
		n.Program = proc.Skein(t)
		n.Args = append(n.Args, "--cluster-safe-writes", "yes", "--cluster-safe-mixed", "yes")
		n.Start()
		c.WaitHealthy(proc.Patience)
		writers.Progress(t, 20, "after the upgrade of "+n.String())
	}
	for _, r := range c.Nodes[3:] {
		upgrade(r)
	}
	for _, p := range c.Nodes[:3] {
		c.Replicas(p)[0].Must("CLUSTER", "FAILOVER")
		proc.Wait(t, proc.Patience, p.String()+" hands over", func() string {
			if p.IsPrimary() {
				return "no"
			}
			return ""
		})
		c.WaitHealthy(proc.Patience)
		upgrade(p)
	}
	proc.Wait(t, proc.Patience, "safe writes", func() string {
		for _, p := range c.Primaries() {
			if info, err := p.ClusterInfo(); err != nil || info["cluster_safe_writes"] != "yes" {
				return p.String() + " " + info["cluster_safe_writes"]
			}
		}
		return ""
	})
	for _, n := range c.Nodes {
		n.Must("CONFIG", "SET", "cluster-safe-mixed", "no")
	}
	c.WaitInSyncSets()
	victim := c.Primaries()[0]
	victim.Kill()
	c.WaitHealthy(proc.Patience)
	victim.Start() // until then its successor takes no writes, being alone
	c.WaitHealthy(proc.Patience)
	writers.Progress(t, 20, "after a crash")
	cancel()
	t.Log(writers.Check(t, c))
}

// Goal: clusters of release 0.2.0 are upgraded node by node, and then get voters and a secret, with no
// write lost. Replicas vote only when the operator has asked for it and the last old node is gone.
func TestUpgradeToVotersAndSecret(t *testing.T) {
	proc.Long(t)
	t.Parallel()
	old := proc.Released(t, proc.ReleaseWithoutVoters)
	for _, size := range []struct{ shards, replicas int }{{1, 2}, {2, 1}, {3, 1}} {
		t.Run(fmt.Sprint(size.shards, " shards"), func(t *testing.T) {
			shard := proc.Shard{Primary: old, Replicas: slices.Repeat([]proc.Program{old}, size.replicas)}
			c := proc.FormShardsOf(t, slices.Repeat([]proc.Shard{shard}, size.shards), "--cluster-node-timeout", "3000")
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var writers workload.SureWriters
			for i := range size.shards {
				writers = append(writers, workload.StartSure(ctx, c, 1, 20, workload.TagsIn(1, i*16384/size.shards+1, 1000)[0])...)
			}
			restart := func(n *proc.Node, args ...string) {
				if n.IsPrimary() {
					proc.Wait(t, proc.Patience, n.String()+" hands over", func() string {
						if !n.IsPrimary() {
							return ""
						}
						_, err := c.Replicas(n)[0].Do("CLUSTER", "FAILOVER")
						time.Sleep(500 * time.Millisecond)
						return fmt.Sprint("no: ", err)
					})
					c.WaitHealthy(proc.Patience)
				}
				n.Stop()
				n.Program, n.Args = proc.Skein(t), append(n.Args, args...)
				n.Start()
				c.WaitHealthy(proc.Patience)
				writers.Progress(t, 20, "after the restart of "+n.String())
			}
			awaitInfo := func(n *proc.Node, field, want string) {
				proc.Wait(t, proc.Patience, field+" with "+want, func() string {
					if info, _ := n.ClusterInfo(); info[field] == "" || !strings.Contains(info[field], want) {
						return fmt.Sprint(info)
					}
					return ""
				})
			}
			last := c.Nodes[len(c.Nodes)-1]
			for _, n := range slices.Backward(c.Nodes[1:]) {
				restart(n)
			}
			if info, _ := last.ClusterInfo(); info["cluster_voters"] != "" {
				t.Errorf("replicas vote without being asked to: %v", info)
			}
			last.Must("CLUSTER", "VOTERS", "AUTO")
			if size.shards < 3 {
				awaitInfo(last, "cluster_voters_reason", "older Skein")
			}
			restart(c.Nodes[0])
			for _, n := range c.Nodes {
				if size.shards < 3 {
					awaitInfo(n, "cluster_voters", "")
				}
			}
			for _, step := range [][2]string{{"", "secret"}, {"secret", "none"}, {"secret", ""}} { // as the Helm chart does it
				for _, n := range c.Nodes {
					restart(n, "--cluster-secret", step[0], "--cluster-secret-also", step[1])
				}
			}
			cancel()
			t.Log(writers.Check(t, c))
			victim := c.Primaries()[0]
			victim.Kill()
			c.WaitHealthy(proc.Patience)
		})
	}
}
