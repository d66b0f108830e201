package bus

import (
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/wire"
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
		if i == v.Me || n.Link == 0 || n.Flags.Any(model.FlagHandshake) || shard && !sameShard(v, me, n) {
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

// AwaitRoom slows a client that has published to the rate of the slowest link, which bounds the queues.
// It does not wait for a node that takes nothing, whose link is closed soon. With
// cluster-link-sendbuf-limit it does nothing. The caller holds no locks.
func (b *Bus) AwaitRoom(client interface{ BeforeWait() }) {
	for b.links.queued.Load() > fullLink && b.opt.Config.ClusterLinkSendbufLimit.Get() == 0 && b.links.anyFull() {
		client.BeforeWait()
		time.Sleep(roomPoll)
	}
}

// anyFull reports whether an outbound link has a full queue that is still moving.
func (t *linkTable) anyFull() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, l := range t.m {
		l.mu.Lock()
		full := l.size > fullLink && time.Since(l.wroteAt) < movingFor
		l.mu.Unlock()
		if full && !id.Inbound() {
			return true
		}
	}
	return false
}
