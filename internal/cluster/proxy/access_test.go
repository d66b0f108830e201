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
	for _, command := range []string{"GET a", "FLUSHALL", "SSUBSCRIBE a", "MONITOR", "ACL SETUSER default nopass", "MULTI; CONFIG SET timeout 1", "TS.MGET FILTER x=y", "AUTH default guess; BLPOP a 1", "AUTH default pw; RESET; CONFIG SET requirepass mine"} {
		dial(t, nodes[0].ProxyAddr()).want(command, "...NOAUTH Authentication required.")
	}
	member.want("MGET a b", "[1 1]")
	dial(t, nodes[0].ProxyAddr()).want("AUTH default pw; GET a", "OK; 1")
}

func TestPasswordReachesAllNodes(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 3, 1).Nodes()
	earlier, admin := dial(t, nodes[0].ProxyAddr()), dial(t, nodes[4].ProxyAddr())
	admin.want("CONFIG SET requirepass other maxmemory bad", "ERR CONFIG SET failed ...")
	earlier.want("RESET; MSET a 1 b 2 c 3", "RESET; OK")
	nodes[5].Kill()
	admin.want("CONFIG SET requirepass pw replica-priority 7 masterauth pw", "OK")
	changed := 0
	for _, n := range nodes[:5] {
		dial(t, n.ProxyAddr()).want("GET a; AUTH pw; GET a", "NOAUTH ...; OK; 1")
		if matches(dial(t, n.Addr()).do("AUTH pw; CONFIG GET replica-priority"), "... 7]") {
			changed++
		}
	}
	if changed != 1 {
		t.Errorf("%d nodes have the new replica-priority, want 1", changed)
	}
	earlier.want("MGET a b c", "[1 2 3]")
}

func TestRefusedChangeRunsNowhere(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 3, 0, skeintest.Settings{"user": "app on >app ~* +@all"}).Nodes()
	dial(t, nodes[2].Addr()).want("ACL SETUSER app -@dangerous", "OK")
	dial(t, nodes[0].ProxyAddr()).want("AUTH app app; MSET a 1 b 2 c 3; FLUSHALL; DBSIZE; CONFIG SET requirepass pw; CONFIG GET requirepass",
		"OK; OK; NOPERM ...; 3; NOPERM ...; [requirepass ]")
}
