package bus

import (
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/command/clientcmd"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/testkit/fakepeer"
)

// withMeanwhile returns a node beside a primary b with a greater epoch, and a command MEANWHILE
// that calls f.
func withMeanwhile(t *testing.T, f func(n *node, b *fakepeer.Peer)) *node {
	n, _, b := movingNode(t)
	b.Set(func(h *model.Message) { h.ConfigEpoch, h.CurrentEpoch = 10, 10 })
	b.Ping()
	n.e.SetTable(command.NewTable(engine.Specs(), clientcmd.Specs(), n.specs(), []*command.Spec{{Name: "meanwhile", Group: command.Cluster, Arity: 1,
		Flags: command.Session, Run: func(c *command.Ctx) { f(n, b); c.OK() }}}))
	return n
}

// redis-cli's fix gets its slot, though the old owner claims it after each command.
func TestNoMessageInTransaction(t *testing.T) {
	n := withMeanwhile(t, func(n *node, b *fakepeer.Peer) {
		n.post(model.Recv{Link: n.View().Node(b.ID).Link, Msg: b.Message(model.TypePong)})
	})
	got := n.client().do(strings.Join([]string{"MULTI", "CLUSTER DELSLOTS 5000", "MEANWHILE", "CLUSTER ADDSLOTS 5000", "MEANWHILE", "CLUSTER BUMPEPOCH", "EXEC"}, "\r\n"))
	if want := "*5\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n+BUMPED 11\r\n"; !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want the end %q", got, want)
	}
	n.is("CLUSTER SAVECONFIG", "+OK\r\n") // behind the messages
	if v := n.View(); v.Owner(5000) != v.Myself() {
		t.Errorf("the slot is not the node's:\n%s", n.NodesText(false, ""))
	}
}

// A transaction that lasts does not keep the node from its peers for ever, or a second time.
func TestLongTransaction(t *testing.T) {
	pings := 0
	n := withMeanwhile(t, func(n *node, b *fakepeer.Peer) {
		n.call(untilRun, func(*protocol.Machine, model.Times) {
			if pings > 0 && n.transactions.hold() {
				t.Error("the transaction holds messages back a second time")
			}
		})
		b.Ping()
		pings++
	})
	n.client().do("MULTI\r\nCLUSTER SAVECONFIG\r\nMEANWHILE\r\nCLUSTER SAVECONFIG\r\nMEANWHILE\r\nEXEC")
	if pings != 2 {
		t.Errorf("%d pings were answered, want 2", pings)
	}
	n.call(untilRun, func(*protocol.Machine, model.Times) {
		if len(n.transactions) != 0 {
			t.Error("the transaction is remembered after its end")
		}
	})
}
