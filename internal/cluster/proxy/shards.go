package proxy

import (
	"fmt"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
)

// Commands without keys are not redirected, so the proxy checks that their replies cover every slot.

// share is one primary's part in such a command.
type share struct {
	*call
	node   model.NodeID
	served model.SlotSet // the slots that it served both before and after the command
	open   model.SlotSet // those that move key by key
	steady bool          // it has gained and lost none meanwhile
}

// askShard runs a command on a primary. Several may run at a time.
func (c *Client) askShard(node model.NodeID, r request) *share {
	s := &share{call: c.sign(newCall(r, noSlot), c.marked), node: node}
	s.treatment |= fenced
	slots := c.p.request("cluster", "forward", "slots")
	before, after, l := newCall(slots, noSlot), newCall(slots, noSlot), c.sharedLink(node)
	if l.do("", before, s.call, after); s.state == answered && after.state == declined { // after a long reply
		l.do("", after)
	}
	if code, _ := before.refusal(); code == codeNoAuth {
		s.call = before
	}
	if s.state != answered || after.state != answered {
		return s
	}
	sets := append(before.reply.elems(), after.reply.elems()...)
	var bits [4]model.SlotSet
	for i := range min(len(sets), len(bits)) {
		copy(bits[i][:], sets[i].text())
	}
	for i := range s.served {
		s.served[i], s.open[i] = bits[0][i]&bits[2][i], bits[1][i]|bits[3][i]
	}
	s.steady = bits[0] == bits[2]
	return s
}

// failure returns the client's reply if one node's call ends the command.
func (c *Client) failure(s *call) (r reply, ends bool) {
	if c.noteSilence(s); c.lockedOut(s) {
		return s.result(), true
	}
	if s.settled() && s.result().failed() {
		return s.result(), true
	}
	return nil, false
}

// askPrimaries runs a command on the reachable primaries that which selects, at the same time.
func (c *Client) askPrimaries(r request, which func(*model.NodeView) bool) []*share {
	if c.outdated() {
		return nil
	}
	var nodes []model.NodeID
	for _, n := range c.p.o.View().Nodes {
		if n.Flags.Has(model.FlagPrimary) && !n.Witness && c.reaches(n) && which(n) {
			nodes = append(nodes, n.ID)
		}
	}
	return peers.Each(nodes, func(node model.NodeID) *share { return c.askShard(node, r) })
}

func hasSlots(n *model.NodeView) bool { return !n.Slots.Empty() }

func (c *Client) notServed(slot int) reply {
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
			if failure, ends := c.failure(s.call); ends {
				return nil, false, failure
			}
			left, covered, steady = left.Without(&s.served), covered+s.served.Len(), steady && s.steady
		}
		if steady && left.Empty() && covered == model.SlotCount {
			return shares, moving, nil
		}
		missing := max(left.Next(0), 0) % model.SlotCount
		if !c.awaitSlot(missing) {
			return nil, false, c.notServed(missing)
		}
	}
}

// writeAll runs a write on primaries until each slot has been on one of them, and returns their replies.
// If it cannot finish, failure is the client's reply.
func (c *Client) writeAll(r request) (replies []reply, failure reply) {
	for left, first := allSlots(), true; ; first = false {
		for _, s := range c.askPrimaries(r, func(n *model.NodeView) bool { return first || n.Slots.Overlaps(left) }) {
			if s.state == unknown {
				return nil, noReply()
			}
			if s.state == answered {
				left, replies = left.Without(&s.served), append(replies, s.reply)
				c.wrote(s.node, s.link.peer.Load().runID)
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
		if none = r; r.failed() == failed {
			break
		}
	}
	return none
}

// union returns the distinct elements of arrays.
func union(arrays []reply) (all []reply) {
	seen := map[string]bool{}
	for _, a := range arrays {
		for _, e := range a.elems() {
			if !seen[string(e)] {
				seen[string(e)], all = true, append(all, e)
			}
		}
	}
	return all
}
