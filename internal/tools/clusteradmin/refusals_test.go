package clusteradmin

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/health"
	"github.com/skeindb/skein/skeintest"
)

func wantRefusal(t *testing.T, want string, args ...string) {
	t.Helper()
	cmd := Command()
	cmd.SetArgs(args)
	cmd.SetIn(strings.NewReader("no\n"))
	cmd.SetOut(io.Discard)
	cmd.SetErr(io.Discard)
	if err := cmd.Execute(); !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("%v: got %v, want %q", args, err, want)
	}
}

func send(t *testing.T, n *skeintest.Node, line string) (reply string) {
	t.Helper()
	c, err := client.Login{Dial: client.Dial}.Open(t.Context(), n.Addr())
	if err != nil {
		t.Fatal(err)
	}
	v, err := c.Call(strings.Fields(line)...)
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	return v.Text()
}

func TestChangesThatCouldLoseKeysAreRefused(t *testing.T) {
	t.Parallel()
	c := skeintest.Cluster(t, 2, 1, skeintest.Settings{"cluster-replica-no-failover": "yes"})
	a, b := c.Owner("a"), c.Owner("b")
	seed, replica := a.Addr(), a.Replicas()[0]
	wantRefusal(t, "cancelled", "move", seed, "--from", seed, "--to", b.Addr(), "1")
	wantRefusal(t, "is a replica", "move", "--yes", seed, "--from", b.Addr(), "--to", replica.Addr(), "1")

	send(t, a, "SET a 1")
	send(t, b, "CONFIG SET maxmemory 1")
	wantRefusal(t, "cannot evict enough", "move", "--yes", seed, "--from", seed, "--to", b.Addr(), "15495-15495")
	send(t, a, "ACL SETUSER default -scan") // the tool cannot measure, so the target has to refuse
	wantRefusal(t, "ended as failed", "move", "--yes", seed, "--from", seed, "--to", b.Addr(), "15495-15495")

	b.Kill()
	wantRefusal(t, "may have keys in database 1", "unshard", "--yes", seed, "1")
	wantRefusal(t, "does not answer", "rebalance", "--yes", seed)

	only := skeintest.Cluster(t, 1, 1).Owner("a").Addr()
	wantRefusal(t, "the only primary", "remove", "--yes", only, only)
}

func TestReplicaOfAForgottenPrimaryIsNotErased(t *testing.T) {
	if new(tool).checkErasable(&health.Picture{Free: []health.Range{{0, 9}}}, &health.Node{Up: true, Replica: true, Keys: 1}) == nil {
		t.Error("the last copy of unowned slots may be erased")
	}
}
