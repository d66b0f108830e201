package proxy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/skeintest"
)

// A demoted primary drops the replies that wait for confirmation. Only a command that has written has an unknown outcome.
func TestDemotionRepeatsCommandsThatHaveWrittenNothing(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 3, 2, skeintest.Settings{"cluster-safe-writes": "yes", "cluster-safe-replica-timeout": "600000",
		"cluster-node-timeout": "600000", "cluster-manual-failover-timeout": "15000", "notify-keyspace-events": "Kl", "proxy-timeout": "600000"})
	primary, entry := cluster.Owner("b"), cluster.Owner("a").ProxyAddr()
	successor, slow := dial(t, primary.Replicas()[0].Addr()), primary.Replicas()[1]
	admin, writer, served, idle := dial(t, primary.Addr()), dial(t, entry), dial(t, entry), dial(t, entry)
	reader := dial(t, cluster.Owner("c").ProxyAddr())
	writer.await("SET b 1", "OK")
	counter := dial(t, cluster.Owner("a").Replicas()[0].ProxyAddr()) // its write causes no notification
	caching := dial(t, cluster.Owner("c").Replicas()[0].ProxyAddr())
	// A new cluster may still flush caches, for a primary that begins its first term or answers late.
	afterInvalidations := func(command, want string) {
		t.Helper()
		caching.send(command)
		for got := caching.next(); got != want; got = caching.next() {
			if !matches(got, "[invalidate ...") {
				t.Fatalf("%s: the caching client got %q, want %q", command, got, want)
			}
		}
	}
	caching.do("HELLO 3")
	afterInvalidations("CLIENT TRACKING ON", "OK")
	afterInvalidations("LLEN {b}jobs", "0")
	near, far, other := dial(t, primary.ProxyAddr()), dial(t, entry), dial(t, cluster.Owner("c").ProxyAddr())
	near.want("SUBSCRIBE __keyspace@0__:{b}jobs", "[subscribe ...")
	far.want("SUBSCRIBE __keyspace@0__:{b}jobs", "[subscribe ...")
	other.want("SUBSCRIBE news", "[subscribe ...")
	served.send("BLPOP {b}jobs 0")
	admin.await("INFO clients", "...blocked_clients:1...")

	slow.Pause()
	writer.send("RPUSH {b}jobs 1 2")
	admin.await("INFO commandstats", "...rpush:calls=1,...")
	counter.send("INCR {b}count")
	admin.await("INFO commandstats", "...incr:calls=1,...")
	idle.send("BRPOP {b}empty 0.01")
	reader.send("MULTI; SETNX b 2; GET b; EXEC")
	admin.await("INFO commandstats", "...brpop:calls=1,...")
	admin.await("INFO commandstats", "...setnx:calls=1,...")
	successor.want("CLUSTER FAILOVER", "OK")
	writer.hears("closed")
	counter.hears("closed")
	served.hears("closed")
	near.hears("closed")
	far.hears("closed")
	other.want("PING", "[pong...")
	slow.Resume()

	idle.hears("nil")
	for _, want := range []string{"OK", "QUEUED", "QUEUED", "[0 1]"} {
		reader.hears(want)
	}
	idle.want("LRANGE {b}jobs 0 -1", "[2]")

	caching.hears("[invalidate nil]")
	afterInvalidations("PING", "PONG")
}

func TestPlannedFailoverAnswersTheLastWrites(t *testing.T) {
	t.Parallel()
	t.Run("cluster", func(t *testing.T) { answersTheLastWrites(t, 3, "CLUSTER FAILOVER") })
	t.Run("sentinel", func(t *testing.T) { answersTheLastWrites(t, 1, "SENTINEL FAILOVER mymaster") })
}

func answersTheLastWrites(t *testing.T, shards int, failover string) {
	t.Parallel()
	cluster := skeintest.Cluster(t, shards, 2, skeintest.Settings{"cluster-safe-writes": "yes", "cluster-safe-replica-timeout": "600000",
		"cluster-node-timeout": "600000", "cluster-manual-failover-timeout": "600000"})
	primary := cluster.Owner("b")
	successor, slow := dial(t, primary.Replicas()[0].Addr()), primary.Replicas()[1]
	admin, writer := dial(t, primary.Addr()), dial(t, primary.Replicas()[0].ProxyAddr())
	dial(t, slow.Addr()).want("CONFIG SET cluster-replica-no-failover yes", "OK")
	successor.await("CLUSTER NODES", "...nofailover...")
	writer.await("SET b 1", "OK")
	slow.Pause()
	writer.send("INCR b")
	admin.await("INFO commandstats", "...incr:calls=1,...")
	successor.await(failover, "OK")
	time.Sleep(300 * time.Millisecond) // in which the failover must not end
	slow.Resume()
	writer.hears("2")
	successor.await("ROLE", "[master ...")
}

func TestPlannedFailoverBesideAHungReplica(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 3, 2, skeintest.Settings{"cluster-safe-writes": "yes", "cluster-safe-replica-timeout": "600000",
		"cluster-node-timeout": "600000", "cluster-manual-failover-timeout": "9000"})
	primary := cluster.Owner("b")
	successor, slow := dial(t, primary.Replicas()[0].Addr()), primary.Replicas()[1]
	admin, writer := dial(t, primary.Addr()), dial(t, primary.Addr())
	writer.await("SET b 1", "OK")
	slow.Pause()
	defer slow.Resume()
	writer.send("INCR b")
	admin.await("INFO commandstats", "...incr:calls=1,...")
	began := time.Now()
	successor.want("CLUSTER FAILOVER", "OK")
	successor.await("ROLE", "[master ...")
	if took := time.Since(began); took < 2900*time.Millisecond {
		t.Errorf("the primary has waited for %v, want a third of the timeout", took)
	}
}

// A second FT.CURSOR READ would return the next rows, and the client would never see the first.
func TestBrokenLinkDoesNotRepeatACursorRead(t *testing.T) {
	t.Parallel()
	primary := skeintest.Cluster(t, 1, 2, skeintest.Settings{"cluster-safe-writes": "yes", "cluster-safe-replica-timeout": "600000",
		"cluster-node-timeout": "600000"}).Owner("b")
	admin, reader, slow := dial(t, primary.Addr()), dial(t, primary.Replicas()[0].ProxyAddr()), primary.Replicas()[1]
	reader.await("HSET a n 1", "1")
	reader.want("HSET b n 2; HSET c n 3; FT.CREATE i SCHEMA n NUMERIC", "1; 1; OK")
	reader.await("FT.SEARCH i * LIMIT 0 0", "[3]")
	reader.send("FT.AGGREGATE i * LOAD 1 n WITHCURSOR COUNT 1")
	words := strings.Fields(strings.TrimSuffix(reader.next(), "]"))

	slow.Pause() // which holds back the next replies
	dial(t, primary.Addr()).send("INCR x")
	admin.await("INFO commandstats", "...incr:calls=1,...")
	reader.send("FT.CURSOR READ i " + words[len(words)-1])
	admin.await("INFO commandstats", "...read:calls=1,...")
	admin.want("CLIENT KILL TYPE normal", "...")
	slow.Resume()
	reader.hears("closed")
}

func TestWaitDoesNotCountReadsAsLostWrites(t *testing.T) {
	t.Parallel()
	primary := skeintest.Cluster(t, 1, 2).Owner("b")
	reader, successor := dial(t, primary.Replicas()[1].ProxyAddr()), dial(t, primary.Replicas()[0].Addr())
	reader.want("FT.CURSOR READ missing 1; EVAL_RO return(1) 1 b", "...; 1")
	successor.want("CLUSTER FAILOVER", "OK")
	dial(t, primary.Addr()).await("ROLE", "[slave ...")
	reader.await("WAIT 2 100", "2")
}
