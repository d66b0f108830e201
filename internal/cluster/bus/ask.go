package bus

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/nodelogin"
)

// Nodes ask each other as clients where the bus has no message for a question.

// askTimeout limits the time for connecting and the whole exchange.
const askTimeout = time.Second

// talk is converse for replies that are texts or numbers.
func (b *Bus) talk(ctx context.Context, n *model.NodeView, f func(do func(args ...string) (string, error)) error) error {
	return b.converse(ctx, n, func(do func(args ...string) (resp.Reply, error)) error {
		return f(func(args ...string) (string, error) {
			reply, err := do(args...)
			return reply.Text(), err
		})
	})
}

// converse connects to a node of this shard, or to the other end of a migration, as a client with the
// rights of a replication link, and lets f send commands.
func (b *Bus) converse(ctx context.Context, n *model.NodeView, f func(do func(args ...string) (resp.Reply, error)) error) error {
	return b.converseWith(ctx, n, nodelogin.Needed, f)
}

func (b *Bus) converseWith(ctx context.Context, n *model.NodeView, trust nodelogin.Trust, f func(do func(args ...string) (resp.Reply, error)) error) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	conn, err := b.opt.Transport.DialClientPort(ctx, n.Addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(askTimeout)); err != nil {
		return err
	}
	var loggedIn net.Conn
	if b.opt.Logins != nil {
		if loggedIn, err = b.opt.Logins.AsReplicationUser(ctx, conn, n.ID, trust); err != nil {
			return err
		}
	}
	r := resp.NewReader(conn)
	do := func(args ...string) (resp.Reply, error) {
		reply, err := r.Do(conn, args...)
		// The nodes of a cluster usually have the same rename-command lines.
		if err == nil && replyHas(reply.Err(), "ERR unknown command") {
			if name, ok := b.opt.Engine.Table.NameFor(args[0]); ok && !strings.EqualFold(name, args[0]) {
				reply, err = r.Do(conn, append([]string{name}, args[1:]...)...)
			}
		}
		if err == nil {
			err = reply.Err()
		}
		return reply, err
	}
	if auth := resp.AuthArgs(b.opt.Config.MasterUser.Get(), b.opt.Config.MasterAuth.Get()); auth != nil && loggedIn == nil {
		if _, err := do(auth...); err != nil {
			return err
		}
	}
	return f(do)
}

// Ask runs a command on any member that has proved that it belongs to the cluster,
// as a client with the rights of a replication link.
func (b *Bus) Ask(ctx context.Context, id model.NodeID, args ...string) (reply string, err error) {
	n := b.View().Node(id)
	if n == nil {
		return "", fmt.Errorf("bus: ask %s: no such node", id)
	}
	err = b.converseWith(ctx, n, nodelogin.Optional, func(do func(args ...string) (resp.Reply, error)) error {
		answer, err := do(args...)
		reply = answer.Text()
		return err
	})
	return reply, err
}

// replyHas reports whether err is an error reply that begins with prefix.
func replyHas(err error, prefix string) bool {
	var reply resp.ReplyError
	return errors.As(err, &reply) && strings.HasPrefix(string(reply), prefix)
}

// ownLine returns the fields of the line in a CLUSTER NODES reply that describes the node
// that sent it; nil if there is none.
func ownLine(table string) []string {
	for line := range strings.Lines(table) {
		if f := strings.Fields(line); len(f) > 2 && strings.Contains(f[2], "myself") {
			return f
		}
	}
	return nil
}
