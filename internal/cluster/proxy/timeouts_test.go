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
