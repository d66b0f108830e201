package proxy_test

import (
	"strings"
	"testing"

	"github.com/skeindb/skein/skeintest"
)

// safePair returns a primary with safe writes and its replica, which never suspect each other.
func safePair(t *testing.T, hide string) (primary, replica *skeintest.Node, admin *conn) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 1, 1, skeintest.Settings{"cluster-safe-writes": "yes", "cluster-node-timeout": "600000", "hide-cluster-errors": hide})
	primary = cluster.Owner("a")
	admin = dial(t, primary.Addr())
	admin.await("CLUSTER MYID; SET a 1", "...; OK")
	return primary, primary.Replicas()[0], admin
}

const (
	needTwoReplicas = "CONFIG SET min-replicas-to-write 2"
	needOneReplica  = "CONFIG SET min-replicas-to-write 1"
)

func TestScriptThatHasPublishedIsNotRepeated(t *testing.T) {
	primary, _, admin := safePair(t, "no")
	subscriber := dial(t, primary.Addr())
	subscriber.want("SUBSCRIBE news", "[subscribe news 1]")
	admin.want("SET verb publish", "OK")
	admin.want(needTwoReplicas, "OK")
	dial(t, primary.ProxyAddr()).want(`EVAL "redis.call(redis.call('GET', KEYS[1]), 'news', 1) redis.call('DEL', KEYS[1])" 1 verb`, "...NOREPLICAS...")
	admin.want("PUBLISH news end", "1")
	subscriber.hears("[message news 1]")
	subscriber.hears("[message news end]")
}

func TestWriteThatWaitsForAReplicaEndsWithItsClient(t *testing.T) {
	primary, _, admin := safePair(t, "yes")
	admin.want(needTwoReplicas, "OK")
	c := dial(t, primary.Addr())
	c.send("INCR a")
	c.closeWrite()
	c.hears("closed")
	admin.want(needOneReplica+"; GET a", "OK; 1")
}

func TestWatchesAndPopsOutwaitOtherWrites(t *testing.T) {
	primary, replica, admin := safePair(t, "no")
	admin.want("RPUSH jobs x x", "2")
	var watchers, workers []*conn
	for _, n := range []*skeintest.Node{primary, replica} {
		c := dial(t, n.ProxyAddr())
		c.want("WATCH w; MULTI; SET a 2", "OK; OK; QUEUED")
		watchers, workers = append(watchers, c), append(workers, dial(t, n.ProxyAddr()))
	}
	admin.want(needTwoReplicas, "OK")
	for i := range watchers {
		watchers[i].send("EXEC")
		workers[i].send("BLPOP jobs 0")
	}
	dial(t, replica.ProxyAddr()).want("SET a 3; GET a", "NOREPLICAS...; 1")

	admin.want(needOneReplica, "OK")
	for i := range watchers {
		watchers[i].hears("[OK]")
		workers[i].hears("[jobs x]")
	}
}

func TestRelayedClientOutlastsAReadOnlyShard(t *testing.T) {
	_, replica, admin := safePair(t, "yes")
	c := dial(t, replica.ProxyAddr())
	c.want("SCRIPT DEBUG no", "OK")
	admin.want(needTwoReplicas, "OK")
	c.want("SET a 2; MULTI; SET a 2; EXEC; GET a", "LOADING ...; OK; LOADING ...; EXECABORT ...; 1")
}

func TestPrimaryThatHasHandedOverServesNoData(t *testing.T) {
	t.Parallel()
	old := skeintest.Cluster(t, 3, 1).Owner("a")
	successor, reader := dial(t, old.Replicas()[0].Addr()), dial(t, old.Addr())
	reader.want("READONLY; SET a old", "OK; OK")
	dial(t, old.Addr()).send("SHUTDOWN FAILOVER")
	successor.await("SET a new", "OK")
	for role := "[master"; strings.HasPrefix(role, "[master"); {
		role = reader.do("ROLE")
	}
	if got := reader.do("GET a"); got != "closed" && !matches(got, "MOVED...") {
		t.Errorf("GET gives %q", got)
	}
	reader.want("KEYS *", "closed")
}
