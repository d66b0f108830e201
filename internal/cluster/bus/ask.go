package bus

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/nodelogin"
)

// Nodes ask each other as clients where the bus has no message for a question.

// The time for connecting and the whole exchange, which takes up to four round trips. A probe is
// repeated soon, while nothing else repairs shared users on a slow link.
const (
	probeTimeout = time.Second
	askTimeout   = 5 * time.Second
)

// withClient connects to the client port of a node with the rights of a replication link, and lets f
// send commands.
func (b *Bus) withClient(ctx context.Context, n *model.NodeView, trust nodelogin.Trust, timeout time.Duration, f func(c *client.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := b.opt.Transport.DialClientPort(ctx, n.Addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	var loggedIn net.Conn
	if b.opt.Logins != nil {
		if loggedIn, err = b.opt.Logins.AsReplicationUser(ctx, conn, n.ID, trust); err != nil {
			return err
		}
	}
	c := client.New(conn)
	// The nodes of a cluster usually have the same rename-command lines.
	c.Renamed = func(command string) (string, bool) { return b.opt.Engine.Table.NameFor(command) }
	if auth := resp.AuthArgs(b.opt.Config.MasterUser.Get(), b.opt.Config.MasterAuth.Get()); auth != nil && loggedIn == nil {
		if _, err := c.Call(auth...); err != nil {
			return err
		}
	}
	return f(c)
}

// Ask runs a command on any member that has proved that it belongs to the cluster,
// as a client with the rights of a replication link.
func (b *Bus) Ask(ctx context.Context, id model.NodeID, args ...string) (reply string, err error) {
	n := b.View().Node(id)
	if n == nil {
		return "", fmt.Errorf("bus: ask %s: no such node", id)
	}
	err = b.withClient(ctx, n, nodelogin.Optional, askTimeout, func(c *client.Conn) error {
		answer, err := c.Call(args...)
		reply = answer.Text()
		return err
	})
	return reply, err
}
