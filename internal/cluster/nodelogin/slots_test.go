package nodelogin_test

import (
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/nodelogin"
	"github.com/skeindb/skein/skeintest"
)

// A login does not entitle a node to slots whose keys it would lose.
func TestNodeThatAsksForSlotsIsChecked(t *testing.T) {
	t.Parallel()
	c := skeintest.Cluster(t, 2, 1, skeintest.Settings{"cluster-secret": "secret", "cluster-databases": "2"})
	l := &lab{t: t, primary: c.Owner("a")}
	id := func(n *skeintest.Node) string { return talk(l.dialNode(n))("CLUSTER", "MYID") }
	other, name := id(c.Owner("b")), strings.Repeat("1", model.IDLen)
	l.to, _ = model.ParseID(id(l.primary))
	l.from, _ = model.ParseID(other)
	l.admin = talk(l.dial())
	l.must("SELECT 1")
	l.must("SET a 1")
	for _, tt := range []struct{ target, slot, want string }{
		{other, "0", "not the owner"},
		{id(c.Owner("b").Replicas()[0]), "16000", "is not a master"},
		{id(l.primary), "16000", "is not a master"},
		{name, "16000", "is not a master"},
		{other, "15495", "keys outside database 0"},
	} {
		do, err := l.logIn("cluster-secret secret", nodelogin.Internal)
		do("CLUSTER", "SYNCSLOTS", "CONF", "NODE-ID", tt.target)
		if got := do("CLUSTER", "SYNCSLOTS", "SYNC", name, tt.slot, tt.slot); !strings.Contains(got, tt.want) {
			t.Errorf("%+v: got %q, login: %v", tt, got, err)
		}
	}
}
