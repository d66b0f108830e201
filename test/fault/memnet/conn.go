package memnet

import (
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"
)

// conn is one end of a connection. One goroutine at a time may read from it.
type conn struct {
	proc  *Process
	peer  *conn
	local netip.AddrPort

	inbox       []segment   // what the peer has sent, in order
	wake        *time.Timer // fires when a blocked Read has something to return
	unsent      []byte      // the send buffer, on a limited uplink
	unsentLimit int         // its size; 0: sendBuffer
	writing     bool        // a Write waits for room in it
	reading     bool
	readBy      time.Time
	writeBy     time.Time
	closed      bool
	unanswered  bool // this end has sent data to a closed end, and has not been told yet
}

// segment is data, or the end of the stream, on its way.
type segment struct {
	data    []byte
	end     error     // io.EOF or ECONNRESET
	arrival time.Time // zero while a cut holds the segment back
}

func (s *segment) arrived() bool { return !s.arrival.IsZero() && !s.arrival.After(time.Now()) }

func (n *Network) connect(a *Process, aAddr netip.AddrPort, b *Process, bAddr netip.AddrPort) (near, far *conn) {
	near = &conn{proc: a, local: aAddr, wake: time.NewTimer(time.Hour)}
	far = &conn{proc: b, local: bAddr, wake: time.NewTimer(time.Hour), peer: near}
	near.peer = far
	n.conns = append(n.conns, near, far)
	return near, far
}

func (c *conn) Read(p []byte) (int, error) {
	mu := &c.proc.host.net.mu
	c.proc.lock()
	defer mu.Unlock()
	// Data wins over a deadline that passes during the call, as when both are due after a pause.
	for late := expired(c.readBy); ; {
		switch {
		case c.closed:
			return 0, c.fail("read", net.ErrClosed)
		case !late && len(c.inbox) > 0 && c.inbox[0].arrived():
			return c.take(p)
		case expired(c.readBy):
			return 0, c.fail("read", os.ErrDeadlineExceeded)
		}
		c.reading = true
		c.arm()
		mu.Unlock()
		<-c.wake.C
		c.proc.lock()
		c.reading = false
	}
}

// take moves the data that has arrived to p.
func (c *conn) take(p []byte) (n int, err error) {
	if end := c.inbox[0].end; end == io.EOF {
		return 0, end
	} else if end != nil {
		return 0, c.fail("read", end)
	}
	for n < len(p) && len(c.inbox) > 0 && c.inbox[0].arrived() && c.inbox[0].end == nil {
		s := &c.inbox[0]
		copied := copy(p[n:], s.data)
		n += copied
		if s.data = s.data[copied:]; len(s.data) == 0 {
			c.inbox = slices.Delete(c.inbox, 0, 1)
		}
	}
	return n, nil
}

// arm sets the timer of a blocked Read to the next thing that ends it.
func (c *conn) arm() {
	if !c.reading {
		return
	}
	at := c.readBy
	if c.closed {
		at = time.Now()
	} else if len(c.inbox) > 0 {
		if next := c.inbox[0].arrival; !next.IsZero() && (at.IsZero() || next.Before(at)) {
			at = next
		}
	}
	if at.IsZero() {
		c.wake.Stop()
	} else {
		c.wake.Reset(time.Until(at))
	}
}

func (c *conn) Write(p []byte) (int, error) {
	if tap := c.proc.host.net.Tap; tap != nil {
		c.proc.Wait()
		tap(c.proc, p)
	}
	c.proc.lock()
	defer c.proc.host.net.mu.Unlock()
	last := len(c.inbox) - 1
	switch {
	case c.closed:
		return 0, c.fail("write", net.ErrClosed)
	case expired(c.writeBy):
		return 0, c.fail("write", os.ErrDeadlineExceeded)
	case last >= 0 && c.inbox[last].end == syscall.ECONNRESET && c.inbox[last].arrived():
		return 0, c.fail("write", syscall.EPIPE)
	case c.peer.closed:
		c.unanswered = true
		c.resetIfReachable(0)
	case c.limited():
		return c.writeLimited(p)
	case len(p) > 0:
		c.peer.receive(segment{data: slices.Clone(p)}, 0)
	}
	return len(p), nil
}

// receives reports whether packets from the peer get here.
func (c *conn) receives() bool {
	n, from, to := c.proc.host.net, c.peer.proc.host, c.proc.host
	return n.passes(from, to) && !n.ports[portRoute{route{from, to}, c.local.Port()}] && !n.ports[portRoute{route{to, from}, c.peer.local.Port()}]
}

// receive queues a segment from the peer, which leaves after a delay.
func (c *conn) receive(s segment, delay time.Duration) {
	n, from, to := c.proc.host.net, c.peer.proc.host, c.proc.host
	if c.receives() {
		s.arrival = time.Now().Add(delay + n.latency(from, to))
	}
	c.inbox = append(c.inbox, s)
	if len(c.inbox) == 1 {
		c.arm()
	}
}

// resetIfReachable lets the peer's host answer data for a closed connection with a reset.
func (c *conn) resetIfReachable(delay time.Duration) {
	if c.proc.host.reach(c.peer.local) != nil {
		c.unanswered = false
		c.receive(segment{end: syscall.ECONNRESET}, delay)
	}
}

// releaseHeld delivers what a cut has held back.
func (c *conn) releaseHeld() {
	n := c.proc.host.net
	at := time.Now().Add(time.Duration(n.rnd.Int64N(int64(retransmit))) + n.latency(c.peer.proc.host, c.proc.host))
	for i := range c.inbox {
		if c.inbox[i].arrival.IsZero() {
			c.inbox[i].arrival = at
		}
	}
	if c.unanswered {
		c.resetIfReachable(retransmit)
	}
	c.arm()
}

func (c *conn) Close() error {
	c.proc.lock()
	defer c.proc.host.net.mu.Unlock()
	if c.closed {
		return c.fail("close", net.ErrClosed)
	}
	c.close()
	return nil
}

func (c *conn) close() {
	if c.closed {
		return
	}
	c.closed, c.inbox, c.unanswered = true, nil, false
	c.arm()
	switch n := c.proc.host.net; {
	case c.peer.closed:
		n.conns = slices.DeleteFunc(n.conns, func(o *conn) bool { return o == c || o == c.peer })
	case c.proc.host.off: // what has not left the host is lost
		if i := slices.IndexFunc(c.peer.inbox, func(s segment) bool { return s.arrival.IsZero() }); i >= 0 {
			c.peer.inbox = c.peer.inbox[:i]
		}
	default:
		c.endIfSent()
	}
}

// endIfSent tells the peer of a closed connection that no more data follows.
func (c *conn) endIfSent() {
	if c.closed && len(c.unsent) == 0 {
		c.peer.receive(segment{end: io.EOF}, 0)
	}
}

func (c *conn) SetDeadline(t time.Time) error {
	c.SetWriteDeadline(t)
	return c.SetReadDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.proc.host.net.mu.Lock()
	defer c.proc.host.net.mu.Unlock()
	c.readBy = t
	c.arm()
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.proc.host.net.mu.Lock()
	defer c.proc.host.net.mu.Unlock()
	c.writeBy = t
	return nil
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return c.peer.LocalAddr() }

func (c *conn) fail(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

func expired(deadline time.Time) bool { return !deadline.IsZero() && !deadline.After(time.Now()) }
