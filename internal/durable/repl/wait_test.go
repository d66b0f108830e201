package repl

import (
	"context"
	"io"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/server/netio"
)

// slowConn takes some ticks to send replies, as when they wait for an fsync.
type slowConn struct{ engine.Conn }

func (c slowConn) Reply(b []byte) (bool, error) {
	time.Sleep(3 * tickEvery)
	return c.Conn.Reply(b)
}

// A session is parked only after the earlier replies of its batch are sent. Its WAIT must outlast that.
func TestWaitBehindSlowReplies(t *testing.T) {
	t.Parallel()
	p, a := newNode(t, nil), newNode(t, nil)
	server := netio.New(netio.Options{Open: func(c *netio.Conn) netio.Handler { return p.e.Open(slowConn{c}) }})
	defer server.Shutdown(context.Background())
	conn, err := server.Dial(false)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	io.WriteString(conn, "SET k v\r\nWAIT 1 0\r\n")
	eventually(t, "WAIT blocks", func() bool { return p.e.Stats.Blocked() == 1 }, p.infoText)
	follow(t, p, a)
	conn.SetDeadline(time.Now().Add(patience))
	replies := resp.NewReader(conn)
	for _, want := range []string{"+OK", ":1"} {
		if got, err := replies.Next(); err != nil || got.String() != want {
			t.Fatalf("got %v, %v; want %s", got, err, want)
		}
	}
}

// Each replica's acknowledgement may wake the same wait, and the last of them can come late.
func TestLateWakeLeavesTheNextWaitAlone(t *testing.T) {
	t.Parallel()
	p := newNode(t, nil)
	c := p.client()
	waits := func() []*wait {
		p.repl.mu.Lock()
		defer p.repl.mu.Unlock()
		return slices.Collect(maps.Keys(p.repl.waits))
	}
	blocked := func() bool { return p.e.Stats.Blocked() == 1 }
	io.WriteString(c.c, "WAIT 1 0\r\nWAIT 1 0\r\n")
	eventually(t, "the first WAIT blocks", blocked, p.infoText)
	first := waits()[0]
	first.parking.Wake()
	eventually(t, "the second WAIT blocks", blocked, p.infoText)
	if first.parking.Wake(); !blocked() {
		t.Error("the second WAIT has ended without a replica")
	}
	c.c.Close()
	eventually(t, "a client that has left is forgotten", func() bool { return len(waits()) == 0 }, p.infoText)
}
