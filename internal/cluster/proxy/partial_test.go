package proxy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/skeintest"
)

// An error says that nothing was written. So if only a part was, the proxy port closes the connection.
// A client that sends the command again then gets an error.
func TestWriteThatRanInPartGetsNoReply(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ queued, last, reply, b string }{
		{"PING", "MSET b new a new", "closed", "new"},
		{"PING", "MSET a new b new", "closed", "new"},
		{"PING", "DEL b a", "closed", "nil"},
		{"PING", "MSET a new d new", "NOREPLICAS...", "old"},
		{"MULTI; SET b new; SET a new", "EXEC", "closed", "new"},
		{"MULTI; SET b new; PING; SET a new", "EXEC", "closed", "new"},
		{"MULTI; MSET b new a new", "EXEC", "closed", "new"},
		{"MULTI; SET a new; PING; SET b new", "EXEC", "EXECABORT...", "old"},
		{"WATCH b; MULTI; SET b new; SET a new", "EXEC", "closed", "new"},
		{"WATCH a; MULTI; SET b new; SET a new", "EXEC", "EXECABORT...", "old"},
		{"PING", "FLUSHALL", "NOREPLICAS...", "nil"},
	} {
		t.Run(tt.queued+"; "+tt.last, func(t *testing.T) {
			cluster := skeintest.Cluster(t, 2, 0, skeintest.Settings{"proxy-split-multi": "watched"})
			home := cluster.Owner("b")
			direct, refusing := dial(t, home.Addr()), dial(t, cluster.Owner("a").Addr())
			refusing.want("CONFIG SET min-replicas-to-write 1", "OK")
			direct.want("SET b old", "OK")
			c := dial(t, home.ProxyAddr())
			c.do(tt.queued)
			if reply, b := c.do(tt.last), direct.do("GET b"); !matches(reply, tt.reply) || b != tt.b {
				t.Errorf("%+v: the reply is %q, and b is %s", tt, reply, b)
			}
			if tt.reply != "closed" {
				return
			}

			direct.want("SET b old", "OK")
			c = dial(t, home.ProxyAddr())
			c.want(tt.queued+"; "+tt.last+"; GET b", "...NOREPLICAS...; old")

			refusing.want("CONFIG SET min-replicas-to-write 0; SET a 1; SET {a}ttl 1 EX 9000", "OK; OK; OK")
			c.want("MULTI; INCR a; DEL b; EXEC; MULTI; INCR {a}ttl; DEL b; EXEC; TTL a", "...[2 1]; ...[2 0]; -1")
		})
	}
}

func TestOneShardsRefusalIsNotHidden(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 2, 0, skeintest.Settings{"cluster-databases": "2"})
	c, other := dial(t, cluster.Owner("b").ProxyAddr()), dial(t, cluster.Owner("a").Addr())
	for _, admin := range []*conn{dial(t, cluster.Owner("b").Addr()), other} {
		admin.want("ACL SETUSER app on >p ~* &* +@all", "OK")
	}
	c.want("AUTH app p; SET a 1", "OK; OK")
	for _, command := range []string{"MGET b a", "EXISTS b a", "DBSIZE", "KEYS *", "SCAN 0", "RANDOMKEY", "WAIT 0 1", "FLUSHDB", "BLPOP b a 0"} {
		other.want("ACL SETUSER app +@all -"+strings.Fields(command)[0], "OK")
		c.want(command, "NOPERM...")
	}
	other.want("ACL SETUSER app +@all -select", "OK")
	c.want("SELECT 1; SET a 1; DBSIZE", "OK; ERR ...NOPERM...; ERR ...NOPERM...")
}

func TestCommandsForAllShardsFailWhileOneIsDown(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 3, 0, skeintest.Settings{"proxy-timeout": "100", "cluster-require-full-coverage": "no"})
	home := cluster.Owner("b")
	c, direct := dial(t, home.ProxyAddr()), dial(t, home.Addr())
	direct.want("SET b kept", "OK")
	cluster.Owner("a").Kill()
	for _, command := range []string{"FLUSHALL", "KEYS *", "DBSIZE", "SCAN 15495", "MGET b a"} {
		c.want(command, "CLUSTERDOWN...")
	}
	direct.want("GET b", "kept")
}

func TestAbandonedTransactionWritesNothing(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 2, 0)
	first, second := cluster.Owner("b"), cluster.Owner("a")
	c, other := dial(t, first.ProxyAddr()), dial(t, first.ProxyAddr())
	c.want("MULTI; SET a 1; DISCARD; EXEC; DISCARD; MULTI; EXEC", "OK; QUEUED; OK; ERR EXEC without MULTI; ERR DISCARD without MULTI; OK; []")
	c.want("MULTI; MULTI; WATCH a; DISCARD", "OK; ERR ...nested; ERR WATCH inside...; OK")
	c.want("MULTI; SET a 1; SAVE; EXEC", "OK; QUEUED; ERR ...; EXECABORT...")
	c.want("MULTI; SET a 1; ACL WHOAMI; EXEC", "OK; QUEUED; ERR ...; EXECABORT...")
	c.want("WATCH a b; WATCH a; WATCH b; WATCH {a}2", "CROSSSLOT...; OK; CROSSSLOT...; OK")
	other.want("SET {a}2 changed", "OK")
	c.want("MULTI; SET a 1; EXEC; GET a", "OK; QUEUED; nil; nil")

	// The new owner of a slot knows nothing of the watches.
	c.want("WATCH a", "OK")
	cluster.MoveSlots(15495, 15495, first)
	other.want("SET a changed", "OK")
	c.want("MULTI; SET a 1; EXEC; GET a", "OK; QUEUED; nil; changed")

	// A missing key of an open slot cannot be watched, so the transaction must fail.
	owner := dial(t, first.Addr())
	c.want("WATCH a", "OK")
	owner.want("CLUSTER SETSLOT 15495 MIGRATING "+dial(t, second.Addr()).do("CLUSTER MYID"), "OK")
	c.want("WATCH {a}new", "OK")
	owner.want("CLUSTER SETSLOT 15495 STABLE", "OK")
	owner.await("SET {a}new 1", "OK")
	c.want("MULTI; SET a 1; EXEC; GET a", "OK; QUEUED; nil; changed")
}

// halfMove moves one key of the slot of "a" to the owner of "b", and leaves the slot open.
func halfMove(t *testing.T, cluster *skeintest.Nodes, key string) {
	from, to := dial(t, cluster.Owner("a").Addr()), dial(t, cluster.Owner("b").Addr())
	to.want("CLUSTER SETSLOT 15495 IMPORTING "+from.do("CLUSTER MYID"), "OK")
	from.want("CLUSTER SETSLOT 15495 MIGRATING "+to.do("CLUSTER MYID"), "OK")
	from.want("MIGRATE "+strings.Replace(cluster.Owner("b").Addr(), ":", " ", 1)+" "+key+" 0 60000", "OK")
}

func TestReadsSeeBothHalvesOfAMovingSlot(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 2, 0)
	c := dial(t, cluster.Owner("b").ProxyAddr())
	c.want("TS.CREATE {a}1 LABELS l v; TS.CREATE {a}2 LABELS l v", "OK; OK")
	halfMove(t, cluster, "{a}1")
	c.want("DBSIZE; KEYS *1; KEYS *2; TS.QUERYINDEX l=v", "2; [{a}1]; [{a}2]; [{a}1 {a}2]")
}

func TestSplitWriteThatHasBegunIsNotGivenUp(t *testing.T) {
	t.Parallel()
	for _, write := range []string{"MSET b 1 a 1", "MULTI; SET b 1; SET a 1; EXEC"} {
		t.Run(write, func(t *testing.T) {
			t.Parallel()
			cluster := skeintest.Cluster(t, 2, 0, skeintest.Settings{"proxy-split-multi": "yes", "enable-debug-command": "yes", "cluster-node-timeout": "60000"})
			c, busy := dial(t, cluster.Owner("b").ProxyAddr()), dial(t, cluster.Owner("a").Addr())
			c.want("GET a", "nil")
			busy.send("DEBUG SLEEP 1.5")
			time.Sleep(100 * time.Millisecond)

			c.send(write)
			dial(t, cluster.Owner("b").Addr()).await("GET b", "1")
			time.Sleep(700 * time.Millisecond)
			c.Close()
			busy.hears("OK")
			busy.await("GET a", "1")
		})
	}
}

func TestWorkersKeepTheirWaitForADeadShard(t *testing.T) {
	t.Parallel()
	const timeout = 300 * time.Millisecond
	cluster := skeintest.Cluster(t, 3, 0, skeintest.Settings{"proxy-timeout": "300", "cluster-require-full-coverage": "no", "cluster-node-timeout": "1000"})
	front := cluster.Owner("b")
	c := dial(t, front.ProxyAddr())
	cluster.Owner("a").Kill()
	dial(t, front.Addr()).await("CLUSTER NODES", "...master,fail ...")
	c.want("GET a", "CLUSTERDOWN...")

	for _, command := range []string{"BLPOP a 0", "WATCH a", "XREAD BLOCK 0 STREAMS a $"} {
		began := time.Now()
		dial(t, front.ProxyAddr()).want(command, "CLUSTERDOWN...")
		if waited := time.Since(began); waited < timeout {
			t.Errorf("%s has waited only for %v", command, waited)
		}
	}
}
