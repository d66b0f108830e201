package proxy

import (
	"bytes"
	"math"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/command"
)

func onAllShards(c *Client, r request) reply {
	replies, failure := c.changeAll(r)
	return pick(replies, true, failure)
}

// onAllNodes runs a command on all shards, and on the replicas that answer.
func onAllNodes(c *Client, r request) reply {
	result := onAllShards(c, r)
	if !result.failed() {
		c.askSome(r, patience, func(n *model.NodeView) bool {
			return n.Flags.Has(model.FlagReplica) || (n.Witness && r.spec.Group == command.Scripting)
		})
	}
	return result
}

// onAnyNode succeeds if the command does on some node.
func onAnyNode(c *Client, r request) reply {
	untilSlow := time.Duration(min(c.p.o.Config.BusyReplyThreshold.Get(), math.MaxInt32)) * time.Millisecond // SCRIPT KILL waits for that
	replies := c.askSome(r, c.p.timeout()+max(untilSlow, time.Second), func(*model.NodeView) bool { return true })
	slices.SortFunc(replies, func(a, b reply) int { return bytes.Compare(a, b) }) // UNKILLABLE tells more than NOTBUSY
	return pick(replies, false, c.undecided("CLUSTERDOWN No node has answered"))
}

// atAnyPrimary is atHome for a read that libraries send when they connect, before they select a database. They may not
// need this node's shard, so another primary answers while that one is down.
func atAnyPrimary(c *Client, r request) reply {
	v := c.p.o.View()
	home := v.Owner(c.home())
	if c.pin != noSlot || v.SoleOwner() != nil || home == v.Myself() {
		return c.atHome(r)
	}
	for i, n := range append([]*model.NodeView{home}, v.Nodes...) {
		if (i > 0 && n == home) || !peers.Reachable(n) || !n.Answers || !hasSlots(n) {
			continue
		}
		if got := c.askNode(n.ID, r, patience); got != nil {
			return got
		}
		if far := c.sharedLink(n.ID).peer.Load(); n == home && far != nil && far.silence() < patience {
			break // it is only busy
		}
	}
	return c.atHome(r)
}

// atHomeAlone is atHome on a link of its own, where it neither waits for a script nor holds up other clients.
func atHomeAlone(c *Client, r request) reply {
	one := &call{request: r, slot: c.home(), repeatable: r.repeatable() || r.spec.Proxy == command.BesideScripts, private: true}
	c.do(one)
	if one.state == answered {
		c.p.release(one.link)
	}
	return one.result()
}

// scriptExists counts a script that any node has, because inlineScript finds it there.
func scriptExists(c *Client, r request) reply {
	found := slices.Repeat([]reply{intReply(0)}, len(r.argv)-2)
	for _, one := range c.askNodes(r) {
		for i, e := range one.elems() {
			if i < len(found) && e.int() != 0 {
				found[i] = e
			}
		}
	}
	return arrayReply(found...)
}

// findCursor runs a command where its search cursor is. That may have been opened through another node.
func findCursor(c *Client, r request) reply {
	home := atHomeAlone(c, r)
	if home.missing() || !home.failed() {
		return home
	}
	return pick(append(c.askSome(r, c.p.timeout(), func(n *model.NodeView) bool { return n.Flags.Has(model.FlagPrimary) }), home), false, home)
}
