package mixed

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/test/proc"
	"github.com/skeindb/skein/test/workload"
)

// Goal: an upgrade from the last release and back loses no acknowledged write, and brings no revoked password back.
// Method: each node's command line has the first password. It is replaced before each pass.
func TestUpgradeAndDowngradeUnderWrites(t *testing.T) {
	proc.Long(t)
	t.Parallel()
	old := proc.Released(t, proc.LastRelease)
	for _, size := range []struct{ shards, replicas int }{{3, 1}, {1, 2}} {
		t.Run(fmt.Sprint(size.replicas, " replicas"), func(t *testing.T) {
			shard := proc.Shard{Primary: old, Replicas: slices.Repeat([]proc.Program{old}, size.replicas)}
			c := proc.FormShardsOf(t, slices.Repeat([]proc.Shard{shard}, size.shards), "--cluster-safe-writes", "yes", "--cluster-node-timeout", "5000",
				"--appendonly", "yes", "--shutdown-on-sigterm", "failover", "--proxy-port", proc.OwnProxyPort, "--user", "app", "on", ">password0", "+ping")
			c.Nodes[0].Must("CLUSTER", "VOTERS", "AUTO")
			c.WaitInSyncSets()

			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var writers workload.SureWriters
			for i := range size.shards {
				writers = append(writers, workload.StartSure(ctx, c, 1, 20, workload.TagsIn(1, i*16384/size.shards+1, 1000)[0])...)
			}

			for pass, program := range []proc.Program{proc.Skein(t), old} {
				if err := once(ctx, c.Nodes[0].ProxyAddr(), "ACL", "SETUSER", "app", "resetpass", fmt.Sprint(">password", pass+1)); err != nil {
					t.Fatal(err)
				}
				for _, n := range slices.Backward(c.Nodes) {
					n.Stop()
					n.Program = program
					n.Start()
					c.WaitHealthy(proc.Patience)
					c.WaitInSyncSets()
					writers.Progress(t, 20, "after the restart of "+n.String())
					wantOnlyPassword(t, c, pass+1)
				}
			}

			cancel()
			t.Log(writers.Check(t, c))
		})
	}
}

// wantOnlyPassword checks that all nodes accept the newest password, and none of the earlier ones.
func wantOnlyPassword(t *testing.T, c *proc.Cluster, newest int) {
	t.Helper()
	for _, n := range c.Nodes {
		for i := range newest + 1 {
			err := once(t.Context(), n.Addr(), "AUTH", "app", fmt.Sprint("password", i))
			if (err == nil) != (i == newest) {
				t.Errorf("%v: password %d of %d: %v", n, i, newest, err)
			}
		}
	}
}

// once sends a command on a connection of its own.
func once(ctx context.Context, addr string, args ...any) error {
	db := redis.NewClient(&redis.Options{Addr: addr, ReadTimeout: proc.Patience})
	defer db.Close()
	return db.Do(ctx, args...).Err()
}
