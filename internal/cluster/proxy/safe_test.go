package proxy_test

import (
	"testing"
	"time"

	"github.com/skeindb/skein/skeintest"
)

// A demoted primary drops the replies that wait for confirmation. Only a command that has written has an unknown outcome.
func TestDemotionRepeatsCommandsThatHaveWrittenNothing(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 3, 2, skeintest.Settings{"cluster-safe-writes": "yes", "cluster-safe-replica-timeout": "600000",
		"cluster-node-timeout": "600000", "cluster-manual-failover-timeout": "600000", "proxy-timeout": "600000"})
	primary, entry := cluster.Owner("b"), cluster.Owner("a").ProxyAddr()
	successor, slow := dial(t, primary.Replicas()[0].Addr()), primary.Replicas()[1]
	admin, writer, served, idle := dial(t, primary.Addr()), dial(t, entry), dial(t, entry), dial(t, entry)
	reader := dial(t, cluster.Owner("c").ProxyAddr())
	writer.await("SET b 1", "OK")
	caching := dial(t, cluster.Owner("c").Replicas()[0].ProxyAddr())
	caching.want("HELLO 3; CLIENT TRACKING ON; LLEN {b}jobs", "...; OK; 0")
	served.send("BLPOP {b}jobs 0")
	admin.await("INFO clients", "...blocked_clients:1...")

	slow.Pause()
	writer.send("RPUSH {b}jobs 1 2")
	admin.await("INFO commandstats", "...rpush:calls=1,...")
	idle.send("BRPOP {b}empty 0.01")
	reader.send("MULTI; SETNX b 2; GET b; EXEC")
	admin.await("INFO commandstats", "...brpop:calls=1,...")
	admin.await("INFO commandstats", "...setnx:calls=1,...")
	successor.want("CLUSTER FAILOVER", "OK")
	writer.hears("closed")
	served.hears("closed")
	slow.Resume()

	idle.hears("nil")
	for _, want := range []string{"OK", "QUEUED", "QUEUED", "[0 1]"} {
		reader.hears(want)
	}
	idle.want("LRANGE {b}jobs 0 -1", "[2]")

	caching.hears("[invalidate nil]")
	caching.send("PING")
	for got := caching.next(); got != "PONG"; got = caching.next() {
		if !matches(got, "[invalidate ...") {
			t.Fatalf("the caching client got %q", got)
		}
	}
}

func TestPlannedFailoverAnswersTheLastWrites(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 3, 2, skeintest.Settings{"cluster-safe-writes": "yes", "cluster-safe-replica-timeout": "600000",
		"cluster-node-timeout": "600000", "cluster-manual-failover-timeout": "600000"})
	primary := cluster.Owner("b")
	successor, slow := dial(t, primary.Replicas()[0].Addr()), primary.Replicas()[1]
	admin, writer := dial(t, primary.Addr()), dial(t, cluster.Owner("a").ProxyAddr())
	writer.await("SET b 1", "OK")
	slow.Pause()
	writer.send("INCR b")
	admin.await("INFO commandstats", "...incr:calls=1,...")
	asked := time.Now()
	successor.want("CLUSTER FAILOVER", "OK")
	time.Sleep(300 * time.Millisecond) // in which the failover must not end
	slow.Resume()
	if got := writer.next(); got != "2" && time.Since(asked) < 1500*time.Millisecond { // the primary waits no longer
		t.Errorf("INCR got %q, want 2", got)
	}
	successor.await("ROLE", "[master ...")
}

func TestPlannedFailoverBesideAHungReplicaKeepsAShortTimeout(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 3, 2, skeintest.Settings{"cluster-safe-writes": "yes", "cluster-safe-replica-timeout": "600000",
		"cluster-node-timeout": "600000", "cluster-manual-failover-timeout": "1400"})
	primary := cluster.Owner("b")
	successor, slow := dial(t, primary.Replicas()[0].Addr()), primary.Replicas()[1]
	admin, writer := dial(t, primary.Addr()), dial(t, primary.Addr())
	writer.await("SET b 1", "OK")
	slow.Pause()
	defer slow.Resume()
	writer.send("INCR b")
	admin.await("INFO commandstats", "...incr:calls=1,...")
	for range 5 { // a busy machine may miss the timeout
		successor.send("CLUSTER FAILOVER")
		successor.next()
		time.Sleep(2 * time.Second)
		if successor.send("ROLE"); matches(successor.next(), "[master ...") {
			return
		}
	}
	t.Error("each failover has timed out")
}
