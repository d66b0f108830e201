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

// releaseWithoutLogin is the last release whose nodes log in to each other with a password or the internal secret.
const releaseWithoutLogin = "60f1f398"

func awaitReply(t *testing.T, n *proc.Node, want string, args ...any) {
	t.Helper()
	proc.Wait(t, proc.Patience, fmt.Sprint(n, " answers ", args, " with ", want), func() string {
		if got := fmt.Sprint(n.Do(args...)); !strings.Contains(got, want) {
			return got
		}
		return ""
	})
}

// Goal: a cluster with a password is upgraded node by node to the login between nodes. After each step,
// everything for which nodes log in to each other works in both directions, and no write is lost.
func TestUpgradeToNodeLogin(t *testing.T) {
	proc.Long(t)
	t.Parallel()
	old := proc.Released(t, releaseWithoutLogin)
	for name, more := range map[string][]string{"open bus": nil, "secret": {"--cluster-secret", "the-secret"}} {
		t.Run(name, func(t *testing.T) {
			shard := proc.Shard{Primary: old, Replicas: []proc.Program{old}}
			c := proc.FormShardsOf(t, []proc.Shard{shard, shard, shard},
				append(more, "--requirepass", "pw", "--masterauth", "pw", "--cluster-acl-sync", "yes", "--cluster-node-timeout", "3000")...)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var writers workload.SureWriters
			for i, key := range []string{"b", "c", "a"} { // one in each shard
				c.Nodes[i].Must("TS.ADD", key, 1, 1, "LABELS", "kind", "test")
				writers = append(writers, workload.StartSure(ctx, c, 1, 20, workload.TagsIn(1, i*16384/3+100, 1000)[0])...)
			}
			step, slot := 0, 0
			check := func() {
				c.WaitHealthy(proc.Patience)
				step++
				for i, n := range c.Nodes {
					awaitReply(t, n, "[a b c]", "TS.QUERYINDEX", "kind=test")
					n.Must("ACL", "SETUSER", fmt.Sprint("user-", step, "-", i))
				}
				for _, n := range c.Nodes {
					for i := range c.Nodes {
						awaitReply(t, n, fmt.Sprint("user-", step, "-", i), "ACL", "USERS")
					}
				}
				// A slot leaves the first shard by each kind of migration, and comes back by the other.
				primaries := c.Primaries()
				first := slices.IndexFunc(primaries, func(n *proc.Node) bool { return n.Myself().Serves(99) })
				for _, pull := range []bool{true, false} {
					from, to := primaries[first], primaries[(first+1)%3]
					for range 2 {
						if pull {
							awaitReply(t, to, "<nil>", "CLUSTER", "MIGRATION", "IMPORT", slot, slot)
						} else {
							awaitReply(t, from, "OK", "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", to.Myself().ID)
						}
						proc.Wait(t, proc.Patience, "the slot moves", func() string {
							if !to.Myself().Serves(slot) {
								return fmt.Sprint(to.Must("CLUSTER", "MIGRATION", "STATUS", "ALL"), from.Must("CLUSTER", "GETSLOTMIGRATIONS"))
							}
							return ""
						})
						c.WaitAgreed(proc.Patience)
						from, to, pull = to, from, !pull
					}
					slot++
				}
				writers.Progress(t, 20, fmt.Sprint("after step ", step))
			}
			check()
			// The first shard's replica, then its primary, and so on: old and new nodes meet in every role.
			for _, i := range []int{3, 0, 4, 1, 5, 2} {
				n := c.Nodes[i]
				proc.Wait(t, proc.Patience, n.String()+" hands over", func() string {
					if !n.IsPrimary() {
						return ""
					}
					_, err := c.Replicas(n)[0].Do("CLUSTER", "FAILOVER")
					time.Sleep(500 * time.Millisecond)
					return fmt.Sprint("no: ", err)
				})
				if i < 3 {
					check()
				}
				n.Stop()
				n.Program = proc.Skein(t)
				n.Start()
				check()
			}
			cancel()
			t.Log(writers.Check(t, c))
		})
	}
}

// A forgotten node that knows the internal secret cannot use it any more, although another member still needs one.
func TestForgetRenewsTheInternalSecret(t *testing.T) {
	proc.Long(t)
	t.Parallel()
	old := proc.Released(t, releaseWithoutLogin)
	c := proc.FormShards(t, []int{0}, "--requirepass", "pw")
	current := c.Nodes[0]
	current.Must("TS.ADD", "a", 1, 1, "LABELS", "kind", "test")
	join := func() *proc.Node {
		n := proc.StartNode(t, old, proc.ClusterArgs()...)
		n.Must("CLUSTER", "MEET", "127.0.0.1", current.Port)
		return n
	}
	stays, gone := join(), join()
	proc.WaitKnown(t, 3, current, stays, gone)
	search := []any{"TS.QUERYINDEX", "kind=test"}
	for _, n := range []*proc.Node{stays, gone} {
		awaitReply(t, n, "[a]", search...)
	}
	for _, n := range []*proc.Node{stays, current} {
		n.Must("CLUSTER", "FORGET", gone.Myself().ID)
	}
	awaitReply(t, stays, "[a]", search...)
	if got := fmt.Sprint(gone.Do(search...)); !strings.Contains(got, "does not accept the cluster's internal secret") {
		t.Errorf("the forgotten node searches: %s", got)
	}
}
