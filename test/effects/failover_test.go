package effects

import (
	"fmt"
	"testing"
	"time"
)

// roleAfter returns a server's role after some time.
func (n *node) roleAfter(d time.Duration) string {
	time.Sleep(d)
	return n.info("role")
}

// takeOver lets a replica change places with its primary.
func (n *node) takeOver(primary *node) {
	n.t.Helper()
	n.must("CLUSTER FAILOVER")
	n.await("INFO replication", "role:master")
	primary.await("INFO replication", "master_link_status:up")
	time.Sleep(time.Second)
}

func TestWhetherAReplicaTakesOver(t *testing.T) {
	primaryFails := func(w *world, setting string) string {
		shard := w.cluster([]int{1, 0, 0})[0]
		shard[1].must("CONFIG SET " + setting)
		w.isolate(shard[0])
		return shard[1].roleAfter(8 * time.Second)
	}
	effect(t, "cluster-node-timeout", outcomes{"2000": "master", "20000": "slave"}, func(w *world, setting string) string {
		shard := w.cluster([]int{1, 0, 0}, setting)[0]
		w.isolate(shard[0])
		return shard[1].roleAfter(15 * time.Second)
	})
	effect(t, "cluster-replica-no-failover", outcomes{"no": "master", "yes": "slave"}, primaryFails)
	effect(t, "cluster-module-no-failover", outcomes{"no": "master", "yes": "slave"}, primaryFails)
	effect(t, "cluster-election-delay", outcomes{"100": "master", "8000": "slave"}, primaryFails)

	effect(t, "cluster-replica-validity-factor", outcomes{"30": "master", "2": "slave"}, func(w *world, setting string) string {
		shard := w.cluster([]int{1, 0, 0}, setting, "repl-ping-replica-period 1", "repl-timeout 3")[0]
		w.net.CutPort(shard[1].host, shard[0].host, 6379)
		shard[0].must("SET " + firstKey + " value")
		time.Sleep(20 * time.Second)
		w.isolate(shard[0])
		return shard[1].roleAfter(8 * time.Second)
	})

	effect(t, "cluster-slotless-failover", outcomes{"yes": "master", "no": "slave"}, func(w *world, setting string) string {
		w.cluster([]int{0, 0, 0})
		lines := []string{"cluster-enabled yes", "cluster-node-timeout 2000", setting}
		primary, replica := w.start(lines...), w.start(lines...)
		w.meet()
		replica.follow(primary)
		time.Sleep(2 * time.Second)
		w.isolate(primary)
		return replica.roleAfter(8 * time.Second)
	})

	effect(t, "cluster-health-failover", outcomes{"yes": "master", "no": "slave"}, func(w *world, setting string) string {
		shard := w.cluster([]int{1, 0, 0}, "appendonly yes", setting)[0]
		shard[0].disk.full.Store(true)
		defer shard[0].disk.full.Store(false)
		shard[0].await("SET "+firstKey+" value", "MISCONF")
		return shard[1].roleAfter(20 * time.Second)
	})
}

func TestRepeatedElections(t *testing.T) {
	effect(t, "cluster-vote-spacing", outcomes{"no": "master", "yes": "slave"}, func(w *world, setting string) string {
		shard := w.cluster([]int{1, 0, 0}, "cluster-node-timeout 15000", setting)[0]
		shard[1].takeOver(shard[0])
		shard[0].takeOver(shard[1])
		shard[1].must("CLUSTER FAILOVER")
		return shard[1].roleAfter(6 * time.Second)
	})

	// One replica loses the election, and the winner has failed three node timeouts later. Either directive lets the loser stand at once.
	failsSoon := func(other string) probe {
		return func(w *world, setting string) string {
			shard := w.cluster([]int{2, 0, 0}, "cluster-node-timeout 15000", "cluster-election-delay 200", other, setting)[0]
			w.isolate(shard[0])
			winner, loser := shard[1], shard[2]
			for end := time.Now().Add(patience); winner.roleAfter(100*time.Millisecond) != "master" && time.Now().Before(end); {
				winner, loser = loser, winner
			}

			time.Sleep(28 * time.Second)
			w.isolate(winner)
			role := loser.roleAfter(27 * time.Second)
			loser.await("INFO replication", "role:master")
			return role
		}
	}
	effect(t, "cluster-fresh-election", outcomes{"yes": "master", "no": "slave"}, failsSoon("cluster-election-fast-retry no"))
	effect(t, "cluster-election-fast-retry", outcomes{"yes": "master", "no": "slave"}, failsSoon("cluster-fresh-election no"))
}

func TestReplicaMigration(t *testing.T) {
	// The second shard loses its only replica, and the first has two.
	orphaned := func(w *world, setting string) string {
		shards := w.cluster([]int{2, 1, 0}, setting)
		w.isolate(shards[1][1])
		time.Sleep(20 * time.Second)
		return fmt.Sprint(shards[0][0].info("connected_slaves"), " stay")
	}
	effect(t, "cluster-migration-barrier", outcomes{"1": "1 stay", "2": "2 stay"}, orphaned)
	effect(t, "cluster-allow-replica-migration", outcomes{"yes": "1 stay", "no": "2 stay"}, orphaned)
	effect(t, "cluster-module-no-failover", outcomes{"no": "1 stay", "yes": "2 stay"}, orphaned)
}

func TestWritesThatAFailoverCouldLose(t *testing.T) {
	effect(t, "cluster-wake-guard", outcomes{"yes": "CLUSTERDOWN", "no": "OK"}, func(w *world, setting string) string {
		shard := w.cluster([]int{1, 0, 0}, setting)[0]
		shard[0].process.Pause()
		release := shard[0].clock.Hold()
		w.isolate(shard[0])
		shard[1].await("INFO replication", "role:master")
		release()
		shard[0].process.Resume()
		return shard[0].do("SET " + firstKey + " lost")
	})

	effect(t, "cluster-safe-replica-timeout", outcomes{"1000": "OK after 1s", "4000": "OK after 4s"}, func(w *world, setting string) string {
		shard := w.cluster([]int{2, 0, 0}, "cluster-safe-writes yes", "cluster-node-timeout 15000", setting)[0]
		shard[0].await("SET "+firstKey+" 1", "OK")
		time.Sleep(5 * time.Second)
		w.net.CutPort(shard[2].host, shard[0].host, 6379)
		return shard[0].timed("SET " + firstKey + " 2")
	})
}
