package proxy_test

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/skeindb/skein/internal/tools/backup"
	"github.com/skeindb/skein/internal/tools/clusteradmin"
	"github.com/skeindb/skein/internal/tools/importer"
	"github.com/skeindb/skein/internal/tools/restorer"
	"github.com/skeindb/skein/skeintest"
)

func run(cmd *cobra.Command, args ...string) error {
	cmd.SetArgs(args)
	cmd.SetIn(strings.NewReader(""))
	cmd.SetOut(io.Discard)
	cmd.SetErr(io.Discard)
	return cmd.Execute()
}

func must(t *testing.T, cmd *cobra.Command, args ...string) {
	t.Helper()
	if err := run(cmd, args...); err != nil {
		t.Fatalf("%s %v: %v", cmd.Name(), args, err)
	}
}

func inDB1(t *testing.T, n *skeintest.Node) *conn {
	t.Helper()
	c := dial(t, n.ProxyAddr())
	c.want("SELECT 1", "OK")
	return c
}

const (
	fill = `EVAL "for i = 1, 100 do redis.call('INCR', 'job:' .. i) end" 0`
	sum  = `EVAL "local n = 0 for i = 1, 100 do n = n + redis.call('GET', 'job:' .. i) end return n" 0`
)

func TestUnshardedDatabaseIsLikeOneServer(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 3, 1)
	nodes := cluster.Nodes()
	cluster.Unshard(1)
	for _, n := range []*skeintest.Node{nodes[0], nodes[5]} {
		c := inDB1(t, n)
		for _, row := range [][2]string{
			{"FLUSHDB; WATCH a c; MULTI; MSET a 1 b 2; RENAME b c; COPY c {x}d; DBSIZE; EXEC", "...; [OK OK 1 3]"},
			{"KEYS {x}*; SCAN 0 MATCH c", "[{x}d]; [0 [c]]"},
			{"RPUSH l c a; SORT l BY * GET * STORE s; BLMOVE s l LEFT LEFT 0", "2; 2; 1"},
			{"MOVE a 0; COPY a a DB 0; PINDB 1 5", "ERR Keys cannot ...; ERR Keys cannot ...; ERR PINDB is only ..."},
			{"TS.CREATE t LABELS k v; TS.CREATE u; TS.CREATERULE t u AGGREGATION sum 10; TS.MADD t 1 5 t 11 1; TS.GET u; TS.QUERYINDEX k=v", "...; [0 5]; [t]"},
			{"SELECT 0; GET a; MULTI; SELECT 1; MGET a c; EXEC", "OK; nil; ...; [OK [1 2]]"},
			{fill + "; " + sum + "; WAIT 1 0", "nil; 100; 1"},
		} {
			c.want(row[0], row[1])
		}
	}
	owner, other := dial(t, nodes[0].Addr()), dial(t, nodes[2].Addr())
	owner.want(`EVAL "redis.call('SELECT', 1) return redis.call('SET', KEYS[1], 7)" 1 b; SELECT 1; GET b`, "OK; OK; 7")
	other.want("SELECT 1; GET a; CLUSTER KEYSLOT a; PSYNC ? -1", "OK; MOVED 0 ...; 0; NOMASTERLINK This cluster has unsharded ...")
	owner.want("CLUSTER SETSLOT 0 MIGRATING "+other.do("CLUSTER MYID"), "ERR Slot 0 holds the unsharded database 1...")
	dial(t, nodes[3].Addr()).want("READONLY; SELECT 1; LRANGE s 0 -1", "OK; OK; [2]")
}

func TestUnshardedDatabaseMovesAndFailsOver(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 3, 1)
	nodes := cluster.Nodes()
	cluster.Unshard(1)
	c, waiter := inDB1(t, nodes[2]), inDB1(t, nodes[2])
	waiter.send("BLPOP a b 0")
	rounds, stop := 0, make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for !t.Failed() {
			rounds++
			c.want(fill+"; DBSIZE", "nil; 100")
			select {
			case <-stop:
				return
			case <-time.After(time.Millisecond):
			}
		}
	})
	err := run(clusteradmin.Command(), "move", "--yes", nodes[0].Addr(), "--database", "1", "--to", nodes[1].Addr())
	close(stop)
	if wg.Wait(); err != nil {
		t.Fatal(err)
	}
	c.want("RPUSH b x", "1")
	waiter.hears("[b x]")
	nodes[4].Restart() // with a full sync
	nodes[1].Kill()
	c.want(sum, fmt.Sprint(100*rounds))
}

func TestUnshardedDatabaseSurvivesRestarts(t *testing.T) {
	t.Parallel()
	for _, preamble := range []string{"yes", "no"} {
		cluster := skeintest.Cluster(t, 3, 0, skeintest.Settings{"appendonly": "yes", "appendfsync": "always", "aof-use-rdb-preamble": preamble})
		nodes := cluster.Nodes()
		cluster.Unshard(1)
		c := inDB1(t, nodes[1])
		c.want(fill, "nil")
		nodes[0].Restart()
		c.want(sum+"; BGREWRITEAOF", "100; Background ...")
		c.await("INFO persistence", "...aof_rewrite_in_progress:0...aof_rewrite_scheduled:0...")
		nodes[0].Restart()
		c.want(sum, "100")
	}
}

func TestRuleChangesOnlyWhileEmpty(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 3, 0, skeintest.Settings{"cluster-databases": "2"}).Nodes()
	c, first, last := inDB1(t, nodes[1]), dial(t, nodes[0].Addr()), dial(t, nodes[2].Addr())
	c.want("SET a 1", "OK")
	if err := run(clusteradmin.Command(), "unshard", "--yes", nodes[0].Addr(), "1"); err == nil || !strings.Contains(err.Error(), "has keys") {
		t.Errorf("unshard of a database with keys: %v", err)
	}
	first.want("SELECT 1; GET b; CLUSTER UNSHARD SET 1 2 0; CLUSTER UNSHARD HOLD 1; SET b 1", "OK; nil; ERR ...not held...; 2; TRYAGAIN ...")

	// A rule that one node gets spreads, and a node that cannot follow it keeps its keys.
	first.want("CLUSTER UNSHARD SET 1 2 0", "OK")
	last.await("SELECT 1; GET a; DBSIZE", "OK; CLUSTERDOWN Database 1 ...; 1")
	first.want("CLUSTER MIGRATESLOTS SLOTSRANGE 0 0 NODE "+last.do("CLUSTER MYID"), "ERR ...has not confirmed them...")
	last.await("FLUSHDB; GET a", "OK; MOVED 0 ...")

	nodes[2].Restart() // without data files
	dial(t, nodes[2].Addr()).await("INFO cluster", "...unsharded_databases:db1=0...")
	must(t, clusteradmin.Command(), "unshard", "--yes", "--undo", nodes[0].Addr(), "1")
	c.want("MSET a 1 b 2; RENAME a b", "OK; CROSSSLOT ...unsharded database...")
}

func TestToolsKnowUnshardedDatabases(t *testing.T) {
	t.Parallel()
	origin, cluster, restored, dir := skeintest.Server(t), skeintest.Cluster(t, 3, 0), skeintest.Cluster(t, 2, 0).Nodes()[0], t.TempDir()
	seed := cluster.Nodes()[0]
	cluster.Unshard(2)
	cluster.Unshard(1)
	dial(t, origin.Addr()).want(fill, "nil")
	must(t, importer.Command(), "--now", "--hold", "1s", "--stopped", "redis://"+origin.Addr()+"/0", "redis://"+seed.Addr()+"/1")
	inDB1(t, seed).want(sum+"; INFO cluster", "100; ...db1=5461,db2=0...")
	must(t, backup.Command(nil), seed.Addr(), dir)
	dial(t, restored.Addr()).want("CONFIG SET maxmemory 1gb", "OK") // so the other shard has more room, whatever their buffers hold
	must(t, restorer.Command(nil), "--yes", dir, restored.Addr())
	inDB1(t, restored).want(sum+"; INFO cluster", "100; ...db1=8192,db2=8193...")
}

// whileChanging repeats commands until change returns.
func (c *conn) whileChanging(commands, want string, change func()) {
	var wg sync.WaitGroup
	var stop atomic.Bool
	defer wg.Wait()
	defer stop.Store(true)
	wg.Go(func() {
		for !stop.Load() && !c.t.Failed() {
			c.want(commands, want)
		}
	})
	change()
}

func TestTransactionWithoutKeysFollowsItsDatabase(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 3, 0)
	nodes := cluster.Nodes()
	cluster.Unshard(1)
	inDB1(t, nodes[2]).whileChanging("MULTI; "+fill+"; DBSIZE; EXEC", "...; [nil 100]", func() {
		for _, to := range []int{1, 2, 0} {
			cluster.MoveSlots(0, 0, nodes[to])
		}
	})
}

func TestScriptWithoutKeysFollowsAFailover(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 1, 2).Nodes()
	dial(t, nodes[2].ProxyAddr()).whileChanging(fill, "nil", func() {
		nodes[1].Failover()
		nodes[0].Failover()
	})
}

func TestWatchNoticesThatTheDatabaseWasAway(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 3, 0)
	nodes := cluster.Nodes()
	cluster.Unshard(1)
	c := inDB1(t, nodes[2])
	c.want("WATCH lock", "OK")
	cluster.MoveSlots(0, 0, nodes[1])
	inDB1(t, nodes[2]).want("SET lock theirs", "OK")
	cluster.MoveSlots(0, 0, nodes[0])
	c.want("MULTI; SET lock mine; EXEC; GET lock", "OK; QUEUED; nil; theirs")
	c.want("WATCH lock; MULTI; DEL lock; EXEC", "...; [1]")
}

func TestFunctionsFollowAMovedDatabase(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 3, 0)
	nodes := cluster.Nodes()
	cluster.Unshard(1)
	dial(t, nodes[0].Addr()).want(`FUNCTION LOAD "#!lua name=l\nredis.register_function('f', function() return 7 end)"`, "l")
	must(t, clusteradmin.Command(), "move", "--yes", nodes[0].Addr(), "--database", "1", "--to", nodes[1].Addr())
	inDB1(t, nodes[2]).want("FCALL f 0", "7")
}

func TestUnshardedDatabaseSyncsOverTwoConnections(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 2, 1, skeintest.Settings{"repl-rdb-channel": "yes"}).Nodes()
	must(t, clusteradmin.Command(), "unshard", "--yes", nodes[0].Addr(), "1", "--to", nodes[0].Addr())
	c := inDB1(t, nodes[0])
	c.want("SET a 1", "OK")
	dial(t, nodes[3].Addr()).want("CLUSTER REPLICATE "+dial(t, nodes[0].Addr()).do("CLUSTER MYID"), "OK")
	c.want("WAIT 2 0", "2")
}
