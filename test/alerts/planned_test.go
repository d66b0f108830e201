package alerts

import (
	"os"
	"testing"
	"time"

	"github.com/skeindb/skein/test/proc"
)

// patient keeps a busy machine from causing failures in a cluster.
var patient = []string{"--cluster-node-timeout", "60000"}

func TestHealthyNodesAndBackupsRaiseNothing(t *testing.T) {
	r := newRecording(t)
	r.groups = append(r.groups, "skein-nodes", "skein-backup")
	r.start()
	backup := backupMetrics(r)
	all := r.record(longest)
	all[backupLabels] = backup
	for labels, s := range pendingPod("skein-of-another-team-0") {
		all[labels] = s
	}
	r.evaluate(silent())
}

func TestReleaseWithoutBackupsRaisesNothing(t *testing.T) {
	r := newRecording(t)
	r.groups = append(r.groups, "skein-nodes")
	r.cluster([]int{1}, patient...)
	r.record(longest)
	r.evaluate(silent())
}

// Both nodes of a shard restart as replicas, with a planned failover in between. Each is away for 90 s,
// and a client keeps writing, so that its last refusal shows in the scrape after that.
func TestRollingRestartPagesNobody(t *testing.T) {
	t.Parallel()
	for _, safe := range []string{"no", "yes"} {
		t.Run("safe writes "+safe, func(t *testing.T) {
			r := newRecording(t)
			c := r.cluster([]int{1, 1, 1}, append([]string{"--cluster-safe-writes", safe}, patient...)...)
			primary, replica := c.Nodes[0], c.Nodes[3]
			for range 2 {
				replica.Stop()
				write := func() {
					if safe == "yes" {
						r.awaitRefusal(primary, "NOREPLICAS")
					}
				}
				for range 3 {
					write()
					r.record(interval, served(primary))
				}
				write()
				replica.Start()
				r.record(interval)
				c.WaitHealthy(proc.Patience)
				primary.WaitSet(firstShardKey, 1)
				r.record(time.Minute, shows(`redis_skein_refusing{reason="NOREPLICAS"}`, "0", c.Nodes...))

				failOver(r, replica)
				r.record(interval)
				c.WaitHealthy(proc.Patience)
				c.WaitInSyncSets()
				replica.WaitSet(firstShardKey, 2)
				r.record(time.Minute, shows(`redis_skein_refusing{reason="NOREPLICAS"}`, "0", c.Nodes...))
				primary, replica = replica, primary
			}
			r.record(lasting)
			r.evaluate(pages())
		})
	}
}

// failOver asks again if a busy machine has let an attempt time out.
func failOver(r *recording, replica *proc.Node) {
	var asked time.Time
	proc.Wait(r.T, proc.ToolPatience, "the failover", func() string {
		if replica.IsPrimary() {
			return ""
		}
		if time.Since(asked) > 6*time.Second {
			asked = time.Now()
			replica.Do("CLUSTER", "FAILOVER")
		}
		return "the node is still a replica"
	})
}

func TestFullSyncAfterAStandaloneFailoverPagesNobody(t *testing.T) {
	r := newRecording(t)
	promoted, other := promoteOneOfTwoReplicas(r)
	promoted.Must("CONFIG", "SET", "repl-diskless-sync-delay", 600)
	other.Must("REPLICAOF", "127.0.0.1", promoted.Port)
	r.record(lasting, shows("redis_master_link_up", "0", other), shows("redis_connected_slaves", "1", promoted))
	r.evaluate(pages())
}

func TestNewNodeAfterARetiredClusterPagesNobody(t *testing.T) {
	r := newRecording(t)
	member, empty := memberAndEmptyNode(r)
	r.add(time.Minute, scrapes{nodeLabels + `,instance="old"`: member, podLabels("old-0-0", "10.0.0.1"): member})
	r.add(lasting, scrapes{nodeLabels + `,instance="new"`: empty, podLabels("new-0-0", "10.0.0.1"): empty})
	r.evaluate(pages())
}

func TestRemovedNodeThatKeepsRunningPagesNobody(t *testing.T) {
	r := newRecording(t)
	c := r.cluster([]int{1}, patient...)
	primary, replica := c.Nodes[0], c.Nodes[1]
	r.skein("cluster", "remove", "--yes", primary.Addr(), replica.Addr())
	r.record(lasting, shows("redis_cluster_slots_assigned", "0", replica), served(primary))
	r.evaluate(pages())
}

func TestNewNodeAtTheAddressOfAFailedReplicaPagesNobody(t *testing.T) {
	r := newRecording(t)
	c := r.cluster([]int{1})
	primary, replica := c.Nodes[0], c.Nodes[1]
	replica.Kill()
	r.record(time.Minute, shows("redis_skein_unreachable_nodes", "1", primary), served(primary))
	r.must(os.Remove(replica.Path("nodes.conf")))
	r.must(os.RemoveAll(replica.Path("dump.rdb")))
	replica.Start()
	r.record(lasting, shows("redis_cluster_slots_assigned", "0", replica), shows("redis_skein_unreachable_nodes", "1", primary), served(primary))
	r.evaluate(pages())
}

func TestNewReplicaThatLoadsForMinutesPagesNobody(t *testing.T) {
	r := newRecording(t)
	primary := r.cluster([]int{0}, patient...).Nodes[0]
	replica := r.start(proc.ClusterArgs(patient...)...)
	loadSlowly(primary, replica)
	primary.Must("CLUSTER", "MEET", "127.0.0.1", replica.Port)
	proc.WaitKnown(t, 2, primary, replica)
	r.record(time.Minute, served(primary, replica))
	replica.Must("CLUSTER", "REPLICATE", primary.Myself().ID)
	r.record(lasting, exceeds("redis_loading_dump_file", 0, replica))
	r.evaluate(pages())
}

func TestNewNodeAndRebalanceRaiseNothing(t *testing.T) {
	r := newRecording(t)
	c := r.cluster([]int{0, 0, 0}, patient...)
	first := c.Nodes[0]
	first.Must("SET", firstShardKey, 1)
	added := r.start(proc.ClusterArgs(patient...)...)
	r.record(10 * time.Minute)

	first.Must("CLUSTER", "MEET", "127.0.0.1", added.Port)
	r.record(interval)
	c.Nodes = append(c.Nodes, added)
	proc.WaitKnown(t, len(c.Nodes), c.Nodes...)
	c.WaitHealthy(proc.Patience)
	r.record(time.Minute)

	added.Must("CLUSTER", "SETSLOT", 0, "IMPORTING", first.Myself().ID)
	first.Must("CLUSTER", "SETSLOT", 0, "MIGRATING", added.Myself().ID)
	r.record(lasting)
	r.skein("cluster", "fix", "--yes", first.Addr())
	r.skein("cluster", "rebalance", "--yes", first.Addr())
	r.record(interval)
	c.WaitHealthy(proc.Patience)
	r.record(lasting, shows("redis_cluster_size", "4", c.Nodes...))
	r.evaluate(silent())
}

func TestEvictionsHaveTheLabelOfTheirDatabase(t *testing.T) {
	r := newRecording(t)
	n := r.start("--maxmemory-policy", "allkeys-lru")
	r.must(n.NewClient(1).Set(t.Context(), "key", 1, 0).Err())
	n.Must("CONFIG", "SET", "maxmemory", 1)
	r.record(interval, shows(`redis_db_evicted_keys_total{db="db1"}`, "1", n))
}

func TestGrafanaCountsEachKeyOnce(t *testing.T) {
	r := newRecording(t)
	primary, replica := r.pair()
	primary.Must("MSET", "a", 1, "b", 2, "c", 3)
	r.record(time.Minute, shows(`redis_db_keys{db="db0"}`, "3", primary, replica))

	r.evaluate(check{r.grafanaQuery("../../deploy/grafana.json", "Keys", 0), map[string]float64{"{}": 3}})
}
