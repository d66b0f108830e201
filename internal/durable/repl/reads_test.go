package repl

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/durable/insync"
	"github.com/skeindb/skein/internal/durable/repl/hold"
)

// safeReplica returns a replica with safe writes that has loaded a snapshot at offset 100, and the primary's end of its link.
func safeReplica(t *testing.T, timeout time.Duration) (*node, *wire) {
	n, primary := newNode(t, func(s *Settings) { s.Timeout, s.SafeTimeout = time.Hour, timeout }), newFakePrimary(t)
	n.repl.SetSafe(insync.State{On: true})
	n.repl.Follow("127.0.0.1", primary.port, false)
	w := primary.accept()
	w.shake(n.port)
	w.command()
	snapshot := snapshotOf(t, nil)
	w.send(fmt.Sprintf("+FULLRESYNC %s 100\r\n$%d\r\n%s", idA, len(snapshot), snapshot))
	w.command()
	eventually(t, "the link counts as up", func() bool { return !n.e.Gates.Closed(gate.Unconfirmed) }, n.infoText)
	return n, w
}

// awaitInBackground returns the outcome of a client's wait for the primary.
func awaitInBackground(n *node, offset int64, canRedirect bool) <-chan bool {
	outcome := make(chan bool, 1)
	go func() {
		s := n.e.OpenPrimary("reader", func() {})
		confirmed := n.repl.Replica.AwaitPrimary(s.Waiter(), offset, canRedirect)
		s.Close()
		outcome <- confirmed
	}()
	return outcome
}

func TestReplicaAsksOnlyWhileAClientWaits(t *testing.T) {
	t.Parallel()
	n, w := safeReplica(t, time.Hour)
	w.send(set("a", "1"))
	end := int64(100 + len(set("a", "1")))
	for ack := ""; !strings.HasPrefix(ack, fmt.Sprint("REPLCONF ACK ", end)); {
		ack = w.command()
		if strings.Contains(ack, "AWAITS") {
			t.Fatalf("without a client, the replica sends %s", ack)
		}
	}

	outcome := awaitInBackground(n, end, true)
	for !strings.HasSuffix(w.command(), fmt.Sprint("SKEIN-AWAITS ", end)) {
		if len(outcome) > 0 {
			t.Fatal("the wait has ended without a question")
		}
	}
	w.send(string(hold.Ping(end)))
	if !<-outcome {
		t.Error("the client is refused")
	}
}

func TestSilentPrimaryEndsOnlyTheWaitsThatCanBeRedirected(t *testing.T) {
	t.Parallel()
	n, w := safeReplica(t, time.Millisecond)
	patient := awaitInBackground(n, 100, false)
	for _, client := range []string{"a waiting client", "a later client"} {
		if <-awaitInBackground(n, 100, true) {
			t.Errorf("%s may read an unconfirmed write", client)
		}
	}

	w.send(string(hold.Ping(100)))
	if !<-patient {
		t.Error("a client that has nowhere else to go was refused")
	}
}

// The offsets of the next stream may be lower, so a record that stayed would pass for confirmed.
func TestRecordOfWritesEndsWithTheRole(t *testing.T) {
	t.Parallel()
	n := newNode(t, func(s *Settings) { s.Timeout = time.Hour })
	n.e.Ack = primaryConfirms{}
	followFake(t, n)
	view := *n.e.View()
	view.Safe = true
	n.e.SetView(&view)
	c := n.client()
	c.want("EXISTS a", ":0")

	n.repl.roleChanged()
	if got := c.do("EXISTS a"); !strings.HasPrefix(got, "-MASTERDOWN") {
		t.Errorf("a read gets %s", got)
	}
}

// primaryConfirms ends every wait with success.
type primaryConfirms struct{}

func (primaryConfirms) AwaitLocal(engine.Waiter, bool) bool          { return true }
func (primaryConfirms) AwaitReplicas(engine.Waiter, bool) bool       { return true }
func (primaryConfirms) AwaitPrimary(engine.Waiter, int64, bool) bool { return true }
