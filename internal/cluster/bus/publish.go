package bus

import (
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/wire"
	"github.com/skeindb/skein/internal/command/pubsub"
)

// Publish sends a message of this node's clients to the other nodes: to all or, on a shard
// channel, to those of its own shard.
func (b *Bus) Publish(shard bool, channel, message []byte) {
	v := b.view.Load()
	t := model.TypePublish
	if shard {
		t = model.TypePublishShard
	}
	pub := &model.Publish{Channel: channel, Payload: message}
	var full, light []byte
	me := v.Myself()
	for i, n := range v.Nodes {
		if i == v.Me || n.Link == 0 || n.Flags.Any(model.FlagHandshake) || (shard && !sameShard(v, me, n)) {
			continue
		}
		l := b.links.get(n.Link)
		if l == nil {
			continue
		}
		if n.Light {
			if light == nil {
				light = wire.Encode(nil, &model.Message{Type: t, Light: true, Pub: pub})
			}
			l.enqueue(&l.outbox.published, light)
		} else {
			if full == nil {
				msg := v.Header(t, uint64(max(b.opt.Repl.Offset(), 0)))
				msg.Pub = pub
				full = wire.Encode(nil, msg)
			}
			l.enqueue(&l.outbox.published, full)
		}
	}
}

// sameShard reports whether n belongs to the same shard as me.
func sameShard(v *model.View, me, n *model.NodeView) bool {
	top := func(n *model.NodeView) model.NodeID {
		if n.Primary.IsZero() {
			return n.ID
		}
		return n.Primary
	}
	return top(me) == top(n)
}

const (
	// fullLink is the size of a link's queue from which on publishers wait.
	fullLink = 64 << 20
	// movingFor is how long after its last write a link counts as slow, and not as hung.
	movingFor = time.Second
	roomPoll  = 5 * time.Millisecond
)

// Full reports whether a client that has published must wait. That slows it to the rate of the slowest link that its
// messages take, which bounds the queues. A node that takes nothing does not count, since its link is closed soon. With
// cluster-link-sendbuf-limit, nobody waits.
func (b *Bus) Full(reach pubsub.Reach) bool {
	return b.links.queued.Load() > fullLink && b.opt.Config.ClusterLinkSendbufLimit.Get() == 0 && b.hasBacklog(fullLink, reach)
}

// Flush waits until the links that still move have sent their queues, and reports whether they did so
// before the deadline.
func (b *Bus) Flush(deadline time.Time) bool {
	for b.hasBacklog(0, pubsub.AllNodes) {
		if time.Now().After(deadline) {
			return false
		}
		time.Sleep(roomPoll)
	}
	return true
}

// hasBacklog reports whether the link to a node within reach has more than limit bytes queued, and still moves.
func (b *Bus) hasBacklog(limit int, reach pubsub.Reach) bool {
	v := b.view.Load()
	for _, n := range v.Nodes {
		l := b.links.get(n.Link)
		if l == nil || (reach != pubsub.AllNodes && !sameShard(v, v.Myself(), n)) {
			continue
		}

		l.mu.Lock()
		backlog := l.size > limit && time.Since(l.wroteAt) < movingFor
		l.mu.Unlock()
		if backlog {
			return true
		}
	}
	return false
}
