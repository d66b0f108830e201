package repl

import (
	"context"
	"io"
	"net"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/durable/repl/local"
	"github.com/skeindb/skein/internal/server/netio"
)

// slowConn takes some ticks to send replies, as when they wait for an fsync.
type slowConn struct{ clients.Conn }

func (c slowConn) Reply(b []byte) (bool, error) {
	time.Sleep(3 * local.TickEvery)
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
	attach(t, p, a)
	wantOneReplica(t, conn)
}

// wantOneReplica reads the replies to SET and WAIT.
func wantOneReplica(t *testing.T, conn net.Conn) {
	t.Helper()
	conn.SetDeadline(time.Now().Add(patience))
	replies := resp.NewReader(conn)
	for _, want := range []string{"+OK", ":1"} {
		if got, err := replies.Next(); err != nil || got.String() != want {
			t.Fatalf("got %v, %v; want %s", got, err, want)
		}
	}
}
