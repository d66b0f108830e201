package proxy

import (
	"fmt"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/cluster/proxy/link"
	"github.com/skeindb/skein/internal/command/outage"
)

// Commands without keys are not redirected, so the proxy checks that their replies cover every slot.

// share is one primary's part in such a command.
type share struct {
	*link.Call
	node   model.NodeID
	served model.SlotSet // the slots that it served both before and after the command
	open   model.SlotSet // those that move key by key
	steady bool          // it has gained and lost none meanwhile
}

// askShard runs a command on a primary. Several may run at a time.
func (c *Client) askShard(node model.NodeID, r request) *share {
	s := &share{Call: c.sign(link.NewCall(r, noSlot), c.marked), node: node}
	s.Treat(link.Fenced)
	slots := c.p.links.Request("cluster", "forward", "slots")
	before, after, l := link.NewCall(slots, noSlot), link.NewCall(slots, noSlot), c.sharedLink(node)
	l.Do("", before, s.Call, after)
	if s.State() == link.Answered && after.Sendable() && !after.Unsent() { // after a long reply
		l.Do("", after)
	}
	if before.Refusal().Code == outage.CodeNoAuth {
		s.Call = before
	}
	if s.State() != link.Answered || after.State() != link.Answered {
		return s
	}
	_, first := before.Replies()
	sets := append(first.Elems(), after.Result().Elems()...)
	var bits [4]model.SlotSet
	for i := range min(len(sets), len(bits)) {
		copy(bits[i][:], sets[i].Text())
	}
	for i := range s.served {
		s.served[i], s.open[i] = bits[0][i]&bits[2][i], bits[1][i]|bits[3][i]
	}
	s.steady = bits[0] == bits[2]
	return s
}

// failure returns the client's reply if one node's call ends the command.
func (c *Client) failure(s *link.Call) (r reply, ends bool) {
	if c.noteSilence(s); c.lockedOut(s) {
		return s.Result(), true
	}
	if s.Settled() && s.Result().Failed() {
		return s.Result(), true
	}
	return nil, false
}

// askPrimaries runs a command on the reachable primaries that which selects, at the same time.
func (c *Client) askPrimaries(r request, which func(*model.NodeView) bool) (shares []*share) {
	if c.outdated() {
		return nil
	}
	var nodes []model.NodeID
	for _, n := range c.p.o.View().Nodes {
		if n.Flags.Has(model.FlagPrimary) && !n.Witness && c.reaches(n) && which(n) {
			nodes = append(nodes, n.ID)
		}
	}
	c.inPlace(len(nodes) == 1 && nodes[0] == c.p.o.View().Myself().ID, func() {
		shares = peers.Each(nodes, func(node model.NodeID) *share { return c.askShard(node, r) })
	})
	return shares
}

func hasSlots(n *model.NodeView) bool { return !n.Slots.Empty() }

// askOwner is askShard for the owner of a slot, if that is reachable. A failure is the client's reply.
func (c *Client) askOwner(slot int, r request) (s *share, failure reply) {
	s = &share{Call: new(link.Call)}
	v := c.p.o.View()
	if n := v.Owner(slot); c.reaches(n) {
		c.inPlace(n == v.Myself(), func() { s = c.askShard(n.ID, r) })
	}
	failure, _ = c.failure(s.Call)
	return s, failure
}

// awaitShard is awaitSlot for a command that needs all shards. It returns the client's reply once the wait is over.
func (c *Client) awaitShard(slot int) (failure reply) {
	again := c.awaitSlot(slot)
	if again {
		return nil
	}
	return c.unserved(fmt.Sprintf("CLUSTERDOWN The command needs all shards, but slot %d was not served %s", slot, c.inTime()))
}

func allSlots() *model.SlotSet {
	all := new(model.SlotSet)
	all.SetRange(0, model.SlotCount, true)
	return all
}

// readAll runs a read on all primaries, until their replies cover each slot exactly once. moving says that
// keys may have moved between two replies. If there are no shares, failure is the client's reply.
func (c *Client) readAll(r request) (shares []*share, moving bool, failure reply) {
	for {
		left, covered, steady := allSlots(), 0, true
		shares = c.askPrimaries(r, hasSlots)
		for _, s := range shares {
			moving = moving || !s.open.Empty()
		}
		if moving { // perhaps to a node that has no slots yet
			shares = c.askPrimaries(r, func(*model.NodeView) bool { return true })
		}
		for _, s := range shares {
			if failure, ends := c.failure(s.Call); ends {
				return nil, false, failure
			}
			left, covered, steady = left.Without(&s.served), covered+s.served.Len(), steady && s.steady
		}
		if steady && left.Empty() && covered == model.SlotCount {
			return shares, moving, nil
		}
		missing := max(left.Next(0), 0) % model.SlotCount
		if failure := c.awaitShard(missing); failure != nil {
			return nil, false, failure
		}
	}
}

// writeAll runs a write on primaries until each slot has been on one of them, and returns their replies.
// If it cannot finish, failure is the client's reply.
func (c *Client) writeAll(r request) (replies []reply, failure reply) {
	for left, first := allSlots(), true; ; first = false {
		for _, s := range c.askPrimaries(r, func(n *model.NodeView) bool { return first || n.Slots.Overlaps(left) }) {
			if s.State() == link.Unknown {
				return nil, link.NoReply()
			}
			if s.State() == link.Answered {
				left, replies = left.Without(&s.served), append(replies, s.Result())
				c.wrote(s.node, s.Link().Peer().RunID())
			}
		}
		if left.Empty() {
			return replies, nil
		}
		if !c.backOff() {
			return nil, c.undecided(fmt.Sprintf("CLUSTERDOWN The command may have run on some shards only, because slot %d was not served %s", left.Next(0), c.inTime()))
		}
	}
}

// changeAll is writeAll once all shards serve and allow the command, so that the cluster is not changed in part.
func (c *Client) changeAll(r request) (replies []reply, failure reply) {
	if shares, _, failure := c.readAll(c.p.trial(r)); shares == nil {
		return nil, failure
	}
	return c.writeAll(r)
}

// pick returns the first reply that has failed, or that has not, or else any. It returns none if there are no replies.
func pick(replies []reply, failed bool, none reply) reply {
	for _, r := range replies {
		none = r
		if r.Failed() == failed {
			break
		}
	}
	return none
}

// union returns the distinct elements of arrays.
func union(arrays []reply) (all []reply) {
	seen := map[string]bool{}
	for _, a := range arrays {
		for _, e := range a.Elems() {
			if !seen[string(e)] {
				seen[string(e)], all = true, append(all, e)
			}
		}
	}
	return all
}
