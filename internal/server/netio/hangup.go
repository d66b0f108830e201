package netio

import (
	"errors"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/skeindb/skein/internal/base/rawio"
)

// Hangup returns a channel that is closed when the client has closed its side. It is for a
// Handler that waits within Feed, while nobody reads for it. Connections that no loop serves
// have no such channel, and return nil: ask Gone from time to time.
func (c *Conn) Hangup() <-chan struct{} {
	k := c.sock
	if k == nil {
		return nil
	}
	l := k.lockLoop()
	defer l.mu.Unlock()
	if k.hangup == nil {
		k.hangup = make(chan struct{})
		if k.hungUp {
			close(k.hangup)
		}
	}
	return k.hangup
}

// hangUp records that the poller has reported the end of the input. The caller holds loop.mu.
func (k *socket) hangUp() {
	if !k.hungUp && k.hangup != nil {
		close(k.hangup)
	}
	k.hungUp = true
}

// Gone reports whether the connection is closed, or the client has closed its side. Only the
// Handler may call it, within Feed.
func (c *Conn) Gone() bool {
	gone := c.closed.Load() || c.clogged() && c.readToEnd()
	if other, ok := c.raw.(interface{ PeerClosed() bool }); ok { // a connection that is no socket
		return gone || other.PeerClosed()
	}
	c.control(func(fd int) { gone = gone || peerClosed(fd) })
	return gone
}

// The end of a client's input cannot arrive while the socket's buffer is full. So Gone reads on, into
// Conn.ahead, since the Handler is using the input buffer.
const (
	cloggedAt  = 32 << 10              // unread bytes from which the socket's buffer may be full
	mostAhead  = 64 << 20              // or half of the query buffer's limit
	aheadQuiet = 20 * time.Millisecond // without input, after which the client has sent all it has
)

// clogged reports whether so much input is unread that the client may be unable to send.
func (c *Conn) clogged() (full bool) {
	c.control(func(fd int) {
		var first [1]byte
		if n, _, _ := unix.Recvfrom(fd, first[:], unix.MSG_PEEK|unix.MSG_DONTWAIT); n > 0 {
			n, _, _ = unix.Recvfrom(fd, make([]byte, cloggedAt), unix.MSG_PEEK|unix.MSG_DONTWAIT)
			full = n == cloggedAt
		}
	})
	return full
}

// readToEnd reads what the client is sending, and reports whether the input has ended.
func (c *Conn) readToEnd() (ended bool) {
	if c.sock == nil {
		defer c.Kick() // which restores the read deadline
	}
	buf := make([]byte, readAhead)
	for most := min(mostAhead, c.queryLimit()/2); int64(c.w-c.r+len(c.ahead)) < most; {
		n, ended := c.readSoon(buf)
		c.ahead = append(c.ahead, buf[:n]...)
		c.s.input.Add(int64(n))
		if n == 0 || ended {
			return ended
		}
	}
	return false
}

// readSoon reads once, and waits no longer than aheadQuiet.
func (c *Conn) readSoon(buf []byte) (n int, ended bool) {
	if c.sock == nil {
		c.raw.SetReadDeadline(time.Now().Add(aheadQuiet))
		n, err := c.nc.Read(buf)
		return n, err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
	}
	for {
		if _, err := unix.Poll([]unix.PollFd{{Fd: int32(c.sock.fd), Events: unix.POLLIN}}, int(aheadQuiet.Milliseconds())); err == syscall.EINTR {
			continue
		}
		if n, err := rawio.Read(c.sock.fd, buf); err != syscall.EINTR {
			return max(n, 0), n <= 0 && err != syscall.EAGAIN
		}
	}
}

// takeAhead moves what Gone has read to the input buffer, and returns its length.
func (c *Conn) takeAhead() int {
	c.resize(c.w - c.r + len(c.ahead))
	n := copy(c.in[c.w:], c.ahead)
	c.took(n)
	c.dropAhead()
	return n
}

func (c *Conn) dropAhead() {
	c.s.input.Add(-int64(len(c.ahead)))
	c.ahead = nil
}
