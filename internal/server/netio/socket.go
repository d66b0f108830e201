package netio

import (
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/skeindb/skein/internal/base/rawio"
	"github.com/skeindb/skein/internal/server/uring"
)

// socket is the descriptor of a connection that a loop serves. The runtime's poller does not know it, or each
// request would be reported twice.
type socket struct {
	fd   int                  // open while the connection is attended to, and under out.wr unless Conn.closed is set
	loop atomic.Pointer[loop] // changes between turns, under the lock of the old loop

	// Guarded by loop.mu.
	watched events // what the poller reports
	pending events
	ticket  uint64        // its place in the order of arrival, which it gets with its first pending event
	busy    bool          // the connection is in a line or attended to; or not served yet, or no longer
	taken   bool          // see loop.take
	hangup  chan struct{} // see Conn.Hangup; mostly nil
	link

	// For whoever attends to the connection.
	read       uring.Op
	after      uint64      // the last fence for which the input of read waits
	hasRead    bool        // read was carried out before the turn: by a round, or by a turn that has met a fence
	overlaps   bool        // see loop.noticeCloses
	inRound    bool        // a reply may wait in the outbox
	unfinished bool        // see Conn.AfterOthers
	waits      bool        // see Conn.BeforeWait
	epoch      uint32      // see turnCounts
	resumed    bool        // see Conn.Resumed
	drains     bool        // a short read may have left input, or the end of it, unread
	timer      *time.Timer // kicks the connection
	lingerTo   time.Time

	full atomic.Bool                   // a write waits for room
	room atomic.Pointer[chan struct{}] // gets a token when there may be some; nil until the first writeAll

	mu     sync.Mutex // for control
	closed bool
}

// takeOver moves a plain socket from package net to a loop. raw is closed, but still tells its addresses. It
// returns nil, and leaves raw as it is, if that is not possible.
func (s *Server) takeOver(raw net.Conn, number uint32) *socket {
	fd, err := -1, error(syscall.EBADF)
	if b, ok := raw.(interface{ take() (fd int) }); ok { // from a bare listener
		fd, err = b.take(), nil
	} else if rc := rawio.System(raw); rc != nil {
		rc.Control(func(old uintptr) { fd, err = unix.FcntlInt(old, unix.F_DUPFD_CLOEXEC, 0) })
		if err == nil {
			raw.Close()
		}
	}
	if err != nil {
		return nil
	}
	k := &socket{fd: fd, watched: readable | ended | urgent, busy: true}
	k.loop.Store(s.loopFor(number))
	return k
}

// control calls f with the descriptor, unless that is closed. Any goroutine may call it.
func (k *socket) control(f func(fd int)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.closed {
		f(k.fd)
	}
}

// Sever is Close for a connection whose Handler may never return. The peer sees the end at once.
func (c *Conn) Sever() {
	if c.Close(); c.sock != nil {
		c.sock.control(func(fd int) { syscall.Shutdown(fd, syscall.SHUT_RDWR) })
	}
}

// attend does what ev asks for, with one read at most. It returns what is left to do, and open until the
// connection is gone.
func (c *Conn) attend(ev events) (more events, open bool) {
	k, alive := c.sock, !c.closed.Load()
	if k.lingers() {
		return c.discard()
	}
	c.finish()
	k.drains = k.drains || ev&(ended|urgent) != 0
	if k.hasRead {
		k.hasRead, more = false, ev&readable
		ev &^= readable
		alive = alive && c.consume(&more)
	}
	if alive && ev&kicked != 0 {
		c.finish()
		c.wake = time.Time{}
		if alive = c.turn(0); c.idle.Load() && c.w == 0 {
			c.s.freed.Add(connBytes)
		}
	}
	if alive && ev&readable != 0 && !c.h.Closing() {
		c.finish()
		c.readAlone()
		if c.behindFence() {
			return more, true
		}
		k.hasRead = false
		alive = c.consume(&more)
	}
	if alive && !c.h.Closing() {
		return more, true
	}
	c.finish()
	if limit := c.end(alive); limit > 0 && syscall.Shutdown(k.fd, syscall.SHUT_WR) == nil {
		k.lingerTo = time.Now().Add(limit)
		c.kickAt(k.lingerTo)
		return c.discard()
	}
	c.release()
	return 0, false
}

// readAlone is a read outside a round.
func (c *Conn) readAlone() {
	k := c.sock
	transfer(c.nextRead())
	k.hasRead = true
	if k.read.N > 0 {
		k.loop.Load().noticeCloses(k.overlaps)
		k.after = c.lastFenceAhead()
	}
}

// nextRead prepares a read into the input buffer.
func (c *Conn) nextRead() *uring.Op {
	c.sock.read = uring.Op{FD: c.sock.fd, Buf: c.readRoom()}
	return &c.sock.read
}

// consume gives the Handler what the last read has brought, and returns false if the connection is to end. A
// read that did not fill its buffer has emptied the socket, and the poller will report what comes next.
func (c *Conn) consume(more *events) bool {
	read := c.sock.read
	c.sock.read.Buf = nil
	if read.Err == syscall.EINTR || read.N == len(read.Buf) || c.sock.drains && read.N > 0 {
		*more |= readable
	}
	switch {
	case read.Err == syscall.EAGAIN || read.Err == syscall.EINTR:
		c.giveBack()
		return true
	case read.N <= 0:
		c.eof = read.Err == 0
		return false
	}
	c.took(read.N)
	return c.turn(read.N)
}

// kickAt has the connection kicked at t, a time of the system's clock, and at no other; zero means never.
func (c *Conn) kickAt(t time.Time) {
	switch k := c.sock; {
	case t.IsZero() && k.timer != nil:
		k.timer.Stop()
	case t.IsZero():
	case k.timer == nil:
		k.timer = time.AfterFunc(time.Until(t), c.Kick)
	default:
		k.timer.Reset(time.Until(t))
	}
}

// lingers reports whether the Handler is closed, and the peer gets time to read: see Conn.linger.
func (k *socket) lingers() bool { return !k.lingerTo.IsZero() }

// discard is attend for a connection that lingers.
func (c *Conn) discard() (more events, open bool) {
	var waste [4 << 10]byte
	n, err := rawio.Read(c.sock.fd, waste[:])
	switch {
	case c.closed.Load() || !time.Now().Before(c.sock.lingerTo):
	case err == syscall.EAGAIN:
		return 0, true
	case n > 0 || err == syscall.EINTR:
		return readable, true
	}
	c.release()
	return 0, false
}

// release closes the descriptor, when nobody writes to it any more.
func (c *Conn) release() {
	k := c.sock
	c.Close()
	c.kickAt(time.Time{})
	k.loop.Load().forget(c)
	c.lockWriter()
	k.control(func(fd int) {
		k.closed = true
		rawio.Close(fd)
	})
	c.out.wr.Unlock()
	c.gone()
	c.r = c.w
	c.resize(0) // a borrowed buffer goes back
	c.s.wg.Done()
}

// writeAll writes list, which it spoils, and waits while the socket is full. The caller holds wr.
func (c *Conn) writeAll(list [][]byte) (total int, err error) {
	k := c.sock
	if k.room.Load() == nil && !c.closed.Load() { // before closed is read, so that Close either finds the channel or is seen
		k.room.Store(new(make(chan struct{}, 1)))
		l := k.lockLoop()
		k.watched |= writable // not from the start, or each new socket would wake the loop
		l.poller.change(k.fd, k.watched)
		l.mu.Unlock()
	}
	defer k.full.Store(false)
	for len(list) > 0 {
		if c.closed.Load() {
			return total, net.ErrClosed
		}
		n, err := rawio.WriteParts(k.fd, list)
		if err != nil {
			return total, err
		}
		stuck := n == 0
		for total += n; len(list) > 0 && n >= len(list[0]); list = list[1:] {
			n -= len(list[0])
		}
		if len(list) == 0 {
			break
		}
		if !stuck {
			c.partSent.Add(1)
		}
		// Room that came before full was set is not told, so the first time there is another try.
		if list[0] = list[0][n:]; stuck && k.full.Swap(true) {
			<-*k.room.Load()
		}
	}
	return total, nil
}

// wakeWriter makes writeAll try again.
func (k *socket) wakeWriter() {
	room := k.room.Load()
	if room == nil {
		return
	}
	select {
	case *room <- struct{}{}:
	default:
	}
}
