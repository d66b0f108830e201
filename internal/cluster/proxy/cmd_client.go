package proxy

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clientinfo"
	"github.com/skeindb/skein/internal/command/engine"
)

// CLIENT LIST, KILL and UNBLOCK cover the proxy clients of all nodes, and the other clients of this one. Each
// node runs the command itself, on a link.

// clientsPatience is how long they wait for a node that hangs, and is not suspected yet.
const clientsPatience = 5 * time.Second

// newIDBase returns what is added to the IDs of a process's proxy clients. It is random, so that nodes need not
// agree on ranges, and leaves the IDs exact in JavaScript and Lua.
func newIDBase() int64 { return 1<<40 + rand.Int64N(1<<52) }

// lists reports whether a session stands for an application. ordinary includes those of the ordinary port.
func lists(s *engine.Session, ordinary bool) bool {
	switch d := s.Dispatcher().(type) {
	case nil:
		return ordinary
	case *Client:
		r := d.relay.Load()
		return r == nil || !r.far.current // otherwise the primary lists it
	}
	return false
}

// Lists implements engine.Dispatcher.
func (o *owner) Lists(s *engine.Session) bool { return lists(s, o.self) }

// Lists implements engine.Dispatcher.
func (c *Client) Lists(s *engine.Session) bool { return lists(s, true) }

// Describe implements engine.Dispatcher.
func (o *owner) Describe(*clientinfo.Info, bool) {}

// Describe implements engine.Dispatcher.
func (c *Client) Describe(i *clientinfo.Info, atProxyPort bool) {
	if b := c.blocked.Load(); b != nil && b.place == overLinks || c.heldBack.Load() {
		i.Flags = strings.TrimPrefix(i.Flags, "N") + "b"
	}
	if c.monitors.Load() {
		i.Flags = "O" + strings.TrimPrefix(i.Flags, "N")
	}
	if i.Watched += int(c.watchedKeys.Load()); atProxyPort && c.relayedFor != nil {
		i.ID, i.Addr, _ = c.relayedFor.origin()
	}
}

// askAboutClients returns the replies of the nodes at which a command succeeds. If there are none, or the user
// may not run it everywhere, failure is the client's reply.
func askAboutClients(c *Client, r request) (replies []reply, failure reply) {
	failure = c.undecided("CLUSTERDOWN No node has answered")
	for _, one := range c.askSome(r, clientsPatience, func(*model.NodeView) bool { return true }) {
		if !one.failed() {
			replies = append(replies, one)
		} else if failure = one; resp.ReplyError(one.text()).Code() == "NOPERM" {
			return nil, failure
		}
	}
	return replies, failure
}

func listClients(c *Client, r request) reply {
	replies, failure := askAboutClients(c, r)
	if replies == nil {
		return failure
	}
	var lists [][]byte
	for _, one := range replies {
		lists = append(lists, bytes.TrimPrefix(one.text(), []byte("txt:")))
	}
	slices.SortFunc(lists, bytes.Compare)
	return c.textReply(slices.Concat(lists...))
}

func endClients(c *Client, r request) reply {
	replies, failure := askAboutClients(c, r)
	if replies == nil || replies[0][0] != byte(resp.Integer) {
		return pick(replies, false, failure)
	}
	var sum int64
	for _, one := range replies {
		sum += one.int()
	}
	return intReply(sum)
}

// pauseClients runs CLIENT PAUSE or UNPAUSE on all nodes. Every primary with slots that has not failed must confirm it.
func pauseClients(c *Client, r request) reply {
	asked := map[model.NodeID]bool{}
	replies := c.askSome(r, c.p.timeout(), func(n *model.NodeView) bool {
		if hasSlots(n) {
			asked[n.ID] = true
		}
		return hasSlots(n)
	})
	c.askSome(r, clientsPatience, func(n *model.NodeView) bool { return !asked[n.ID] })
	if len(replies) < len(asked) {
		return errorReply("ERR The command has run on some nodes only, because a primary has not answered")
	}
	return pick(replies, true, okReply())
}

// execWithClientCommands is EXEC. Queued commands that concern only the connection, such as CLIENT REPLY, run on
// this node after the others, and their replies are put in their places.
func execWithClientCommands(c *Client, exec request) reply {
	queue := c.tx.queue
	staysHere := func(r request) bool { return c.p.policies[r.spec.ID].afterExec || r.spec.Proxy == command.MarksCaching }
	denied := func(r request) bool { return !c.Permits(r.spec, r.argv) }
	if !slices.ContainsFunc(queue, staysHere) {
		return c.exec(exec)
	}

	others := slices.DeleteFunc(slices.Clone(queue), staysHere)
	if !slices.ContainsFunc(queue, denied) { // otherwise exec refuses the whole
		c.tx.queue = others
	}

	// CLIENT CACHING comes here only if the connection cannot be relayed. Tracking too many of the reads does no harm.
	optsIn := func(r request) bool {
		return r.spec.Proxy == command.MarksCaching && c.Cache().Marks(r.argv[2]) && c.Cache().Remembers(true)
	}
	c.marked = c.marked || slices.ContainsFunc(queue, optsIn)

	got := c.exec(exec)
	results := got.elems()
	if got.failed() || got.null() || len(results) != len(others) {
		return got
	}

	all := make([]reply, len(queue))
	for i, r := range queue {
		if staysHere(r) {
			all[i] = c.RunQueued(r.spec, r.argv)
		} else {
			all[i], results = results[0], results[1:]
		}
	}
	c.signature = nil
	return arrayReply(all...)
}
