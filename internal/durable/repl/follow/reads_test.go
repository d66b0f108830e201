package follow

import (
	"context"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/server/netio"
	"github.com/skeindb/skein/internal/testkit/testlimit"
)

// Until the bus has brought an in-sync set, this is all that makes a new replica hold its replies back.
func TestNewReplicaExpectsAWordFromItsPrimary(t *testing.T) {
	t.Parallel()
	n := newNode(t, nil)
	mayHold := func(after string, ticks int, streaming, want bool) {
		for range ticks {
			n.replica.tickReads(streaming, false)
		}
		if got := n.replica.PrimaryMayHold(); got != want {
			t.Errorf("after %s: %v", after, got)
		}
	}
	n.replica.expectSnapshot()
	mayHold("a long load", firstWordTicks, false, true)
	mayHold("a stream without a word", firstWordTicks, true, false)
	n.replica.hearConfirmed(word(0))
	mayHold("a word", firstWordTicks, true, true)
	n.replica.expectStream()
	mayHold("a new link", 1, true, true)
	mayHold("a new link without a word", firstWordTicks, true, false)
}

func TestWordOfTheLastLinkConfirmsNoLaterWrite(t *testing.T) {
	t.Parallel()
	n := newNode(t, nil)
	n.replica.hearConfirmed(word(math.MaxInt64))
	n.replica.expectStream()
	if got, end := n.replica.held.Confirmed(), n.replica.log.Offset(); got > end {
		t.Errorf("the stream ends at %d, and is confirmed up to %d", end, got)
	}
}

// word returns the argument of the PING that confirms the stream up to an offset.
func word(upTo int64) []byte { return fmt.Append(nil, "skein-confirmed:", upTo) }

// The offsets of the next stream may be lower, so a record that stayed would pass for confirmed.
func TestRecordOfWritesEndsWithASnapshot(t *testing.T) {
	t.Parallel()
	n := newNode(t, nil)
	n.e.Ack = primaryConfirms{}
	view := *n.e.View()
	view.Safe = true
	n.e.SetView(&view)
	server := netio.New(netio.Options{Open: func(c *netio.Conn) netio.Handler { return n.e.Open(c) }})
	defer server.Shutdown(context.Background())
	conn, err := server.Dial(false)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(testlimit.Patience))
	replies := resp.NewReader(conn)
	read := func(when, want string) {
		if got, err := replies.Do(conn, "EXISTS", "a"); err != nil || !strings.HasPrefix(got.String(), want) {
			t.Errorf("%s, a read gets %v, %v", when, got, err)
		}
	}

	n.replica.expectStream()
	read("during the stream", ":0")
	n.replica.expectSnapshot()
	read("before a snapshot", "-MASTERDOWN")
}

// primaryConfirms ends every wait with success.
type primaryConfirms struct{}

func (primaryConfirms) AwaitLocal(engine.Waiter, bool) bool          { return true }
func (primaryConfirms) AwaitReplicas(engine.Waiter, bool) bool       { return true }
func (primaryConfirms) AwaitPrimary(engine.Waiter, int64, bool) bool { return true }
