package proxy_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/skeindb/skein/skeintest"
)

const (
	lockout  = "ERR The nodes could no longer log in to each other...cluster-secret..."
	addAdmin = "ACL SETUSER admin on >pw ~* &* +@all; AUTH admin pw"
)

// reachesAllShards uses blocking commands, because those need new logins between the nodes.
func (c *conn) reachesAllShards() {
	c.t.Helper()
	c.want("BLPOP a 0.01; BLPOP b 0.01; BLPOP c 0.01", "nil; nil; nil")
}

func TestChangeThatTakesTheNodesLoginIsRefused(t *testing.T) {
	t.Parallel()
	c := dial(t, skeintest.Cluster(t, 3, 0).Nodes()[0].ProxyAddr())
	c.want("ACL SETUSER default off", lockout)
	c.want("ACL SETUSER default -flushall; ACL SETUSER default +@all", "OK; OK") // there is no other user to act for
	c.want(addAdmin, "OK; OK")
	for _, rules := range []string{"off", "reset", "resetpass", ">pw", "-@all", "-flushall", "resetkeys"} {
		c.want("ACL SETUSER default "+rules, lockout)
	}

	c.want("ACL SETUSER node on >n1 ~* &* +@all; CONFIG SET masteruser node masterauth n1; ACL SETUSER default off", "OK; OK; OK")
	for _, command := range []string{"ACL DELUSER node", "ACL SETUSER node off", "ACL SETUSER node resetpass >n2", "CONFIG SET masterauth n2", `CONFIG SET MasterUser ""`} {
		c.want(command, lockout)
	}
	c.want("ACL SETUSER node >n2; CONFIG SET masterauth n2; ACL SETUSER node <n1", "OK; OK; OK")
	c.reachesAllShards()
}

func TestDefaultUserMayLoseRightsUnlessNodesActForAnotherUser(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 3, 0).Nodes()
	c := dial(t, nodes[0].ProxyAddr())
	c.want("ACL SETUSER monitor on >pw +info; ACL SETUSER app on >pw ~* +@all", "OK; OK")
	dial(t, nodes[0].Addr()).want("AUTH monitor pw", "OK")
	c.want("ACL SETUSER default -flushall", "OK")
	c.reachesAllShards()
	c.want("ACL SETUSER default +@all", "OK")

	dial(t, nodes[1].ProxyAddr()).want("AUTH app pw; MGET a b c", "OK; [nil nil nil]")
	c.want("ACL SETUSER default -flushall", lockout)
}

func TestRefusedPasswordChangeNamesOneThatWorks(t *testing.T) {
	t.Parallel()
	c := dial(t, skeintest.Cluster(t, 3, 0).Nodes()[0].ProxyAddr())
	c.want("ACL SETUSER default >p1", lockout+"CONFIG SET requirepass NEW masterauth NEW...")
	c.want("CONFIG SET requirepass p1 masterauth p1; AUTH p1", "OK; OK")
	c.reachesAllShards()
}

func TestRequirePassCanBeRotatedAndRemoved(t *testing.T) {
	t.Parallel()
	c := dial(t, skeintest.Cluster(t, 3, 0).Nodes()[0].ProxyAddr())
	for _, password := range []string{"p1", "p2", `""`} {
		c.want("CONFIG SET requirepass "+password+" masterauth "+password, "OK")
		c.reachesAllShards()
	}
}

func TestDefaultUserCanBeSwitchedOffWhereNoNodeNeedsIt(t *testing.T) {
	t.Parallel()
	withSecret := dial(t, skeintest.Cluster(t, 3, 0, skeintest.Settings{"cluster-secret": "a long secret"}).Nodes()[0].ProxyAddr())
	alone := dial(t, skeintest.Cluster(t, 1, 0).Nodes()[0].ProxyAddr())
	for _, c := range []*conn{withSecret, alone} {
		c.want(addAdmin+"; ACL SETUSER default off", "OK; OK; OK")
		c.reachesAllShards()
	}
	withSecret.want(`CONFIG SET cluster-secret ""`, lockout)

	dial(t, skeintest.Cluster(t, 2, 0).Nodes()[0].Addr()).want("ACL SETUSER default off; ACL SETUSER default on", "OK; OK")
}

func TestTransactionMayChangeTheNodesLoginInSteps(t *testing.T) {
	t.Parallel()
	n := skeintest.Cluster(t, 1, 1).Owner("a")
	c := dial(t, n.ProxyAddr())
	c.want("MULTI; ACL SETUSER default off; EXEC", "OK; QUEUED; ["+lockout)
	c.want("MULTI; ACL SETUSER default >pw; CONFIG SET masterauth pw; EXEC", "OK; QUEUED; QUEUED; [OK OK]")
}

func TestFileThatTakesTheNodesLoginIsNotLoaded(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "users.acl")
	write := func(text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("")
	c := dial(t, skeintest.Cluster(t, 3, 0, skeintest.Settings{"aclfile": path}).Nodes()[0].ProxyAddr())

	write("user default off\nuser admin on >pw ~* &* +@all\n")
	c.want("ACL LOAD; ACL USERS", lockout+"; [default]")
	c.reachesAllShards()
}
