package proxy

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/skeindb/skein/internal/command/engine"
)

// The writes of a client that has timed out (engine/giveup.go) may be in the queue of a link, or already at their
// owner. This node takes them out of the queues, and names the client in a renewal of the lease, which has its own
// connection. The owner then declines them. A later renewal lets it forget the client.

// These precede a client ID in CLUSTER FORWARD RENEW. Release 0.7.0 and older ignore such arguments.
const (
	markGaveUp = "g"
	markForget = "f"
)

// withdrawal is the state of that for one client.
type withdrawal struct {
	begun atomic.Bool

	mu     sync.Mutex // taken before Proxy.mu
	told   []*contact
	closed bool
}

// Withdraw keeps the writes of a client that has given up from beginning. Any goroutine may call it.
func (c *Client) Withdraw() {
	w := &c.withdrawal
	w.begun.Store(true)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return
	}

	id := c.ClientID()
	c.p.gaveUp.Add(id)
	for _, l := range c.p.waitingLinks() {
		l.dropUnsent(id)
		k, far := c.p.contact(l.key.node), l.peer.Load()
		if far != nil && far.leased && !slices.Contains(w.told, k) {
			k.tell(markGaveUp, id)
			k.renewNow()
			w.told = append(w.told, k)
		}
	}
}

// endWithdrawal is called once all of the client's calls are settled.
func (c *Client) endWithdrawal() {
	w := &c.withdrawal
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	if w.begun.Load() {
		c.p.gaveUp.Remove(c.ClientID())
	}
	for _, k := range w.told {
		k.tell(markForget, c.ClientID())
	}
}

// givenUp reports whether a call is a write that must not be sent any more.
func (c *Client) givenUp(one *call) bool {
	return c.withdrawal.begun.Load() && c.sign(one, c.marked).droppable()
}

// drop settles such a call.
func (c *Client) drop(one *call) {
	c.p.o.Engine.Stats.GivenUp.Add(1)
	one.fail(engine.ErrGivenUp)
}

func (c *call) droppable() bool { return c.treatment&droppable != 0 && c.mayWrite() }

func (p *Proxy) waitingLinks() (links []*link) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	for l := range p.links {
		if l.waiting.Load() > 0 {
			links = append(links, l)
		}
	}
	return links
}

// dropUnsent returns a client's group to it, if that has a droppable call and has not left.
func (l *link) dropUnsent(client int64) {
	l.mu.Lock()
	i := slices.IndexFunc(l.unsent, func(g *group) bool {
		return g.calls[0].from.id() == client && slices.ContainsFunc(g.calls, (*call).droppable)
	})
	if i < 0 {
		l.mu.Unlock()
		return
	}
	g := l.unsent[i]
	l.unsent = slices.Delete(l.unsent, i, i+1)
	l.out, l.recode = requests{}, true
	l.mu.Unlock()

	l.waiting.Add(-1)
	for _, c := range g.calls {
		c.state = fresh
	}
	g.finish()
}
