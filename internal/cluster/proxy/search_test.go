package proxy_test

import (
	"testing"
	"time"

	"github.com/skeindb/skein/skeintest"
)

func TestSearchInShardedAndUnshardedDatabases(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 3, 1)
	cluster.Unshard(1)
	c := inDB1(t, cluster.Nodes()[5])
	for _, row := range [][2]string{{"1", "...; [0 [1 a]]"}, {"0", "...; [0 ERR Can not run multi sharded ..."}} {
		c.want("SELECT "+row[0]+"; FT._LIST; HSET a n 1; FT.CREATE i SCHEMA n NUMERIC; HSET b n 2; HSET c n 3", "OK; []; 1; OK; 1; 1")
		c.want("FT.SEARCH i * SORTBY n DESC LIMIT 0 2", "[3 c [n 3] b [n 2]]")
		c.want("MULTI; HSET a n 9; FT.SEARCH i * FILTER n 9 9 NOCONTENT; EXEC", row[1])
	}
	c.want("FLUSHDB; FT._LIST; SELECT 1; FT.DROPINDEX i DD; DBSIZE", "OK; []; OK; OK; 0")
	c.want("MULTI; FT.CREATE i SCHEMA n TAG; EXEC; FT.SEARCH i *; FLUSHDB; FT._LIST", "...; [OK]; [0]; OK; []")
}

func TestQueriesWaitForAMissingShard(t *testing.T) {
	t.Parallel()
	for query, want := range map[string]string{"TS.QUERYINDEX l=v": "[{b}s]", "FT.SEARCH i *": "[1 b [n 1]]"} {
		cluster := skeintest.Cluster(t, 3, 0, skeintest.Settings{"cluster-require-full-coverage": "no"})
		here, other := cluster.Owner("b"), cluster.Owner("a")
		c := dial(t, here.ProxyAddr())
		c.want("FT.CREATE i SCHEMA n NUMERIC; HSET b n 1; TS.ADD {b}s 1 1 LABELS l v", "OK; 1; 1")
		other.Kill()
		admin := dial(t, here.Addr())
		admin.want("CONFIG SET proxy-timeout 20", "OK")
		c.await(query, "CLUSTERDOWN ... a slot was not served within proxy-timeout: The command needs all shards...")
		admin.want("CONFIG SET proxy-timeout 600000", "OK")
		c = dial(t, here.ProxyAddr())
		c.send(query + "; DEL b {b}s")
		other.Restart()
		c.hears(want)
		c.hears("2")
	}
}

func TestRepeatedQueriesSpareTheHealthyShards(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 3, 0, skeintest.Settings{"cluster-require-full-coverage": "no"})
	c, healthy := dial(t, cluster.Owner("b").Addr()), dial(t, cluster.Owner("c").Addr())
	cluster.Owner("a").Kill()
	for range 5 {
		c.want("TS.QUERYINDEX l=v", "CLUSTERDOWN The command needs all shards...")
	}
	healthy.want("INFO commandstats", "...searchshard:calls=1,...")
}

func TestCommandThatWaitsForAShardHoldsUpNoOtherClient(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ db, command, want string }{
		{"0", "TS.QUERYINDEX l=v", "[]"},
		{"0", "FT.CREATE i SCHEMA n NUMERIC", "OK"},
		{"1", "FT.CREATE i SCHEMA n NUMERIC", "OK"},
		{"1", "FT.SEARCH missing *", "...no such index"},
	} {
		cluster := skeintest.Cluster(t, 2, 1, skeintest.Settings{"cluster-node-timeout": "600000", "proxy-timeout": "600000"})
		home, other := cluster.Owner("b"), cluster.Owner("a")
		cluster.Unshard(1) // on the first shard, which is home
		entry := home.Replicas()[0].ProxyAddr()
		c := dial(t, entry)
		c.want("SELECT "+tt.db, "OK")
		other.Pause()
		c.send(tt.command)
		for range 64 { // some of them share a lane with c
			dial(t, entry).want("SELECT "+tt.db+"; SET b 1", "OK; OK")
		}
		other.Resume()
		c.hears(tt.want)
	}
}

func TestQueryOfUnshardedDatabaseNeedsNoOtherShard(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 3, 0, skeintest.Settings{"cluster-require-full-coverage": "no"})
	home := cluster.Owner("b")
	cluster.Unshard(1) // on the first shard, which is home
	c := dial(t, home.ProxyAddr())
	c.want("SELECT 1; FT.CREATE i SCHEMA n NUMERIC; HSET a n 1; TS.ADD s 1 1 LABELS l v", "OK; OK; 1; 1")
	cluster.Owner("a").Kill()
	c.want("FT.SEARCH i *; TS.QUERYINDEX l=v", "[1 a [n 1]]; [s]")
}

func TestProxyTimeoutLimitsTheWaitForAFrozenShard(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 2, 0, skeintest.Settings{"cluster-node-timeout": "600000", "proxy-timeout": "200"})
	here, other := cluster.Owner("b"), cluster.Owner("a")
	other.Pause()
	defer other.Resume()
	dial(t, here.ProxyAddr()).want("TS.QUERYINDEX l=v", "CLUSTERDOWN ... within proxy-timeout...")
}

func TestSearchCommandsWaitForAPauseBeyondProxyTimeout(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 1, 1, skeintest.Settings{"proxy-timeout": "2000"})
	primary := cluster.Owner("b")
	admin, c := dial(t, primary.Addr()), dial(t, primary.Replicas()[0].ProxyAddr())
	admin.want("CLIENT PAUSE 600000 WRITE", "OK")
	c.send("FT.CREATE i SCHEMA n NUMERIC")
	time.Sleep(3 * time.Second)
	admin.want("CLIENT UNPAUSE", "OK")
	c.hears("OK")
}
