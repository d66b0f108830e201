package proxy

import (
	"time"

	"github.com/skeindb/skein/internal/cluster/proxy/lease"
)

// A client that gets no reply from a stalled node repeats its write elsewhere, and goes on. When the node wakes up, the
// first attempt is still in its socket, and must not overwrite what came later. The stall may also fall between two
// steps of a command, so whatever sends a client's command asks Client.outdated first.

const (
	wakeTime   = 50 * time.Millisecond  // that a node may take to notice the end of a stall
	acceptTime = 250 * time.Millisecond // that it may take to accept the connections from that time
)

func (p *Proxy) watchStalls() {
	tick := p.o.Clock.NewAlignedTicker(lease.TickEvery)
	defer tick.Stop()
	for {
		select {
		case <-p.ctx.Done():
			return
		case <-tick.C:
			p.afterStall(p.stalls.Tick(p.links.Now(), p.o.Config.NodeTimeout()))
		}
	}
}

// Missed implements link.Events.
func (p *Proxy) Missed(gap time.Duration) {
	p.afterStall(p.stalls.Note(p.links.Now(), gap, p.o.Config.NodeTimeout()))
}

// afterStall makes idle clients notice a stall too. After a long one, their pools need not find out with a command. After
// a short one, they are found to be still connected, so it does not concern what they send later.
func (p *Proxy) afterStall(kind lease.Stall) {
	if kind == lease.NoStall || len(p.o.View().Nodes) == 1 {
		return
	}
	clients := 0
	for _, s := range p.o.Engine.Clients() {
		if c, ok := s.Dispatcher().(*Client); ok && !c.relayed {
			c.conn.Kick()
			clients++
		}
	}
	if clients > 0 && kind == lease.LongStall {
		p.o.Engine.Log.Warn("This node has not run for a node timeout. It disconnects the clients of its proxy port, whose requests may be outdated", "clients", clients)
	}
}

// connectedAt returns the time from which stalls concern a new client.
func (p *Proxy) connectedAt(conn Conn) lease.Reading {
	now := p.links.Now()
	if p.stalls.Since(now-time.Minute, now, p.o.Config.NodeTimeout()) == lease.NoStall {
		return now
	}
	at, exact := conn.Connected()
	if exact {
		return now - time.Since(at) + wakeTime
	}
	return now - time.Since(at) - acceptTime
}

// outdated reports whether the client may have given up its unanswered commands during a stall of this node.
// If so, it dismisses the client.
func (c *Client) outdated() bool {
	c.checked = c.p.links.Now()
	c.p.stalls.Ran(c.checked)
	kind := c.p.stalls.Since(c.connected, c.checked, c.p.o.Config.NodeTimeout())
	if kind == lease.NoStall || c.relayed {
		return false
	}
	switch v, b := c.p.o.View(), c.blocked.Load(); {
	case len(v.Nodes) == 1: // the client had nowhere else to go
		c.connected = c.checked + wakeTime
		return false
	case b != nil && b.undoes():
		return false
	case kind == lease.ShortStall && (b != nil || v.SoleOwner() == v.Myself()):
		return false
	case kind == lease.ShortStall && !c.conn.Gone(): // it has waited out the stall
		c.connected = c.checked
		return false
	}
	c.dismissed.Store(true)
	return true
}

// stalledLong is outdated for a connection whose blocking command has the Client.
func (c *Client) stalledLong(b *blocked) bool {
	return c.p.stalls.Since(b.since, c.p.links.Now(), c.p.o.Config.NodeTimeout()) == lease.LongStall && len(c.p.o.View().Nodes) > 1
}
