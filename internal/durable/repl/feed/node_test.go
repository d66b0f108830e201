package feed

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/durable/changelog"
	"github.com/skeindb/skein/internal/durable/repl/hold"
	"github.com/skeindb/skein/internal/durable/repl/local"
	"github.com/skeindb/skein/internal/durable/role"
	"github.com/skeindb/skein/internal/durable/snapshot"
	"github.com/skeindb/skein/internal/server/netio"
	"github.com/skeindb/skein/internal/testkit/testlimit"
	"github.com/skeindb/skein/internal/types"
)

const patience = testlimit.Patience

// node is a primary that has only this half of replication. Its clients come through pipes.
type node struct {
	t        *testing.T
	e        *engine.Engine
	role     *role.Node
	replicas *Replicas
}

func newNode(t *testing.T) *node {
	heap, err := mem.New(mem.Options{Reserve: 160 << 20})
	if err != nil {
		t.Fatal(err)
	}
	e := engine.New(engine.Options{Store: store.New(heap, types.Table(), 1), Env: &command.Env{}})
	log, changes := slog.New(slog.DiscardHandler), changelog.New(e, false)
	here := &local.Node{Engine: e, Data: snapshot.New(t.Context(), e, changes, log), Role: role.New(func(_, _ role.State) {}),
		Log: log, Ctx: t.Context(), Settings: local.DefaultSettings}
	r := New(here, hold.New(here), Options{})
	t.Cleanup(func() {
		r.Close()
		e.Store.Close()
		heap.Close()
	})

	e.SetTable(command.NewTable(engine.Specs(), types.Specs(), []*command.Spec{
		{Name: "psync", Group: command.Server, Arity: 3, Flags: command.Session | command.LocksLate, Run: r.PSync},
		{Name: "replconf", Group: command.Server, Arity: -1, Flags: command.Session | command.FromReplica, Run: r.ReplConf},
		{Name: "wait", Group: command.Generic, Arity: 3, Flags: command.Session | command.Blocking, Run: r.Wait},
	}))
	changes.StartBacklog(1 << 20)
	changes.UpdateEngine()
	return &node{t, e, here.Role, r}
}

// connect opens a connection, and sends commands on it. The session gets what wrap returns, unless that is nil.
func (n *node) connect(commands string, wrap func(clients.Conn) clients.Conn) net.Conn {
	server := netio.New(netio.Options{Open: func(c *netio.Conn) netio.Handler {
		if wrap == nil {
			return n.e.Open(c)
		}
		return n.e.Open(wrap(c))
	}})
	conn, err := server.Dial(false)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() {
		conn.Close()
		server.Shutdown(context.Background())
	})
	conn.SetDeadline(time.Now().Add(patience))
	io.WriteString(conn, commands)
	return conn
}

// attach connects a replica that has all that is in the stream now.
func (n *node) attach() net.Conn {
	h := n.replicas.log.History()
	conn := n.connect(fmt.Sprintf("PSYNC %s %d\r\n", h.ID, h.Next), nil)
	n.eventually("the replica is online", func() bool { return n.replicas.Online() == 1 })
	return conn
}

func (n *node) eventually(what string, ok func() bool) {
	n.t.Helper()
	for end := time.Now().Add(patience); !ok(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(end) {
			n.t.Fatalf("%s: not within %v", what, patience)
		}
	}
}
