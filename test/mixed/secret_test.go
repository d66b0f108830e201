package mixed

import (
	"fmt"
	"strings"
	"testing"

	"github.com/skeindb/skein/test/proc"
)

// Goal: a forgotten node that knows the internal secret cannot use it any more, although another member still needs one.
// Method: two Redis nodes take slots from Skein, for which they log in with that secret.
func TestForgetRenewsTheInternalSecret(t *testing.T) {
	t.Parallel()
	redis := proc.Shard{Primary: proc.Redis88.Program(t)}
	c := proc.FormShardsOf(t, []proc.Shard{{Primary: proc.Skein(t)}, redis, redis}, "--cluster-node-timeout", "120000")
	skein, stays, gone := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	take := func(n *proc.Node, slot int, outcome string) {
		t.Helper()
		id := n.Must("CLUSTER", "MIGRATION", "IMPORT", slot, slot)
		proc.Wait(t, proc.Patience, fmt.Sprintf("%s imports slot %d with %q", n, slot, outcome), func() string {
			if task := fmt.Sprint(n.Must("CLUSTER", "MIGRATION", "STATUS", "ID", id)); !strings.Contains(task, outcome) {
				return task
			}
			return ""
		})
	}
	take(gone, 0, "completed")
	c.WaitAgreed(proc.Patience)

	id := gone.Myself().ID
	for _, n := range []*proc.Node{stays, skein} {
		n.Must("CLUSTER", "FORGET", id)
	}
	take(stays, 1, "completed")
	take(gone, 2, "WRONGPASS")
}

// Clients retry after CLUSTERDOWN, but a Redis node will never answer.
func TestQueryOfAllShardsFailsForGoodBesideRedis(t *testing.T) {
	t.Parallel()
	redis := proc.Shard{Primary: proc.Redis88.Program(t)}
	c := proc.FormShardsOf(t, []proc.Shard{{Primary: proc.Skein(t)}, redis, redis}, "--cluster-node-timeout", "120000")
	_, err := c.Nodes[0].Do("TS.MGET", "FILTER", "a=b")
	if err == nil || !strings.Contains(err.Error(), "ERR The command needs all shards") {
		t.Errorf("TS.MGET: %v", err)
	}
}
