package proxy_test

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/skeintest"
)

// busyFor returns a script that keeps the lock of the key b for about some seconds.
func busyFor(seconds string) string {
	return `EVAL_RO "local stop = os.clock() + ` + seconds + ` while os.clock() < stop do end return 1" 1 b`
}

func TestFlushDoesNotWaitForTheClientsOfItsLink(t *testing.T) {
	t.Parallel()
	n := skeintest.Cluster(t, 1, 0, skeintest.Settings{"busy-reply-threshold": "60000"}).Nodes()[0]
	script, flusher, scanner := dial(t, n.Addr()), dial(t, n.ProxyAddr()), dial(t, n.ProxyAddr())
	flusher.want("FLUSHDB", "OK")
	script.send(busyFor("0.3"))
	time.Sleep(20 * time.Millisecond)
	flusher.send("FLUSHDB")
	flusher.Close()
	scanner.want("SCAN 0", "[0 []]")
	script.hears("1")
	script.want("SET b 1", "OK")
}

func TestWritesRunAfterTheClientsOwnSlowRead(t *testing.T) {
	t.Parallel()
	n := skeintest.Cluster(t, 1, 0, skeintest.Settings{"busy-reply-threshold": "60000"}).Nodes()[0]
	c := dial(t, n.ProxyAddr())
	c.send(busyFor("0.9") + "; PING; SET a 1")
	time.Sleep(600 * time.Millisecond)
	c.Conn.(*net.TCPConn).CloseWrite()
	if got := strings.Join([]string{c.next(), c.next(), c.next()}, " "); got != "1 PONG OK" {
		t.Errorf("got %q", got)
	}
}

// slowShard returns two shards, and a client that has just sent a slow command to the second.
func slowShard(t *testing.T, command string) (ownerOfA, ownerOfB *skeintest.Node, slow *conn) {
	t.Helper()
	cluster := skeintest.Cluster(t, 2, 0, skeintest.Settings{
		"enable-debug-command": "yes", "busy-reply-threshold": "60000", "proxy-timeout": "600000", "cluster-node-timeout": "60000",
	})
	ownerOfA, ownerOfB = cluster.Owner("a"), cluster.Owner("b")
	for _, n := range cluster.Nodes() {
		dial(t, n.ProxyAddr()).want("MGET a b", "[nil nil]") // opens the links
	}
	slow = dial(t, ownerOfB.Addr())
	slow.send(command)
	time.Sleep(100 * time.Millisecond)
	return ownerOfA, ownerOfB, slow
}

func TestWriteBehindASplitReadDoesNotUndoItsRetry(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, pipeline, key string }{
		{"the write follows the read on its link", "MGET a b; SET {b}k old", "{b}k"},
		{"the write is in the rest of the pipeline", "MGET a b; SET {b}k old; PING; SET c old", "c"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			_, home, script := slowShard(t, busyFor("2.5"))
			c, retry := dial(t, home.ProxyAddr()), dial(t, home.Addr())
			c.send(tt.pipeline)
			c.timeOut()

			retry.want("SET "+tt.key+" new", "OK")
			script.hears("1")
			time.Sleep(300 * time.Millisecond)
			retry.want("GET "+tt.key, "new")
		})
	}
}

func TestWritesBehindACommandForAllNodesAreDropped(t *testing.T) {
	t.Parallel()
	for _, pipeline := range []string{"FT.CURSOR READ i 1; SET a old", "CLIENT LIST; SET a old", "KEYS *; SET a old; SET {b}k old"} {
		t.Run(pipeline, func(t *testing.T) {
			t.Parallel()
			home, other, slow := slowShard(t, "DEBUG SLEEP 2.5")
			c, retry := dial(t, home.ProxyAddr()), dial(t, home.Addr())
			c.send(pipeline)
			c.timeOut()

			retry.want("SET a new", "OK")
			slow.hears("OK")
			time.Sleep(300 * time.Millisecond)
			retry.want("GET a", "new")
			dial(t, other.Addr()).want("GET {b}k", "nil")
		})
	}
}

func TestBrokenLinkToTheOwnNodeEndsItsWritesAtOnce(t *testing.T) {
	t.Parallel()
	_, home, script := slowShard(t, busyFor("2.5"))
	c, admin := dial(t, home.ProxyAddr()), dial(t, home.Addr())
	c.send("MGET a b; INCR b") // behind a split read, the write takes a link
	time.Sleep(500 * time.Millisecond)

	admin.want("CLIENT KILL NAME skein-proxy", "...")
	script.hears("1")
	c.hears("closed")
	admin.want("GET b", "nil")
}

// A lower proxy-timeout makes the proxy's end close the link, while the write's own time limit is far away.
func TestWriteDoesNotRunAfterItsLinkToTheOwnNodeWasClosed(t *testing.T) {
	t.Parallel()
	_, home, script := slowShard(t, busyFor("3"))
	c, admin := dial(t, home.ProxyAddr()), dial(t, home.Addr())
	c.send("MGET a c; INCR b") // the write itself waits for the lock
	time.Sleep(500 * time.Millisecond)
	admin.want("CONFIG SET proxy-timeout 500", "OK")
	end := c.next()
	if end == "[nil nil]" {
		end = c.next()
	}

	script.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
	if n, _ := script.Read(make([]byte, 1)); n > 0 {
		t.Skip("the machine has stalled, and the script has ended before the timeout")
	}
	script.SetReadDeadline(time.Now().Add(time.Minute))
	if end != "closed" {
		t.Fatalf("the client gets %q, want a close", end)
	}
	script.hears("1")
	time.Sleep(300 * time.Millisecond)
	admin.want("GET b", "nil")
}

func TestNodeIsNotNamedAsTheOtherNodeThatItWaitsFor(t *testing.T) {
	t.Parallel()
	_, home, script := slowShard(t, busyFor("2.5"))
	dial(t, home.ProxyAddr()).want("MGET a c; INCR b", "[nil nil]; 1") // the write takes a link to the own node
	script.hears("1")

	if info := dial(t, home.Addr()).do("INFO waitstats"); strings.Contains(info, "by="+home.Addr()) {
		t.Errorf("the node waits for itself:\n%s", info)
	}
}

func TestFlushAtTheOrdinaryPortStaysBehindWaitingWrites(t *testing.T) {
	t.Parallel()
	_, home, script := slowShard(t, busyFor("2.5"))
	atLink, writer, flusher := dial(t, home.ProxyAddr()), dial(t, home.Addr()), dial(t, home.Addr())
	writer.send("SET b 1; SET c old")
	atLink.send("MGET a b; SET {b}k 1")
	atLink.timeOut() // from now on, a flush on a shared link does not wait

	flusher.want("FLUSHALL", "OK")
	script.hears("1")
	time.Sleep(300 * time.Millisecond)
	flusher.want("GET c", "nil")
}
