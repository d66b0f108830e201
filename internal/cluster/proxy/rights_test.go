package proxy_test

import (
	"testing"

	"github.com/skeindb/skein/skeintest"
)

func TestOwnerJudgesTheRealClient(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 3, 0, skeintest.Settings{"user": "app on >app ~* +@all"}).Nodes()
	c, owner := dial(t, nodes[0].ProxyAddr()), dial(t, nodes[2].Addr())
	c.want("AUTH app app; FT.CREATE i SCHEMA t TAG; HSET a t x; HSET b t x; TS.ADD {a}s 1 1 LABELS l v", "OK; OK; 1; 1; 1")
	owner.want("ACL SETUSER app resetkeys ~other", "OK")
	c.want("FT.SEARCH i * NOCONTENT; TS.MGET FILTER l=v; FT.DROPINDEX i DD; DBSIZE", "[1 b]; NOPERM ...; NOPERM ...; 3")
	owner.want("ACL SETUSER app allkeys -ft.search", "OK")
	c.want("FT.SEARCH i *; TS.MGET FILTER l=v", "NOPERM ...; [[{a}s ...")
	owner.want("ACL LOG 1; ACL SETUSER app off", "...ft.search username app...; OK")
	c.want("EXISTS a; TS.MGET FILTER l=v", "NOAUTH ...; NOAUTH ...")
	for _, n := range nodes {
		dial(t, n.Addr()).want("ACL SETUSER app off", "OK")
	}
	c.want("EXISTS a b c; TS.MGET FILTER l=v; FT.DROPINDEX i DD; DBSIZE", "2; [[{a}s ...; OK; 1")
	owner.want("ACL DELUSER app", "1")
	c.want("TS.MGET FILTER l=v", "NOAUTH ...")
}

func TestRotationsKeepClients(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 3, 0, skeintest.Settings{"user": "app on >app ~* +@all", "requirepass": "1", "masterauth": "1"}).Nodes()
	worker, c := dial(t, nodes[0].ProxyAddr()), dial(t, nodes[1].ProxyAddr())
	worker.want("AUTH app app", "OK")
	worker.send("BLPOP a 0")
	dial(t, nodes[2].Addr()).await("AUTH 1; INFO clients", "...blocked_clients:1...")
	for _, step := range []string{"ACL SETUSER default >2", "CONFIG SET masterauth 2", "CONFIG SET requirepass 2",
		"CONFIG SET cluster-secret-also x", "CONFIG SET cluster-secret x cluster-secret-also none", "CONFIG SET cluster-secret-also y",
		"CONFIG SET cluster-secret y cluster-secret-also x", `CONFIG SET cluster-secret-also ""`} {
		for _, n := range nodes {
			dial(t, n.Addr()).want("AUTH app app;"+step, "OK; OK")
		}
		c.want("AUTH app app; MSET {a}x 1 b 1", "OK; OK")
	}
	c.want("RPUSH a job", "1")
	worker.hears("[a job]")
}

func TestNodeReportsThatItCannotLogIn(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 2, 0, skeintest.Settings{"requirepass": "1"}).Nodes()
	first, second := dial(t, nodes[0].Addr()), dial(t, nodes[1].Addr())
	second.want("AUTH 1; CONFIG SET requirepass 2", "OK; OK")
	dial(t, nodes[0].ProxyAddr()).want("AUTH 1; GET a", "OK; ERR ...cannot log in...")
	dial(t, nodes[0].ProxyAddr()).want("AUTH 1; CONFIG SET timeout 900", "OK; ERR The change was made, but node "+second.do("CLUSTER MYID")+"...")
	first.await("AUTH 1; CLUSTER INFO", "...cluster_logins_refused_by:"+second.do("CLUSTER MYID")+"...")
}

const loadOne = `FUNCTION LOAD "#!lua name=one\nredis.register_function('one', function() return 1 end)"`

func TestChangesReachShardsThatCannotShareACatalog(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 2, 0, skeintest.Settings{"user": "default on nopass ~* &* +@all -acl"}).Nodes()
	c := dial(t, nodes[0].ProxyAddr())
	c.want(loadOne+"; FCALL one 1 a; FCALL one 1 b; CONFIG SET timeout 900", "one; 1; 1; OK")
	dial(t, nodes[1].Addr()).want("CONFIG GET timeout", "[timeout 900]")
	c.want("FUNCTION DELETE one; FCALL one 1 a; FUNCTION FLUSH", "OK; ERR Function not found; OK")
	c.want("CONFIG SET requirepass 1", "ERR The change was made, but ...")
}

func TestLibraryWaitsForAPausedShard(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 2, 0).Nodes()
	dial(t, nodes[1].Addr()).want("CLIENT PAUSE 2500 WRITE", "OK") // longer than the catalog waits
	dial(t, nodes[0].ProxyAddr()).want(loadOne+"; FCALL one 1 a", "one; 1")
}
