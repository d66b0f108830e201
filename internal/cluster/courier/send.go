package courier

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/skeindb/skein/internal/command/pubsub"
)

const (
	patience     = 1500 * time.Millisecond // for one batch, and a second more for each slowestRate bytes
	slowestRate  = 16 << 20
	maxQueue     = 256 << 20              // bytes behind the batch that is under way
	overslept    = 250 * time.Millisecond // a timeout that is this late shows that this node has hung, and perhaps not the other
	retryPause   = 20 * time.Millisecond
	probeTimeout = 5 * time.Second // for a node that is behind; a login takes four round trips
)

// outbox is the sending side of a peer.
type outbox struct {
	queue       batch
	added, done uint64 // count the additions to the queue, and those that are acknowledged or dropped
	sending     bool
	pinged      bool  // a batch is due even if it is empty
	behind      bool  // nothing is queued for it until it answers again
	owed        bool  // it is behind, and has something to learn
	mute        bool  // it has not told its interest in time
	informed    bool  // it has all of this node's interest, or will with the batches so far
	late        since // the subscriptions at the proxy port that it has not known of ever since SUBSCRIBE returned
}

// batch is a part of a queue, encoded.
type batch struct {
	counts, messages []byte
	whole            bool  // counts replace all earlier ones
	joins            since // their new subscriptions at the proxy port
}

// queued follows each addition to a queue. The caller holds mu, here and below.
func (c *Courier) queued(p *peer) {
	if p.added++; p.behind || len(p.queue.messages) > maxQueue && p.added > p.done+1 {
		c.leaveBehind(p)
	} else {
		c.ping(p)
	}
}

func (c *Courier) ping(p *peer) {
	if p.pinged = true; !p.sending {
		p.sending = true
		c.spawn(func() { c.send(p) })
	}
}

// leaveBehind drops a queue, and ends all waits for it.
func (c *Courier) leaveBehind(p *peer) {
	p.drop(p.queue)
	p.queue, p.done, p.behind = batch{}, p.added, true
	c.progress.Broadcast()
}

func (p *peer) drop(b batch) {
	if len(b.messages) > 0 {
		p.own.gaps, p.owed = p.own.gaps+1, true
	}
	if b.whole || len(b.counts) > 0 {
		p.informed, p.late, p.owed = false, p.late.and(b.joins), true
	}
}

// next takes the next batch from a queue.
func (c *Courier) next(p *peer) (b batch) {
	if b, p.queue = p.queue, b; !p.informed && !p.behind {
		b.counts, b.whole, p.informed = nil, true, true
		for kind, names := range c.own {
			for name, n := range names {
				b.counts = appendCount(b.counts, pubsub.Kind(kind), name, n)
			}
		}
	}
	p.own.batch++
	p.pinged, p.asked = false, time.Now()
	return b
}

// send runs while a peer's queue has something.
func (c *Courier) send(p *peer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for p.pinged && p.node != nil && c.ctx.Err() == nil {
		b, upTo, probe := c.next(p), p.added, p.behind
		h, from := p.own, c.view.Myself().ID
		c.mu.Unlock()
		limit := patience + time.Duration(len(b.counts)+len(b.messages))*time.Second/slowestRate
		if probe {
			limit = probeTimeout
		}
		args, began := encode(from, h, b), time.Now()
		answer, err := c.deliver(p, args, limit, !probe)
		if err != nil && time.Since(began) > limit+overslept {
			answer, err = c.deliver(p, args, limit, !probe)
		}
		if err == nil {
			c.acknowledged(p, answer, b.whole)
		} else if errors.Is(err, syscall.ECONNREFUSED) {
			c.refused(p)
		}
		c.mu.Lock()
		if err != nil {
			if p.drop(b); !probe {
				c.leaveBehind(p)
				p.pinged = false
			}
			continue
		}
		// A subscriber of this node relies on that node only once it has the whole interest, which may take another batch.
		if p.pinged = p.pinged || !p.informed || p.own.gaps != h.gaps; p.informed {
			p.done = max(p.done, upTo)
			c.progress.Broadcast()
		}
	}
	p.sending = false
}

// refused notes that a peer's port is closed. It holds no lock. A SUBSCRIBE that waits for this batch has missed
// nothing, and is spared because it is not confirmed yet.
func (c *Courier) refused(p *peer) {
	c.mu.Lock()
	p.enter(stopped)
	crashed := p.ended()
	c.mu.Unlock()
	if crashed {
		c.disconnect(everybody, false, "a primary has crashed, perhaps before it sent all messages")
	}
}

var errSilent = errors.New("it has not spoken on the bus")

// deliver sends a batch until it is acknowledged. It holds no lock.
func (c *Courier) deliver(p *peer, args []string, limit time.Duration, retry bool) (header, error) {
	ctx, cancel := context.WithTimeout(c.ctx, limit)
	defer cancel()
	for err := errSilent; ; time.Sleep(retryPause) {
		n := c.o.View().Node(p.id)
		if n != nil && (n.Catalog || !c.o.BusRunning()) {
			reply, failure := c.o.Ask(ctx, p.id, args...)
			if err = failure; err == nil {
				return parseHeader(reply.Str)
			}
		}
		if !retry || n == nil || ctx.Err() != nil || errors.Is(err, syscall.ECONNREFUSED) {
			return header{}, err
		}
	}
}
