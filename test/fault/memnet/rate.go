package memnet

import (
	"cmp"
	"net"
	"os"
	"slices"
	"sync"
	"time"
)

const (
	sendBuffer = 64 << 10 // of each connection on a limited uplink
	burstBytes = 4 << 10  // that one connection sends before the next has its turn
)

// uplink limits what a host sends to other hosts that have one. Its connections share the rate evenly.
type uplink struct {
	bytesPerSecond int
	turns          []*conn   // with unsent data; the first is sending
	sent           sync.Cond // signals each burst
}

// Limit sets the rate at which h sends to other limited hosts. Writes to them block while the send
// buffer is full.
func (h *Host) Limit(bytesPerSecond int) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if h.uplink == nil {
		h.uplink = &uplink{sent: sync.Cond{L: &h.net.mu}}
	}
	h.uplink.bytesPerSecond = bytesPerSecond
}

// Queued returns the number of bytes in the send buffer, as SIOCOUTQ does.
func (c *conn) Queued() int {
	c.proc.host.net.mu.Lock()
	defer c.proc.host.net.mu.Unlock()
	return len(c.unsent)
}

// LimitUnsent makes the send buffer smaller, as TCP_NOTSENT_LOWAT does.
func (c *conn) LimitUnsent(bytes int) {
	c.proc.host.net.mu.Lock()
	defer c.proc.host.net.mu.Unlock()
	c.unsentLimit = bytes
}

func (c *conn) limited() bool {
	from, to := c.proc.host, c.peer.proc.host
	return from != to && from.uplink != nil && to.uplink != nil
}

// writeLimited puts p into the send buffer. The caller holds the network's lock.
func (c *conn) writeLimited(p []byte) (n int, err error) {
	u := c.proc.host.uplink
	for c.writing {
		u.sent.Wait()
	}
	c.writing = true
	defer func() {
		c.writing = false
		u.sent.Broadcast()
	}()

	for n < len(p) {
		room := min(cmp.Or(c.unsentLimit, sendBuffer)-len(c.unsent), len(p)-n)
		switch {
		case c.closed:
			return n, c.fail("write", net.ErrClosed)
		case expired(c.writeBy):
			return n, c.fail("write", os.ErrDeadlineExceeded)
		case room <= 0:
			u.sent.Wait()
			continue
		}

		if len(u.turns) == 0 {
			go u.transmit()
		}
		if len(c.unsent) == 0 {
			u.turns = append(u.turns, c)
		}
		c.unsent = append(c.unsent, p[n:n+room]...)
		n += room
	}
	return n, nil
}

// transmit empties the send buffers.
func (u *uplink) transmit() {
	u.sent.L.Lock()
	defer u.sent.L.Unlock()
	for len(u.turns) > 0 {
		c := u.turns[0]
		size := min(len(c.unsent), burstBytes)
		takes := time.Duration(size) * time.Second / time.Duration(u.bytesPerSecond)
		u.sent.L.Unlock()
		time.Sleep(takes)
		u.sent.L.Lock()

		u.turns = slices.Delete(u.turns, 0, 1)
		if c.peer.closed || c.proc.host.off {
			c.unsent = nil
		} else {
			c.peer.receive(segment{data: c.unsent[:size:size]}, 0)
			c.unsent = c.unsent[size:]
			c.endIfSent()
		}
		if len(c.unsent) > 0 {
			u.turns = append(u.turns, c)
		}
		u.sent.Broadcast()
	}
}
