package proxy

import (
	"bytes"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
)

// CLIENT LIST, KILL and UNBLOCK cover the proxy clients of all nodes, and the other clients of this one. Each
// node runs the command itself, on a link.

// clientsPatience is how long they wait for a node that hangs, and is not suspected yet.
const clientsPatience = 5 * time.Second

// askAboutClients returns the replies of the nodes at which a command succeeds. If there are none, or the user
// may not run it everywhere, failure is the client's reply.
func (p *Proxy) askAboutClients(c asker, r request) (replies []reply, failure reply) {
	failure = c.refused("CLUSTERDOWN No node has answered", false)
	for _, one := range c.askSome(r, clientsPatience, func(*model.NodeView) bool { return true }) {
		if !one.Failed() {
			replies = append(replies, one)
			continue
		}
		failure = one
		if resp.ReplyError(one.Text()).Code() == "NOPERM" {
			return nil, failure
		}
	}
	return replies, failure
}

func (p *Proxy) listClients(c asker, r request) reply {
	replies, failure := p.askAboutClients(c, r)
	if replies == nil {
		return failure
	}
	var lists [][]byte
	for _, one := range replies {
		lists = append(lists, bytes.TrimPrefix(one.Text(), []byte("txt:")))
	}
	slices.SortFunc(lists, bytes.Compare)
	return c.textReply(slices.Concat(lists...))
}

func (p *Proxy) endClients(c asker, r request) reply {
	replies, failure := p.askAboutClients(c, r)
	if replies == nil || replies[0][0] != byte(resp.Integer) {
		return pick(replies, false, failure)
	}
	var sum int64
	for _, one := range replies {
		sum += one.Int()
	}
	return intReply(sum)
}

// pauseClients runs CLIENT PAUSE or UNPAUSE on all nodes. Every primary with slots that has not failed must confirm it.
func (p *Proxy) pauseClients(c asker, r request) reply {
	asked := map[model.NodeID]bool{}
	replies := c.askSome(r, p.timeout(), func(n *model.NodeView) bool {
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
