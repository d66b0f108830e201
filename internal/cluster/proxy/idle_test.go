package proxy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/skeintest"
)

func TestUnusedLinksAreClosedUnlessAClientNeedsThem(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 3, 0, skeintest.Settings{"cluster-node-timeout": "600000"})
	entry, owner := cluster.Owner("a").ProxyAddr(), cluster.Owner("b").Addr()
	caching, plain := dial(t, entry), dial(t, entry)
	caching.want("HELLO 3; SELECT 4; CLIENT TRACKING ON; GET b", "...; OK; nil")
	caching.want("SELECT 3", "OK")
	plain.want("SELECT 2; INCR {b}n; SELECT 1; INCR {b}n", "OK; 1; OK; 1")

	links := func() int {
		admin := dial(t, owner)
		admin.send("CLIENT LIST")
		return strings.Count(admin.next(), "name=skein-proxy")
	}
	time.Sleep(30 * time.Second)
	for tries := 0; links() != 2; tries++ {
		if time.Sleep(time.Second); tries == 120 {
			t.Fatalf("%d links are open, want one for each client", links())
		}
	}
	for _, c := range []*conn{plain, caching} {
		c.SetDeadline(time.Now().Add(time.Minute))
	}
	dial(t, owner).want("ACL SETUSER default -select", "OK")
	plain.want("INCR {b}n", "2")
	dial(t, owner).want("ACL SETUSER default +select; SET b 1", "OK; OK")
	plain.want("SELECT 2; INCR {b}n", "OK; 2")
	caching.hears("[invalidate [b]]")
}
