package proxy_test

import (
	"testing"

	"github.com/skeindb/skein/skeintest"
)

// A node without a password lets anybody in, but the other nodes still ask for theirs.
func TestOwnerAsksForItsPassword(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 3, 0, skeintest.Settings{"requirepass": "pw", "masterauth": "pw"}).Nodes()
	member := dial(t, nodes[0].ProxyAddr())
	member.want("AUTH pw; MSET a 1 b 1", "OK; OK")
	dial(t, nodes[0].Addr()).want(`AUTH pw; CONFIG SET requirepass ""`, "OK; OK")
	for _, command := range []string{"GET a", "FLUSHALL", "AUTH default guess; BLPOP a 1", "AUTH default pw; RESET; CONFIG SET maxmemory 1"} {
		dial(t, nodes[0].ProxyAddr()).want(command, "...NOAUTH Authentication required.")
	}
	member.want("MGET a b", "[1 1]")
	dial(t, nodes[0].ProxyAddr()).want("AUTH default pw; GET a", "OK; 1")
}

func TestSettingsAndUsersReachAllNodes(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 3, 1).Nodes()
	earlier, admin := dial(t, nodes[0].ProxyAddr()), dial(t, nodes[4].ProxyAddr())
	earlier.want("MSET a 1 b 2 c 3", "OK")
	admin.want("CONFIG SET maxmemory-policy none; CONFIG SET maxmemory-policy allkeys-lru replica-priority 7; ACL SETUSER app on >app +@all; CONFIG SET requirepass pw masterauth pw",
		"ERR CONFIG SET failed ...; OK; OK; OK")
	changed := 0
	for _, n := range nodes {
		dial(t, n.ProxyAddr()).want("GET a", "NOAUTH ...")
		c := dial(t, n.Addr())
		if c.want("AUTH app app; CONFIG GET maxmemory-policy", "OK; [... allkeys-lru]"); matches(c.do("CONFIG GET replica-priority"), "[... 7]") {
			changed++
		}
	}
	if changed != 1 {
		t.Errorf("%d nodes have the new replica-priority, want 1", changed)
	}
	earlier.want("MGET a b c", "[1 2 3]")
	nodes[5].Kill()
	admin.want("ACL DELUSER app", "1")
	dial(t, nodes[2].Addr()).want("AUTH app app", "WRONGPASS ...")
}

func TestRefusedChangeRunsNowhere(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 3, 0, skeintest.Settings{"user": "app on >app ~* +@all"}).Nodes()
	dial(t, nodes[2].Addr()).want("ACL SETUSER app -@dangerous", "OK")
	dial(t, nodes[0].ProxyAddr()).want("AUTH app app; MSET a 1 b 2 c 3; FLUSHALL; DBSIZE; CONFIG SET timeout 77; CONFIG GET timeout",
		"OK; OK; NOPERM ...; 3; NOPERM ...; [timeout 0]")
}
