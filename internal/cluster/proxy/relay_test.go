package proxy_test

import (
	"net"
	"strconv"
	"strings"
	"testing"

	"github.com/skeindb/skein/skeintest"
)

func TestOneShardServesCommandsThatNeedASession(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 1, 1).Nodes()
	for _, n := range nodes {
		c, other := dial(t, n.ProxyAddr()), dial(t, n.ProxyAddr())
		c.want("HELLO 3 SETNAME app; SELECT 2; MSET a 1 b 2; CLIENT TRACKING ON", "...; OK; OK; OK")
		c.want("SCRIPT DEBUG NO", "[invalidate nil]") // tracking starts over at the primary
		c.hears("OK")
		c.want("MGET a b; CLIENT GETNAME", "[1 2]; app")
		other.want("SELECT 2; SET b 3", "OK; OK")
		c.hears("[invalidate [b]]")
		for _, row := range [][2]string{
			{"INFO; HELLO; WAIT 1 0", "...redis_mode:standalone...mode standalone...; 1"},
			{"NOPE; EVALSHA 0 0; BLPOP x y 0.01", "ERR unknown ...; NOSCRIPT ...; nil"},
			{"CLUSTER FORWARD SLOTS; CLIENT TRACKING ON REDIRECT 1", "ERR ...disabled; ERR ...REDIRECT..."},
			{"MULTI; SET x 1; ASKING; EXEC; MULTI; EXISTS x; EXEC", "OK; QUEUED; ERR ...; EXECABORT ...; OK; QUEUED; [0]"},
			{"QUIT", "OK"},
		} {
			c.want(row[0], row[1])
		}
		c.hears("closed")
		other.want("MULTI; INCR b; CLIENT SETNAME n; ACL WHOAMI; EXEC; CLIENT GETNAME", "OK; QUEUED; QUEUED; QUEUED; [4 OK default]; n")
		dial(t, n.ProxyAddr()).want("HIMPORT PREPARE s f; HIMPORT SET h s v; HGET h f", "OK; OK; v")
		debugger := dial(t, n.ProxyAddr())
		debugger.want("SCRIPT DEBUG SYNC", "OK")
		debugger.want(`EVAL "return 7" 0`, "...Stopped at 1...")
		debugger.want("continue", "...endsession...")
		debugger.hears("7")
		dial(t, n.ProxyAddr()).want("WATCH a; CLIENT TRACKING ON; SCRIPT DEBUG NO", "OK; OK; ERR ...WATCH...")
	}

	// The new primary knows nothing of the client's cache.
	c := dial(t, nodes[1].ProxyAddr())
	c.want("HELLO 3; SCRIPT DEBUG NO; CLIENT TRACKING ON", "...; OK; OK")
	writer := dial(t, nodes[1].ProxyAddr())
	writer.want("SET a 1", "OK")
	dial(t, nodes[1].Addr()).want("CLUSTER FAILOVER TAKEOVER", "OK")
	got := c.next()
	for got == "[invalidate nil]" { // the old primary may drop its data before the relay ends
		got = c.next()
	}
	if got != "closed" {
		t.Errorf("got %q, want the connection closed", got)
	}
	writer.want("SCRIPT DEBUG NO", "closed")
}

func TestRelayedClientListShowsTheClientsOfAllNodes(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 1, 1).Nodes()
	dial(t, nodes[1].ProxyAddr()).want("CLIENT SETNAME at-the-replica", "OK")
	dial(t, nodes[1].ProxyAddr()).want("SCRIPT DEBUG NO; CLIENT LIST", "OK; ...name=at-the-replica...")
}

func TestBothEndsOfARelayCheckRights(t *testing.T) {
	t.Parallel()
	replica := skeintest.Cluster(t, 1, 1, skeintest.Settings{"user": "app on >app ~* +@all"}).Nodes()[1]
	dial(t, replica.Addr()).want("ACL SETUSER app -set", "OK")
	c := dial(t, replica.ProxyAddr())
	c.want("SCRIPT DEBUG NO; SET a 1; AUTH app app; SET a 2; GET a", "OK; OK; OK; NOPERM ...; 1")
	c.want("MULTI; INCR a; SET a 3; EXEC; RESET; SET a 4 GET", "OK; QUEUED; NOPERM ...; EXECABORT ...; RESET; 1")
}

func TestRelayAnswersAClientThatHasClosedItsSide(t *testing.T) {
	t.Parallel()
	const n = 1000
	for _, node := range skeintest.Cluster(t, 1, 1).Nodes() {
		c := dial(t, node.ProxyAddr())
		c.want("SCRIPT DEBUG NO", "OK")
		c.send("SET n 0" + strings.Repeat(";INCR n", n))
		c.Conn.(*net.TCPConn).CloseWrite()
		for range n {
			c.next()
		}
		c.hears(strconv.Itoa(n))
		c.hears("closed")
	}
}
