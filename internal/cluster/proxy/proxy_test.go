package proxy_test

import (
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/skeintest"
)

// With three shards, the key b is on the first, c on the second and a, in slot 15495, on the third.

type conn struct {
	t *testing.T
	net.Conn
	in *resp.Reader
}

func dial(t *testing.T, addr string) *conn {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	c.SetDeadline(time.Now().Add(time.Minute))
	t.Cleanup(func() { c.Close() })
	return &conn{t, c, resp.NewReader(c)}
}

// send writes inline commands that are separated by semicolons, as one pipeline.
func (c *conn) send(commands string) {
	io.WriteString(c, strings.ReplaceAll(commands, ";", "\r\n")+"\r\n")
}

func (c *conn) next() string {
	r, err := c.in.Next()
	if e, ok := err.(net.Error); ok && e.Timeout() {
		return "timeout"
	} else if err != nil {
		return "closed"
	}
	return show(r)
}

func show(r resp.Reply) string {
	if r.Null {
		return "nil"
	}
	if !strings.Contains("*%>~", string(r.Kind)) {
		return r.Text()
	}
	var parts []string
	for _, e := range r.Elems {
		parts = append(parts, show(e))
	}
	return "[" + strings.Join(parts, " ") + "]"
}

func (c *conn) do(commands string) string {
	c.send(commands)
	var got []string
	for range strings.SplitSeq(commands, ";") {
		got = append(got, c.next())
	}
	return strings.Join(got, "; ")
}

// matches compares with a text in which ... stands for anything.
func matches(got, want string) bool {
	return regexp.MustCompile("(?s)^" + strings.ReplaceAll(regexp.QuoteMeta(want), `\.\.\.`, ".*") + "$").MatchString(got)
}

func (c *conn) want(commands, want string) {
	c.t.Helper()
	if got := c.do(commands); !matches(got, want) {
		c.t.Errorf("%.200s: got %.300q, want %.300q", commands, got, want)
	}
}

func (c *conn) hears(want string) {
	c.t.Helper()
	if got := c.next(); !matches(got, want) {
		c.t.Errorf("got %.300q, want %.300q", got, want)
	}
}

func (c *conn) await(commands, want string) {
	c.t.Helper()
	for got := ""; !matches(got, want); time.Sleep(2 * time.Millisecond) {
		if got = c.do(commands); got == "timeout" || strings.HasSuffix(got, "; timeout") || got == "closed" {
			c.t.Fatalf("%s never gave %q, and ended with %q", commands, want, got)
		}
	}
}

func (c *conn) scan() (keys []string) {
	for cursor := "0"; ; {
		f := strings.Fields(strings.NewReplacer("[", "", "]", "").Replace(c.do("SCAN " + cursor)))
		if _, err := strconv.Atoi(f[0]); err != nil {
			c.t.Fatal(f)
		}
		if cursor, keys = f[0], append(keys, f[1:]...); cursor == "0" {
			return slices.Sorted(slices.Values(keys))
		}
	}
}

func TestCommandsCoverTheCluster(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 3, 1, skeintest.Settings{"cluster-databases": "2"}).Nodes()
	for _, n := range []*skeintest.Node{nodes[0], nodes[4]} {
		c := dial(t, n.ProxyAddr())
		for _, row := range [][2]string{
			{"FLUSHALL; RANDOMKEY; SET a 1; SET b 2; INCR a; GET c; GET b; WAIT 1 0", "OK; nil; OK; OK; 2; nil; 2; 1"},
			{"MSET c 3 a 4; MGET a x b a c; EXISTS a a b x; DBSIZE; KEYS c*", "OK; [4 nil 2 4 3]; 3; 3; [c]"},
			{"INFO", "...redis_mode:standalone...role:master...cluster_enabled:0...db0:keys=3,..."},
			{"ROLE; HELLO; CLUSTER SLOTS", "[master ...mode standalone role master...cluster support disabled"},
			{"SELECT 1; GET a; SELECT 0; GET a", "OK; nil; OK; 4"},
			{"MULTI; SELECT 1; SET a x; EXEC; GET a; RESET; GET a", "OK; QUEUED; QUEUED; [OK OK]; x; RESET; 4"},
			{"MSET a 1 b; GET; NOPE; GET a b", "ERR wrong ...; ERR wrong ...; ERR unknown ...; ERR wrong ..."},
			{"RENAME a b; MSETNX x 1 y 1; BLMOVE a b LEFT LEFT 0", "CROSSSLOT ...; CROSSSLOT ...; CROSSSLOT ..."},
			{"MULTI; INCR a; INCR b; EXEC; GET a", "OK; QUEUED; QUEUED; CROSSSLOT ...proxy-split-multi; 4"},
			{"MULTI; INCR a; NOPE; EXEC; MULTI; EXEC", "OK; QUEUED; ERR ...; EXECABORT ...; OK; []"},
			{"WATCH a; INCR a; MULTI; INCR a; EXEC", "OK; 5; OK; QUEUED; nil"},
			{"WATCH a; MULTI; INCR a; PING; EXEC", "OK; OK; QUEUED; QUEUED; [6 PONG]"},
			{`EVAL "redis.call('INCR', KEYS[1]) return {err='TRYAGAIN x'}" 1 a; GET a`, "TRYAGAIN x; 7"},
			{"SCRIPT FLUSH; EVALSHA $ 1 a", "OK; NOSCRIPT ..."},
			{`EVAL "return 1" 1 c; EVALSHA $ 1 b; SCRIPT EXISTS $ 0`, "1; 1; [1 0]"},
			{"MULTI; EVALSHA $ 1 a; EXEC; SCRIPT KILL", "OK; QUEUED; [1]; NOTBUSY ..."},
			{`FUNCTION LOAD "#!lua name=l\nredis.register_function('f', function() return 7 end)"; FCALL f 1 a; FCALL f 1 b; FUNCTION DELETE l`, "l; 7; 7; OK"},
			{"DEL a b c x; BLPOP a b 0.01; BLPOP a 0.01; BLPOP a b x", "3; nil; nil; ERR timeout ..."},
			{"RPUSH c 1 2; BLMPOP 0 2 a c RIGHT COUNT 2", "2; [c [2 1]]"},
			{"PSYNC ? -1; SWAPDB 0 1", "ERR The proxy port does not ...; ERR The proxy port does not ..."},
			{"ZADD a 1 m; HELLO 3; ZRANGE a 0 0 WITHSCORES", "1; ...; [[m 1]]"},
		} {
			c.want(strings.ReplaceAll(row[0], "$", "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"), row[1])
		}
		c.send("CLIENT REPLY SKIP; INCR c; INCR c")
		c.hears("2")
	}
	dial(t, nodes[0].Addr()).want("GET a; CLUSTER FORWARD HELLO default 0 s", "MOVED ...; ERR CLUSTER FORWARD is only ...")
}

func TestOneShardActsAsOneServer(t *testing.T) {
	t.Parallel()
	for _, n := range skeintest.Cluster(t, 1, 1).Nodes() {
		c := dial(t, n.ProxyAddr())
		c.want("SELECT 5; WATCH a b; MULTI; FLUSHDB; SET a 1; RENAME a b; DBSIZE; EXEC", "...; [OK OK OK 1]")
		c.want(`EVAL "redis.call('RPUSH', 'x', 1) return redis.call('DEL', 'a', 'b')" 0; BLMOVE x y LEFT LEFT 0`, "1; 1")
	}
}

func TestSplitMulti(t *testing.T) {
	t.Parallel()
	c := dial(t, skeintest.Cluster(t, 3, 0, skeintest.Settings{"proxy-split-multi": "yes"}).Nodes()[0].ProxyAddr())
	c.want("MULTI; INCR a; INCR b; INCR a; MGET a b; DBSIZE; UNWATCH; LPOP a; EXEC", "...; [1 1 2 [2 1] 2 OK WRONGTYPE ...]")
	c.want("WATCH a; MULTI; INCR a; INCR b; EXEC; GET a", "...; CROSSSLOT ...; 2")
	c.want("MULTI; INCR a; RENAME a b; EXEC; GET a", "...; CROSSSLOT ...; 2")
}

func TestSplitMultiAfterWatch(t *testing.T) {
	t.Parallel()
	n := skeintest.Cluster(t, 3, 0, skeintest.Settings{"proxy-split-multi": "watched"}).Nodes()[0]
	for _, protocol := range []string{"2", "3"} {
		c := dial(t, n.ProxyAddr())
		c.want("HELLO "+protocol+"; FLUSHALL", "...; OK")
		c.want("WATCH a; MULTI; INCRBY b 10; INCR a; MGET b c; INCR a; EXEC", "...; [10 1 [10 nil] 2]")
		c.want("WATCH a; MULTI; INCR b; INCR c; EXEC", "...; [11 1]")
		c.want("WATCH a; INCR a; MULTI; INCR b; INCR a; EXEC; MGET a b", "...; nil; [3 11]")
		c.want("WATCH a; INCR a; MULTI; INCR b; EXEC; MGET a b", "...; nil; [4 11]")
		for _, refused := range []string{"DEL a b", "FLUSHDB", "RENAME b c"} {
			c.want("WATCH a; MULTI; INCR a; "+refused+"; EXEC; MGET a b", "...; CROSSSLOT ...; [4 11]")
		}
	}
}

func TestSwapDBWithOneShard(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 1, 1, skeintest.Settings{"appendonly": "yes"}).Nodes()
	dial(t, nodes[0].ProxyAddr()).want("SET a 1; SWAPDB 0 3; GET a", "OK; OK; nil")
	dial(t, nodes[1].ProxyAddr()).want("MULTI; SWAPDB 3 9; SET a 2; EXEC; WAITAOF 1 1 0", "...; [OK OK]; [1 1]")
	nodes[1].Restart()
	dial(t, nodes[1].Addr()).await("INFO keyspace", "...db0:keys=1,...db9:keys=1,...")
	dial(t, nodes[0].Addr()).want("SWAPDB 0 9", "ERR SWAPDB is not allowed in cluster mode")
}

func TestReplicaOfProxyPort(t *testing.T) {
	t.Parallel()
	for i, n := range skeintest.Cluster(t, 1, 1, skeintest.Settings{"repl-diskless-sync-delay": "0"}).Nodes() {
		c, replica := dial(t, n.ProxyAddr()), dial(t, skeintest.Server(t).Addr())
		c.want("INCR before; SETRANGE big 3000000 x", "...; 3000001")
		replica.want("REPLICAOF "+strings.Replace(n.ProxyAddr(), ":", " ", 1), "OK")
		replica.await("GET before; STRLEN big", fmt.Sprintf("%d; 3000001", i+1))
		c.want(fmt.Sprintf("INCR after; WAIT %d 0", i+2), fmt.Sprintf("%d; %d", i+1, i+2))
		replica.want("GET after", strconv.Itoa(i+1))
	}
}

func TestReplicaOfProxyPortKeepsKeysThatMove(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 2, 0, skeintest.Settings{"repl-diskless-sync-delay": "0", "cluster-allow-replica-migration": "no"})
	nodes := cluster.Nodes()
	cluster.MoveSlots(0, 16383, nodes[0])
	dial(t, nodes[0].ProxyAddr()).want("SET a 1; SWAPDB 0 1", "OK; ERR SWAPDB needs all nodes in one shard...")
	replica := dial(t, skeintest.Server(t).Addr())
	replica.want("REPLICAOF "+strings.Replace(nodes[0].ProxyAddr(), ":", " ", 1), "OK")
	replica.await("GET a", "1")
	dial(t, nodes[0].ProxyAddr()).want("SET a 2; WAIT 1 0", "OK; 1")
	cluster.MoveSlots(15495, 15495, nodes[1])
	replica.await("INFO replication", "...master_link_status:down...")
	replica.want("GET a", "2")
}

func TestOwnerChecksTheClientsRights(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 3, 0, skeintest.Settings{"requirepass": "secret", "user": "app on >app ~a ~b ~c +@read +@write +@transaction"}).Nodes()
	c := dial(t, nodes[0].ProxyAddr())
	c.want("GET a; AUTH app app; MSET a 1 x 1; INCR a; DBSIZE; BLPOP b c 0.02", "NOAUTH ...; OK; NOPERM ...; 1; 1; nil")
	dial(t, nodes[2].Addr()).want("AUTH secret; ACL SETUSER app -set -multi", "OK; OK")
	c.want("SET a 5; MULTI; INCR a; EXEC; GET a", "NOPERM ...; OK; QUEUED; NOPERM ...; 1")
	dial(t, nodes[1].Addr()).want("AUTH secret; ACL DELUSER app", "OK; 1")
	c.want("GET c", "ERR ...cannot log in as user app...")
}

func TestExecChecksRightsAgain(t *testing.T) {
	t.Parallel()
	n := skeintest.Cluster(t, 3, 0, skeintest.Settings{"user": "app on >app ~* +@all"}).Nodes()[0]
	c := dial(t, n.ProxyAddr())
	c.want("AUTH app app; MULTI; SET a 1", "OK; OK; QUEUED")
	dial(t, n.Addr()).want("ACL SETUSER app -set", "OK")
	c.want("EXEC; GET a", "EXECABORT ...NOPERM ...; nil")
}

func TestDeclinedCommandIsNotOvertaken(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 3, 0).Nodes()
	for _, n := range nodes[1:] {
		c := dial(t, n.ProxyAddr())
		nodes[2].Fail("rpush", "TRYAGAIN later", 2)
		c.want("RPUSH a 1; RPUSH a 2; RPUSH a 3; LPOP a 9", "1; 2; 3; [1 2 3]")
		nodes[2].Fail("rpush", "CLUSTERDOWN later", 1)
		c.want("MULTI; LPUSH a 1; RPUSH a 2; LPOP a 9; EXEC", "...; [1 2 [1 2]]")
	}
}

func TestUnknownOutcomeClosesTheConnection(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 3, 0).Nodes()
	c, owner := dial(t, nodes[0].ProxyAddr()), dial(t, nodes[2].Addr())
	nodes[2].Delay("incr", 10*time.Second, 1)
	c.send("PING; INCR a")
	for len(nodes[2].Calls("incr")) == 0 {
		time.Sleep(time.Millisecond)
	}
	owner.want("MULTI; CLIENT KILL TYPE normal; EXEC", "OK; QUEUED; [...]") // which does not wait for the command
	nodes[2].Advance(10 * time.Second)
	c.hears("PONG")
	c.hears("closed")
}

func TestWaitingIsBounded(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 3, 0, skeintest.Settings{"proxy-timeout": "100"}).Nodes()
	nodes[2].Kill()
	dial(t, nodes[0].ProxyAddr()).want("SET a 1; DBSIZE; PING", "CLUSTERDOWN The command was not run...; CLUSTERDOWN ...; PONG")
}

func TestSlotThatMovesKeyByKey(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 3, 0).Nodes()
	source, target := dial(t, nodes[2].Addr()), dial(t, nodes[1].Addr())
	source.want("SET a 1", "OK")
	target.want("CLUSTER SETSLOT 15495 IMPORTING "+source.do("CLUSTER MYID"), "OK")
	source.want("CLUSTER SETSLOT 15495 MIGRATING "+target.do("CLUSTER MYID"), "OK")
	for _, n := range nodes {
		c := dial(t, n.ProxyAddr())
		c.want("SET {a}2 1; GET a; INCR {a}2; MULTI; INCR {a}2; EXEC; DBSIZE", "OK; 1; 2; OK; QUEUED; [3]; 2")
		if keys := c.scan(); !slices.Equal(keys, []string{"a", "{a}2"}) {
			t.Errorf("SCAN at %v found %q", n, keys)
		}
	}
}

func TestDBSizeLeavesOutSlotsOfOtherNodes(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 3, 0, skeintest.Settings{"cluster-move-guard": "no"}).Nodes()
	owner := dial(t, nodes[2].Addr())
	owner.want("SET a 1", "OK")
	dial(t, nodes[1].Addr()).want("CLUSTER SETSLOT 15495 IMPORTING "+owner.do("CLUSTER MYID")+"; ASKING; SET a old; CLUSTER SETSLOT 15495 STABLE; DBSIZE", "OK; OK; OK; OK; 1")
	dial(t, nodes[0].ProxyAddr()).want("DBSIZE", "1")
}

func TestClientsOutlastMigrationAndFailover(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 3, 1)
	nodes := cluster.Nodes()
	c, waiter, reader := dial(t, nodes[0].ProxyAddr()), dial(t, nodes[0].ProxyAddr()), dial(t, nodes[2].ProxyAddr())
	waiter.send("BLPOP {a}list 0")
	reader.send("XREAD BLOCK 0 STREAMS {a}stream $")
	dial(t, nodes[2].Addr()).await("INFO clients", "...blocked_clients:2...")
	stop := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for n := 1; !t.Failed(); n += 2 {
			c.want("INCR a; INCR a; DBSIZE", fmt.Sprintf("%d; %d; 1", n, n+1))
			select {
			case <-stop:
				return
			case <-time.After(time.Millisecond):
			}
		}
	})
	cluster.MoveSlots(15495, 15495, nodes[1])
	nodes[4].Failover()
	close(stop)
	wg.Wait()
	c.want("WAIT 1 1", "...")
	c.want("RPUSH {a}list x; XADD {a}stream 1-1 f v; WAIT 1 0", "1; 1-1; 1")
	waiter.hears("[{a}list x]")
	reader.hears("[[{a}stream [[1-1 [f v]]]]]")
	nodes[4].Kill()
	c.want("WAIT 1 0; XLEN {a}stream", "0; 1")
	for i := range 100 {
		c.want(fmt.Sprintf("SET k%d 1", i), "OK")
	}
	if keys := c.scan(); len(keys) != 102 {
		t.Errorf("SCAN found %d keys, want 102", len(keys))
	}
}

func TestBlockingPops(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 3, 0).Nodes()
	c, owner := dial(t, nodes[1].ProxyAddr()), dial(t, nodes[2].Addr())
	for _, keys := range []string{"a", "b a"} {
		// The pop is under way when its client leaves.
		c.want("RPUSH a 1 2", "2")
		owner.want("CONFIG RESETSTAT", "OK")
		nodes[2].Delay("blpop", 10*time.Second, 1)
		leaver, pops := dial(t, nodes[0].ProxyAddr()), len(nodes[2].Calls("blpop"))
		for leaver.send("BLPOP " + keys + " 0"); len(nodes[2].Calls("blpop")) == pops; {
			time.Sleep(time.Millisecond)
		}
		leaver.Close()
		nodes[2].Advance(10 * time.Second)
		owner.await("INFO commandstats", "...cmdstat_lpush...")
		c.want("LPOP a 9", "[1 2]")

		waiter := dial(t, nodes[1].ProxyAddr())
		id := waiter.do("CLIENT ID")
		waiter.send("BLPOP " + keys + " 0; PING")
		c.await("CLIENT UNBLOCK "+id+" ERROR", "1")
		waiter.hears("UNBLOCKED ...")
		waiter.hears("PONG")
	}
	const jobs = 40
	taken := make([][]string, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		worker := dial(t, n.ProxyAddr())
		wg.Go(func() {
			for range jobs {
				taken[i] = append(taken[i], worker.do("BRPOP a b c 0"))
			}
		})
	}
	for i := range jobs {
		c.do(fmt.Sprintf("LPUSH a %d; LPUSH b %[1]d; LPUSH c %[1]d", i))
	}
	wg.Wait()
	if all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(taken...)))); len(all) != 3*jobs {
		t.Errorf("the workers took %d different jobs, want %d", len(all), 3*jobs)
	}
	c.want("DBSIZE", "0")
}

func TestMessagesAndEvents(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 3, 1).Nodes()
	c, sub, monitor := dial(t, nodes[0].ProxyAddr()), dial(t, nodes[5].ProxyAddr()), dial(t, nodes[0].ProxyAddr())
	c.want("CONFIG SET notify-keyspace-events E$", "OK")
	sub.want("PSUBSCRIBE *; SSUBSCRIBE c; GET a", "[psubscribe * 1]; [ssubscribe c 1]; ERR Can't execute ...")
	for _, key := range []string{"a", "b", "c"} {
		c.want("SET "+key+" 1; WAIT 1 0", "OK; 1")
		sub.hears("[pmessage * __keyevent@0__:set " + key + "]")
	}
	c.want("PUBLISH news x; PUBSUB NUMPAT", "1; 1")
	sub.hears("[pmessage * news x]")
	c.want("SPUBLISH c y; PUBSUB SHARDNUMSUB c; PUBSUB SHARDCHANNELS", "1; [c 1]; [c]")
	sub.hears("[smessage c y]")
	c.want("SPUBLISH c last", "1")
	sub.want("SUNSUBSCRIBE c", "[smessage c last]")
	sub.hears("[sunsubscribe c 0]")
	monitor.want("MONITOR", "OK")
	c.want("GET a", "1")
	monitor.hears(`... "GET" "a"`)
	nodes[1].Kill()
	sub.hears("closed")
}

func TestLongRepliesAndSharedLinks(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 3, 0).Nodes()
	c := dial(t, nodes[0].ProxyAddr())
	c.want("SETRANGE a 999999 x", "1000000")
	c.send(strings.Repeat("GET a; APPEND a x;", 12))
	for i := range 12 {
		if got := len(c.next()); got != 1000000+i {
			t.Fatalf("GET %d returned %d bytes", i, got)
		}
		c.next()
	}
	for range 200 {
		dial(t, nodes[0].ProxyAddr()).want("GET c", "nil")
	}
	if links := strings.Count(dial(t, nodes[1].Addr()).do("CLIENT LIST"), "name=skein-proxy"); links < 1 || links > 16 {
		t.Errorf("200 clients use %d links", links)
	}
}
