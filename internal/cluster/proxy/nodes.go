package proxy

import (
	"slices"
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/command"
)

// Scripts belong to nodes, replicas too, and not to slots.

// patience is how long a count waits for a node that hangs, and is not suspected yet.
const patience = time.Second

// askNodes returns the replies of the nodes that do not hang.
func (c *Client) askNodes(r request) []reply {
	return c.askSome(r, patience, func(*model.NodeView) bool { return true })
}

// askSome returns the replies of the nodes that which selects, except those that are silent for limit.
func (c *Client) askSome(r request, limit time.Duration, which func(*model.NodeView) bool) []reply {
	if c.outdated() {
		return nil
	}
	r.argv = cloneArgs(r.argv) // a call may outlast the command
	c.signed()                 // now, because several goroutines sign the calls
	nodes := slices.DeleteFunc(slices.Clone(c.p.o.View().Nodes), func(n *model.NodeView) bool { return !peers.Reachable(n) || !which(n) })
	replies := peers.Each(nodes, func(n *model.NodeView) reply { return c.askNode(n.ID, r, limit) })
	return slices.DeleteFunc(replies, func(one reply) bool { return one == nil })
}

// askNode returns a node's reply, or nil. Several may run at a time.
func (c *Client) askNode(node model.NodeID, r request, limit time.Duration) reply {
	lane := c.lane
	if r.spec.Group == command.Scripting && r.spec.Flags&command.AllowBusy != 0 || r.spec.Group == command.Connection {
		lane = privateLane // the shared link may be waiting for the script, or for the client
	}
	l, one, done := c.p.link(linkKey{node, c.identity, lane}), c.sign(newCall(r, noSlot), false), make(chan struct{})
	if l.stalledFor() >= patience && limit == patience && lane >= 0 {
		return nil
	}
	c.p.spawn(func() {
		defer close(done)
		if !c.p.policies[r.spec.ID].onClients || l.awaitCurrent() {
			l.do("", one)
		}
		if lane == privateLane {
			c.p.release(l)
		}
	})

	if !l.await(done, limit) {
		return nil
	}
	if one.state == answered {
		return one.reply
	}
	if code, _ := one.refusal(); code == codeNoAuth && r.spec.Flags&command.Peers != 0 {
		return errorReply(errNoAuth)
	}
	return nil
}

// await reports whether done is closed within limit, or later while the link works off a backlog. It waits in steps, so
// that a stall of this node uses up only one.
func (l *link) await(done <-chan struct{}, limit time.Duration) bool {
	moves := func() bool { return l.open() && l.waiting.Load() > 0 && l.stalledFor()+2*checkEvery < limit }
	for waited := time.Duration(0); waited < limit || moves(); waited += checkEvery {
		select {
		case <-done:
			return true
		case <-time.After(checkEvery):
		}
	}
	return false
}

// refusedElsewhere returns the error reply if a primary would not let the client run a command that affects all nodes, or
// nil. A primary that does not answer soon has no say, or it could prevent its own repair.
func (c *Client) refusedElsewhere(r request) reply {
	switch got := pick(c.askSome(c.p.trial(r), patience, hasSlots), true, okReply()); {
	case c.outdated():
		return noReply()
	case got.failed():
		return got
	}
	return nil
}
