package link

import (
	"slices"

	"github.com/skeindb/skein/internal/base/resp"
)

// A client gets the reply to a command once all nodes have the command's messages. On a shared link the owner does not
// wait for that. It puts the push [held n] before the reply, and later pushes [delivered n], which covers all lower
// numbers too. In between, the forwarding node holds back that client alone.
const (
	pushHeld      = "held"
	pushDelivered = "delivered"
)

// AppendHeld and AppendDelivered add those pushes.
func AppendHeld(dst []byte, n int64) []byte      { return appendReceipt(dst, pushHeld, n) }
func AppendDelivered(dst []byte, n int64) []byte { return appendReceipt(dst, pushDelivered, n) }

func appendReceipt(dst []byte, kind string, n int64) []byte {
	dst = resp.AppendBulkString(resp.AppendHeader(dst, resp.Push, 2), kind)
	return resp.AppendHeader(dst, resp.Integer, n)
}

// publishers are the answered groups of a link whose messages are under way. They belong to its reader.
type publishers struct {
	needed    int64 // by the group that is being read
	delivered int64
	held      []heldGroup // by rising receipt
}

type heldGroup struct {
	*group
	receipt int64
}

// finish returns a group that has all its replies to its client, now or later.
func (p *publishers) finish(g *group) {
	if p.needed > p.delivered {
		p.held = append(p.held, heldGroup{g, p.needed})
	} else {
		g.finish()
	}
	p.needed = 0
}

func (p *publishers) release(receipt int64) {
	p.delivered = max(p.delivered, receipt)
	n := 0
	for ; n < len(p.held) && p.held[n].receipt <= p.delivered; n++ {
		p.held[n].finish()
	}
	p.held = slices.Delete(p.held, 0, n)
}
