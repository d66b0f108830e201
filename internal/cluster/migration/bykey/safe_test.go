package bykey

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
)

// Method: the target runs 0.10.0, and refuses one kind of command in each round but the last.
func TestOnlyStaleCopiesAreDeletedWithSafeWrites(t *testing.T) {
	for _, refused := range []string{"CLUSTER NODES", "CLUSTER REFUSECOPIES", "CLUSTER COUNTKEYSINSLOT", "CLUSTER GETKEYSINSLOT", "ASKING", "DEL", ""} {
		synctest.Test(t, func(t *testing.T) {
			m := newMove(t)
			m.o.OpenInternal = func(context.Context, model.NodeID) (*client.Conn, error) { return nil, resp.ReplyError("ERR unknown") }
			m.change(func() { m.refused = refused })
			target := *m.view.Nodes[1]
			target.Catalog = true

			err := m.DeleteCopies(t.Context(), m.view, &target, slotOfK)
			if (err == nil) != (refused == "") {
				t.Errorf("the target refuses %q, and the outcome is %v", refused, err)
			}
			if refused == "" {
				m.want(t, true, true)
			}
		})
	}
}

// Without an answer, a copy on which a tool relies would look like any other.
func TestNoCopyIsDeletedUntilTheTargetSaysWhichWereAskedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMove(t)
		m.o.OpenInternal = func(context.Context, model.NodeID) (*client.Conn, error) { return nil, io.EOF }
		target := *m.view.Nodes[1]
		target.Catalog = true
		if m.DeleteCopies(t.Context(), m.view, &target, slotOfK) == nil {
			t.Error("the copies count as deleted")
		}
		m.want(t, false, true)
	})
}

// Once a key has expired, clients are sent to the target, and may write a new one there.
func TestKeyThatHasExpiredHereStaysAtTheTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMove(t)
		m.o.OpenInternal = func(context.Context, model.NodeID) (*client.Conn, error) { return nil, resp.ReplyError("ERR unknown") }
		m.node.Client().Do("PEXPIRE {k}both 1")
		time.Sleep(time.Second)
		target := *m.view.Nodes[1]
		target.Catalog = true
		if err := m.DeleteCopies(t.Context(), m.view, &target, slotOfK); err != nil {
			t.Error(err)
		}
		m.want(t, false, true)
	})
}
