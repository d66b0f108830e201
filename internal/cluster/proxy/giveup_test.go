package proxy_test

import (
	"testing"
	"time"

	"github.com/skeindb/skein/skeintest"
)

// timeOut waits in silence for long enough to count as a client that gives up, and closes.
func (c *conn) timeOut() {
	time.Sleep(time.Second)
	c.Close()
	time.Sleep(300 * time.Millisecond)
}

func TestOvertakenWriteIsNotGivenUp(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 3, 0, skeintest.Settings{"proxy-timeout": "600000", "cluster-node-timeout": "60000"})
	c, paused, other := dial(t, cluster.Owner("c").ProxyAddr()), dial(t, cluster.Owner("b").Addr()), dial(t, cluster.Owner("a").Addr())
	c.want("SET a record; GET b", "OK; nil")
	paused.want("CLIENT PAUSE 600000 WRITE", "OK")

	c.send("SET b record; DEL a")
	other.await("GET a", "nil")
	c.timeOut()
	paused.want("CLIENT UNPAUSE", "OK")
	paused.await("GET b", "record")
}

func TestWriteOverALinkToItsOwnNodeIsNotGivenUp(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 2, 0, skeintest.Settings{"enable-debug-command": "yes", "proxy-timeout": "600000", "cluster-node-timeout": "60000"})
	c, busy := dial(t, cluster.Owner("b").ProxyAddr()), dial(t, cluster.Owner("b").Addr())
	c.want("SET b lock; WATCH b; MULTI; DEL b", "OK; OK; OK; QUEUED")
	busy.send("DEBUG SLEEP 2")
	time.Sleep(100 * time.Millisecond)

	c.send("EXEC")
	c.timeOut()
	busy.hears("OK")
	busy.await("GET b", "nil")
}
