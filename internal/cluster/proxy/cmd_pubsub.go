package proxy

import (
	"crypto/sha256"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command"
)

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
func publish(c *Client, r request) reply {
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

func listChannels(c *Client, r request) reply {
	replies := c.askNodes(r)
	if first := pick(replies, true, okReply()); first.failed() {
		return first
	}
	return arrayReply(union(replies)...)
}

func numPat(c *Client, _ request) reply {
	return intReply(int64(len(union(c.askNodes(c.p.request("cluster", "forward", "patterns"))))))
}

// digest stands for a pattern, which the user may count but not see.
func digest(pattern string) []byte {
	sum := sha256.Sum256([]byte(pattern))
	return sum[:16]
}

func numSub(c *Client, r request) reply {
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
