package proxy_test

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/testkit/labtest"
	"github.com/skeindb/skein/skeintest"
)

func TestFlushWithAnUnknownOutcomeGetsNoReply(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 2, 0)
	c, other := dial(t, cluster.Owner("b").ProxyAddr()), cluster.Owner("a")
	other.Delay("flushall", time.Hour, 1)
	c.send("FLUSHALL")
	labtest.Eventually(t, func() string {
		if len(other.Calls("flushall")) == 0 {
			return "the command has not arrived"
		}
		return ""
	})
	cluster.Partition(other)
	c.hears("closed")
}

// Sent later, the write could overwrite what the client writes on its next connection.
func TestWriteOfAClientThatHasLeftIsGivenUp(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 2, 0, skeintest.Settings{"proxy-timeout": "600000"})
	c := dial(t, cluster.Owner("b").ProxyAddr())
	cluster.Owner("a").Kill()
	c.send("SET a old")
	c.Conn.(*net.TCPConn).CloseWrite()
	if got := c.next(); got != "closed" && !matches(got, "CLUSTERDOWN ...") {
		t.Errorf("got %q", got)
	}
}

func TestQueuedCommandsCountAgainstTheQueryLimit(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 2, 0, skeintest.Settings{"client-query-buffer-limit": "1mb"})
	c := dial(t, cluster.Owner("b").ProxyAddr())
	c.want("MULTI", "OK")
	for range 30 {
		c.do("SET a " + strings.Repeat("x", 50_000))
	}
	c.want("DISCARD", "closed")
}

func TestRenamedCommandIsForwarded(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 2, 0, skeintest.Settings{"rename-command": "flushall wipe"})
	dial(t, cluster.Owner("b").ProxyAddr()).want("MSET a 1 b 1; FLUSHALL; DBSIZE; WIPE; DBSIZE", "OK; ERR unknown ...; 2; OK; 0")
}

// If XREAD had to be sent again with $, it would miss the entries that were added in between.
func TestBlockedStreamReadNamesTheLastID(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 2, 0)
	c, owner := dial(t, cluster.Owner("b").ProxyAddr()), dial(t, cluster.Owner("a").Addr())
	c.want("XADD a 5-1 f old", "5-1")
	c.send("XREAD BLOCK 0 STREAMS a $")
	owner.await("INFO clients", "...blocked_clients:1...")
	if sent := cluster.Owner("a").Calls("xread")[0]; sent[len(sent)-1] != "5-1" {
		t.Errorf("the owner got %q", sent)
	}
	owner.want("XADD a 6-1 f new", "6-1")
	c.hears("[[a [[6-1 [f new]]]]]")
}

func TestIndexForgetsTheKeysOfASlotThatHasLeft(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 2, 0)
	first, second := cluster.Owner("b"), cluster.Owner("a")
	c := dial(t, first.ProxyAddr())
	c.want("FT.CREATE i SCHEMA t TAG; HSET a t x; HSET {a}kept t x", "OK; 1; 1")
	cluster.MoveSlots(15495, 15495, first)
	c.want("DEL a", "1")
	cluster.MoveSlots(15495, 15495, second)
	c.await("FT.SEARCH i @t:{x} NOCONTENT", "[1 {a}kept]")
	c.await("FT.INFO i", "... num_docs 1 ...")
}

// A client that got the invalidation first would cache the old value for ever.
func TestInvalidationDoesNotOvertakeItsReply(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 3, 0)
	c, owner := dial(t, cluster.Owner("b").ProxyAddr()), dial(t, cluster.Owner("a").Addr())
	c.want("MSET a old c old; HELLO 3; CLIENT TRACKING ON", "OK; ...")
	cluster.Owner("c").Delay("mget", 300*time.Millisecond, 1) // a delay does not apply to a node's link to itself
	c.send("MGET a c")
	owner.await("INFO stats", "...tracking_total_keys:1...")
	owner.want("SET a new", "OK")
	for _, want := range []string{"[old old]", "[invalidate [a]]"} {
		got := c.next()
		for got == "OK" || got == "[invalidate nil]" { // a slow node makes the client drop its whole cache
			got = c.next()
		}
		if got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
}

func TestClientCommandThatMissesAShardIsNoSuccess(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 2, 0, skeintest.Settings{"user": "app on >app ~* +@all"})
	c := dial(t, cluster.Owner("b").ProxyAddr())
	dial(t, cluster.Owner("a").Addr()).want("ACL SETUSER app -client", "OK")
	c.await("AUTH app app; CLIENT LIST; CLIENT KILL ADDR 127.0.0.1:1; CLIENT PAUSE 0", "OK; NOPERM ...; NOPERM ...; NOPERM ...")
	dial(t, cluster.Owner("b").Addr()).want("CONFIG SET proxy-timeout 100", "OK")
	dial(t, cluster.Owner("a").Addr()).want("ACL SETUSER app +client", "OK")
	cluster.Owner("a").Delay("client", time.Hour, -1)
	c.want("CLIENT PAUSE 0", "ERR The command has run on some nodes only...")
}

// The transaction's other keys may still be at the source, so a key that has moved ahead cannot be watched.
func TestWatchWaitsForTheEndOfAMove(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 2, 0)
	c := dial(t, cluster.Owner("b").ProxyAddr())
	c.want("SET a 1", "OK")
	halfMove(t, cluster, "a")
	c.want("GET a", "1")
	dial(t, cluster.Owner("b").Addr()).want("CONFIG SET proxy-timeout 100", "OK")
	c.want("WATCH a", "CLUSTERDOWN The command was not run...")
}

func TestUserThatOneShardLacksGetsNoPartialResult(t *testing.T) {
	t.Parallel()
	home := skeintest.Cluster(t, 2, 0, skeintest.Settings{"proxy-timeout": "200"}).Owner("b")
	c, direct := dial(t, home.ProxyAddr()), dial(t, home.Addr())
	direct.want("ACL SETUSER app on >app ~* +@all; SET b kept", "OK; OK")
	c.want("AUTH app app", "OK")
	for _, command := range []string{"FLUSHALL", "DBSIZE", "MGET b a", "MONITOR"} {
		c.await(command, "ERR ...cannot log in as user app...")
	}
	direct.want("GET b", "kept")
}

// The shard passes the check that comes first, and then declines the command itself.
func TestFlushThatMissesAShardIsNoSuccess(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 2, 0, skeintest.Settings{"proxy-timeout": "200"})
	cluster.Owner("a").Fail("flushall", "TRYAGAIN later", -1)
	labtest.Eventually(t, func() string { // on a slow machine, the check may time out too
		if got := dial(t, cluster.Owner("b").ProxyAddr()).do("FLUSHALL"); !matches(got, "CLUSTERDOWN ...on some shards only...") {
			return got
		}
		return ""
	})
}

func TestScanDoesNotSkipKeysThatHaveMovedAhead(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 2, 0)
	c := dial(t, cluster.Owner("b").ProxyAddr())
	c.want("SET a 1", "OK")
	halfMove(t, cluster, "a")
	for _, refusal := range []string{"TRYAGAIN later", "ERR no"} {
		cluster.Owner("b").Fail("scan", refusal, 1)
		c.want("SCAN 15495", "[15496 [a]]")
	}
}

// Programs repeat WAIT until the count is high enough.
func TestWaitCountsNoReplicaWhileItsLinkIsRefused(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 2, 1)
	c, owner := dial(t, cluster.Owner("b").ProxyAddr()), dial(t, cluster.Owner("a").Addr())
	c.want("SELECT 1; SET a 1", "OK; OK")
	owner.want("ACL SETUSER default -select", "OK")
	c.want("WAIT 1 0", "0")
	owner.want("ACL SETUSER default +select", "OK")
	c.want("WAIT 1 0", "1")
}

// A WAIT at a node that has become a replica says nothing about the client's writes.
func TestFormerPrimaryConfirmsNoWrite(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 2, 1)
	c := dial(t, cluster.Owner("b").ProxyAddr())
	c.want("SET a 1; WAIT 1 0", "OK; 1")
	cluster.Owner("a").Replicas()[0].Failover()
	c.want("WAIT 1 0", "0")
}
