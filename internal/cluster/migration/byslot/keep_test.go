package byslot

import (
	"context"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/command/route"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

// settled is a cluster in which no slots are on their way.
type settled struct{ oneOwner }

func (*settled) Coming() map[string]Coming { return nil }
func (*settled) Recovering() bool          { return false }

// importOfOneKey returns an import with safe writes that has received its data.
func importOfOneKey(t *testing.T) (*labtest.Node, *importer) {
	n, conn := labtest.New(t, labtest.NewDisk(), 16<<20), new(heldConn)
	t.Cleanup(n.Close)
	n.Serve()
	n.Client().Do("SET key value")
	m := New(Options{
		Engine: n.E, Log: n.Log, Cluster: new(settled), Repl: fakeRepl{appended: func([]byte) {}},
		Settings: func() Settings { return Settings{Silence: time.Minute, NodeTimeout: time.Minute, LogLen: 1} },
	})
	i := &importer{m: m, s: n.E.Open(conn), conn: conn, name: jobN, source: nodeA, safe: true,
		slots: someSlots(int(hashslot.Slot([]byte("key")))), flushes: n.E.Flushes()}
	i.i = NewImport(Job{Name: jobN, Slots: i.slots, Safe: true}, m.limits(), m.now())
	return n, i
}

func TestSafeImportAsksForSlotsOnlyWithTheirDataOnDisk(t *testing.T) {
	for _, tt := range []struct {
		command string
		diskErr error
		asks    bool
	}{{"PING", nil, true}, {"FLUSHDB", nil, false}, {"PING", syscall.ENOSPC, false}} {
		n, i := importOfOneKey(t)
		n.Client().Do(tt.command)
		i.m.o.SyncFile = func(context.Context) error { return tt.diskErr }
		i.i.taking = true
		i.takeGiven()
		i.m.wg.Wait()
		if sent := string(i.conn.(*heldConn).out); strings.Contains(sent, "REQUEST-FAILOVER") != tt.asks || i.i.State != CleaningUp {
			t.Errorf("%+v: the state is %v, and the source is told %q", tt, i.i.State, sent)
		}
	}
}

func TestCleanupKeepsKeysThatTheShardMayOwn(t *testing.T) {
	for name, tt := range map[string]struct {
		meanwhile func(*importer)
		keys      int
	}{
		"nothing happens":     {func(*importer) {}, 0},
		"the node is demoted": {func(i *importer) { i.m.o.Engine.SetView(&route.View{Replica: true}) }, 1},
		"it gets the slots":   {func(i *importer) { i.m.o.Cluster.(*settled).taken = i.slots }, 1},
	} {
		n, i := importOfOneKey(t)
		i.m.o.BeforeDiscard = func(*Slots) { tt.meanwhile(i) }
		i.Closed()
		i.m.wg.Wait()
		if keys := n.E.Store.SlotKeys(hashslot.Slot([]byte("key"))); keys != tt.keys {
			t.Errorf("%s while the keys are set aside: %d are left, want %d", name, keys, tt.keys)
		}
	}
}

func TestImportDoesNotBeginAfterADemotion(t *testing.T) {
	n, i := importOfOneKey(t)
	i.m.o.BeforeDelete = func(int) { n.E.SetView(&route.View{Replica: true}) }
	if got := i.m.setLeftoversAside(&i.slots); got != errOnlyPrimary {
		t.Errorf("got %q, want %q", got, errOnlyPrimary)
	}
}
