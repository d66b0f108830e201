package proxy_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/testkit/labtest"
	"github.com/skeindb/skein/skeintest"
)

func awaitCalls(t *testing.T, n *skeintest.Node, command string, count int) {
	t.Helper()
	labtest.Eventually(t, func() string {
		if len(n.Calls(command)) < count {
			return command + " has not arrived"
		}
		return ""
	})
}

const returnOne = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db" // the hash of that script

// Each row makes the proxy send a request of its own. Whatever becomes of that, the client gets a reply or is
// disconnected, and the node goes on serving.
func TestOwnRequestsMayFail(t *testing.T) {
	t.Parallel()
	for _, fault := range []string{"refusal", "broken link", "oversized reply"} {
		t.Run(fault, func(t *testing.T) {
			t.Parallel()
			cluster := skeintest.Cluster(t, 2, 0, skeintest.Settings{"cluster-node-timeout": "600000", "proxy-timeout": "2000"})
			entry, owner := cluster.Owner("b"), cluster.Owner("a")
			dial(t, owner.Addr()).want(`XADD a 1-1 f `+strings.Repeat("x", 50_000)+`; SCRIPT LOAD "return 1"`, "1-1; "+returnOne)
			if fault == "oversized reply" {
				dial(t, owner.Addr()).want(`CONFIG SET client-output-buffer-limit "normal 1024 0 0"`, "OK")
			}
			for _, tt := range []struct{ own, commands string }{
				{"xrevrange", "XREAD BLOCK 1 STREAMS a $"},
				{"script", "MULTI; PING; EVALSHA " + returnOne + " 1 a; EXEC"},
				{"script", "EVALSHA " + strings.Repeat("0", 40) + " 1 b"},
				{"info", "INFO keyspace"},
				{"unwatch", "WATCH a; UNWATCH"},
				{"scan", "SCAN 15495"},
				{"cluster", "DBSIZE"},
				{"cluster", "SSUBSCRIBE a"},
				{"cluster", "BLPOP b {a}list 0.2"},
				{"cluster", "CLIENT TRACKING ON"},
				{"cluster", "FUNCTION DELETE none"},
			} {
				c, end := dial(t, entry.ProxyAddr()), func() {}
				c.do("EXISTS a") // connects the shared link
				switch fault {
				case "refusal":
					end = owner.Fail(tt.own, "ERR refused", -1)
				case "broken link":
					end = owner.Delay(tt.own, 10*time.Second, 1)
				}
				before := len(owner.Calls(tt.own))
				c.send(tt.commands)
				if fault == "broken link" {
					awaitCalls(t, owner, tt.own, before+1)
					dial(t, owner.Addr()).do("MULTI; CLIENT KILL TYPE normal; EXEC")
					owner.Advance(10 * time.Second)
				}
				for range strings.SplitSeq(tt.commands, ";") {
					if got := c.next(); got == "timeout" || tt.own == "xrevrange" && got != "nil" {
						t.Errorf("%s: got %q", tt.commands, got)
					}
				}
				end()
				c.Close()
				dial(t, entry.ProxyAddr()).await("EXISTS a", "1")
			}
		})
	}
}

func TestProxyPortCountsClusterNodesWithoutTheirPorts(t *testing.T) {
	t.Parallel()
	for _, n := range skeintest.Cluster(t, 1, 1).Nodes() {
		for _, commands := range []string{"INFO replication; ROLE", "MULTI; INFO replication; ROLE; EXEC"} {
			if got := dial(t, n.ProxyAddr()).do(commands); !matches(got, "...connected_slaves:1...slave0:ip=127.0.0.1,port=0,...connected_cluster_replicas:0...[master ... []]...") {
				t.Errorf("%s: got %q", commands, got)
			}
		}
	}
}

func TestProxyPortNamesStandaloneReplicas(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 1, 1).Nodes()
	standalone := dial(t, nodes[1].ProxyAddr())
	standalone.want("REPLCONF listening-port 7 ip-address 127.0.0.1", "OK")
	standalone.send("PSYNC ? -1")
	for _, n := range nodes {
		c := dial(t, n.ProxyAddr())
		c.await("ROLE", "[master ... [[127.0.0.1 7 0]]]")
		if got := c.do("INFO replication"); !matches(got, "...connected_slaves:2...:ip=127.0.0.1,port=7,...") || !strings.Contains(got, "port=0,") {
			t.Errorf("got %q", got)
		}
	}

	// A cluster node under another address must not pass for a standalone replica.
	dial(t, nodes[1].Addr()).want("CONFIG SET replica-announce-port 8; CLIENT KILL TYPE master", "OK; 1")
	dial(t, nodes[0].Addr()).await("ROLE", "...[127.0.0.1 8 ...")
	dial(t, nodes[0].ProxyAddr()).await("ROLE", "[master ... []]")
}

func TestScriptsWithoutKeysTravelTogether(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 1, 1).Nodes()
	reads := func() (n int) {
		_, rest, _ := strings.Cut(dial(t, nodes[0].Addr()).do("INFO stats"), "total_reads_processed:")
		fmt.Sscan(rest, &n)
		return n
	}
	for i, n := range nodes {
		before := reads()
		dial(t, n.ProxyAddr()).want(strings.Repeat(`EVAL "return redis.call('INCR', 'n')" 0;`, 1000)+"GET n", fmt.Sprintf("...; %d000", i+1))
		if got := reads() - before; got > 500 {
			t.Errorf("1000 scripts through %v take %d reads", n, got)
		}
	}
}

func TestLongValuesKeepTheirPlaceInAPipeline(t *testing.T) {
	t.Parallel()
	c := dial(t, skeintest.Cluster(t, 1, 1).Nodes()[1].ProxyAddr())
	a, b := strings.Repeat("a", 3<<20), strings.Repeat("b", 100<<10)
	c.Write(resp.AppendCommandStrings([]byte("SET c 0\r\n"), "MSET", "a", a, "c", "1", "b", b))
	c.hears("OK")
	c.hears("OK")
	if got := c.do("GET c; GET a; MULTI; GET a; EXEC; GET b"); got != "1; "+a+"; OK; QUEUED; ["+a+"]; "+b {
		t.Errorf("got %d bytes: %.40q", len(got), got)
	}
}

func TestWorkerAtTheOwnerNeedsNoLinkAndFollowsAFailover(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 1, 1).Nodes()
	worker, admin := dial(t, nodes[0].ProxyAddr()), dial(t, nodes[0].Addr())
	id := worker.do("CLIENT ID")
	worker.want("BRPOP q 0.01", "nil")
	worker.send("BRPOP q 0; BRPOP q other 50; PING")
	admin.await("CLIENT UNBLOCK "+id+" ERROR", "1")
	worker.hears("UNBLOCKED ...")
	admin.await("INFO clients", "...blocked_clients:1...")
	if list := admin.do("CLIENT LIST"); strings.Contains(list, "skein-proxy") || !strings.Contains(list, " flags=b ") {
		t.Errorf("the clients are %s", list)
	}
	nodes[1].Failover()
	dial(t, nodes[1].ProxyAddr()).want("LPUSH q job", "1")
	worker.hears("[q job]")
	worker.hears("PONG")
}
