package cluster

import (
	"fmt"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/test/e2e"
	"github.com/skeindb/skein/test/proc"
)

// Nothing is forced here: a pipeline of costly writes is a backlog by itself, and so is the snapshot of a slot move.
func TestRoundsRunWithTLSSafeWritesAndUnshardedDatabases(t *testing.T) {
	t.Parallel()
	server := proc.Skein(t)
	server.TLS = proc.NewTLS(t)
	shard := proc.Shard{Primary: server, Replicas: []proc.Program{server}}
	c := proc.FormShardsOf(t, []proc.Shard{shard, shard}, "--cluster-safe-writes", "yes", "--cluster-databases", "4")
	c.WaitInSyncSets()
	source, target := c.Nodes[0], c.Nodes[1]
	replica := c.Replicas(source)[0]
	for _, db := range []string{"1", "2"} {
		e2e.SkeinCluster(t, false, "", "unshard", "--tls", "--cacert", server.TLS.CertFile, "--to", source.Addr(), source.Addr(), db)
	}

	databases := []*redis.Client{source.NewClient(1), source.NewClient(2)}
	members := []any{"ZADD", "all"}
	for i := range 1000 {
		members = append(members, i, i)
	}
	lap := 0
	proc.Wait(t, proc.Patience, "rounds at the replica", func() string {
		for _, db := range databases {
			_, err := db.Pipelined(t.Context(), func(p redis.Pipeliner) error {
				p.Do(t.Context(), members...)
				for i := range 300 {
					p.Do(t.Context(), "SET", fmt.Sprint(lap, ":", i), i)
					if i%10 == 0 {
						p.Do(t.Context(), "ZUNIONSTORE", fmt.Sprint("copy", i), 1, "all")
					}
				}
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		lap++
		return e2e.Want(fmt.Sprint(lap > 5 && replica.InfoInt("stats", "replay_rounds") > 0), "true")
	})
	proc.WaitForSync(t, source, replica)

	before := source.Digest()
	source.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 8191, "NODE", target.Myself().ID)
	proc.Wait(t, proc.Patience, "the move", func() string { return e2e.Want(fmt.Sprint(target.Myself().SlotCount()), "16384") })
	if rounds := target.InfoInt("stats", "replay_rounds"); rounds == 0 || target.Digest() != before {
		t.Errorf("after %d rounds, the target has the digest %s, and the source had %s", rounds, target.Digest(), before)
	}
	proc.WaitForSync(t, target, c.Nodes[3])
}
