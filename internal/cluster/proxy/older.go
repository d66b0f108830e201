package proxy

import (
	"crypto/sha256"
	"slices"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command"
)

// A definition is changed on one node, whose catalog takes it to the others. Nodes of 0.4.0 have no catalog, so while
// the cluster has one, the command is sent to each. So it is if the nodes' logins have too few rights for the catalog.

func (p *Proxy) lacksTrust() bool { return !p.o.Peers.Credentials(p.ctx).GiveTrust() }

func (c *Client) configSet(r request) reply {
	untrusted := c.p.lacksTrust()
	toAll := untrusted || c.p.o.View().HasOlderSkein()
	for i := 2; i < len(r.argv) && toAll; i += 2 {
		d := c.p.o.Config.Directive(string(r.argv[i]))
		toAll = d != nil && (d.Has(config.Uniform) || untrusted && d.Shared() && !d.Has(config.Sensitive))
	}
	if toAll {
		return c.onAllNodes(r)
	}
	return c.atHomeAlone(r)
}

func (c *Client) changeFunctions(r request) reply {
	if r.spec.Flags&command.RestoresFunctions != 0 && command.Word(r.argv[len(r.argv)-1], "flush") {
		return c.onAllShards(r) // each may have libraries that the catalog does not know
	}
	toAll := c.p.lacksTrust() || c.p.o.View().HasOlderSkein()
	if !toAll {
		for c.shardIsPaused() { // it would put the change off
			if !c.sitOutPause() {
				return errorReply("CLUSTERDOWN The command was not run, because a shard is paused")
			}
		}
		if home := c.atHomeAlone(r); !home.failed() || !client.Is(resp.ReplyError(home.text()), client.NoSuchLibrary) { // another shard may have it
			return home
		}
	}
	replies, failure := c.changeAll(r)
	return pick(replies, toAll && !c.p.o.Config.ClusterACLSync.Get(), failure) // with that, a shard may have the change already
}

func (c *Client) shardIsPaused() bool {
	replies := c.askSome(c.p.request("cluster", "forward", "paused"), patience, hasSlots)
	return slices.ContainsFunc(replies, func(r reply) bool { return !r.failed() && r.int() == 1 })
}

// knowsSubscribers reports whether a command counts subscribers, and this node can do so for the whole cluster. Beside a
// node of 0.4.0, the functions below ask each node instead.
func (p *Proxy) knowsSubscribers(spec *command.Spec) bool {
	if spec.Group != command.PubSub || p.policies[spec.ID].run == nil {
		return false
	}
	p.o.Courier.Learn()
	return p.o.Courier.Counts()
}

// publish sends a message from this node, and counts the subscribers of all nodes. It counts first,
// because a subscriber may leave as soon as it has the message.
func (c *Client) publish(r request) reply {
	var others int64
	me := c.p.o.View().Myself().ID
	for _, n := range c.askSome(c.p.request("cluster", "forward", "listeners", string(r.argv[1])), patience, func(n *model.NodeView) bool { return n.ID != me }) {
		others += n.int()
	}
	if c.outdated() {
		return noReply()
	}
	one := newCall(r, noSlot)
	switch c.sharedLink(me).do("", one); {
	case !one.settled():
		return errorReply("ERR The message was not published: " + one.why())
	case one.state == unknown || one.reply.failed():
		return one.result()
	}
	return intReply(one.reply.int() + others)
}

func (c *Client) channels(r request) reply {
	replies := c.askNodes(r)
	if first := pick(replies, true, okReply()); first.failed() {
		return first
	}
	return arrayReply(union(replies)...)
}

func (c *Client) numPat(request) reply {
	return intReply(int64(len(union(c.askNodes(c.p.request("cluster", "forward", "patterns"))))))
}

// digest stands for a pattern, which the user may count but not see.
func digest(pattern string) []byte {
	sum := sha256.Sum256([]byte(pattern))
	return sum[:16]
}

func (c *Client) numSub(r request) reply {
	counts := make([]int64, len(r.argv)-2)
	for _, one := range c.askNodes(r) {
		if e := one.elems(); len(e) == 2*len(counts) {
			for i := range counts {
				counts[i] += e[2*i+1].int()
			}
		}
	}
	var pairs []reply
	for i, n := range counts {
		pairs = append(pairs, resp.AppendBulk(nil, r.argv[2+i]), intReply(n))
	}
	return arrayReply(pairs...)
}
