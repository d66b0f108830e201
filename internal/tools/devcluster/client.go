package devcluster

import (
	"context"
	"time"

	"github.com/skeindb/skein/internal/base/client"
)

// replyTimeout is the longest time to wait for one reply.
const replyTimeout = 2 * time.Second

// nodeConn is a connection to one node, for one goroutine. After an error of the connection,
// unlike an error reply, it cannot be used any more.
type nodeConn struct{ conn *client.Conn }

func dial(addr, auth string) (*nodeConn, error) {
	conn, err := client.Dial(context.Background(), addr)
	if err != nil {
		return nil, err
	}
	c, err := client.On(conn, "", auth, replyTimeout)
	if err != nil {
		return nil, err
	}
	return &nodeConn{c}, nil
}

func (c *nodeConn) close() { c.conn.Close() }

// do sends one command and returns its reply as text.
func (c *nodeConn) do(args ...string) (string, error) {
	v, err := c.conn.Ask(replyTimeout, args...)
	if err != nil {
		return "", err
	}
	return v.Text(), nil
}
