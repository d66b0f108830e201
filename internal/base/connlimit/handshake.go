package connlimit

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"runtime"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/skeindb/skein/internal/base/rawio"
)

// handshakeTime is how long a TLS handshake may wait for its client, also where that may log in as late as it likes.
const handshakeTime = 10 * time.Second

// PriorityProtocol is the ALPN name by which nodes and health checks pass the waiting handshakes of clients.
// The server never selects it.
const PriorityProtocol = "skein-priority"

// Handshake is the transport under a client's TLS connection. From the client's hello to the end of the
// handshake, it lets crypto/tls compute only during a turn. It gives the turn up for each read and write, so a
// silent client holds none.
type Handshake struct {
	net.Conn // set by Run

	ctx      context.Context
	turns    *turns // nil: no limit
	deadline time.Time
	greeted  bool // the hello has arrived, and the handshake is not over
	hasTurn  bool

	delay   atomic.Int64 // nanoseconds in turns that have ended, and in waiting for them
	delayed atomic.Bool  // it has a turn or waits for one
	askedAt time.Time    // when that wait began
}

// Run does the server's side of the handshake on conn. conf.GetConfigForClient must be OnHello.
func (h *Handshake) Run(ctx context.Context, b *Budget, conn net.Conn, conf *tls.Config) (*tls.Conn, error) {
	h.Conn, h.ctx, h.deadline = conn, ctx, time.Now().Add(handshakeTime)
	if b != nil {
		h.turns = &b.turns
	}
	conn.SetDeadline(h.deadline)

	secured := tls.Server(h, conf)
	err := secured.HandshakeContext(ctx)

	h.endTurn()
	h.greeted = false
	conn.SetDeadline(time.Time{})
	return secured, err
}

// OnHello is a tls.Config.GetConfigForClient that waits for a Handshake's first turn.
func OnHello(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	h, ok := hello.Conn.(*Handshake)
	if !ok || h.turns == nil {
		return nil, nil
	}

	lane := remoteLane
	if slices.Contains(hello.SupportedProtos, PriorityProtocol) {
		lane = priorityLane
	} else if from, ok := h.RemoteAddr().(*net.TCPAddr); ok && from.IP.IsLoopback() {
		lane = localLane
	}

	h.greeted = true
	if err := h.awaitTurn(lane); err != nil {
		return nil, err
	}
	if hasLeft(h.Conn) { // otherwise clients that time out and reconnect would use up all turns
		return nil, io.EOF
	}
	return nil, nil
}

// Delay returns for how long the server has delayed the handshake, and whether it is doing so now. That time must
// not count against the client. Any goroutine may call it, and h may be nil.
func (h *Handshake) Delay() (past time.Duration, ongoing bool) {
	if h == nil {
		return 0, false
	}
	ongoing = h.delayed.Load()
	return time.Duration(h.delay.Load()), ongoing
}

// NetConn returns the underlying connection.
func (h *Handshake) NetConn() net.Conn { return h.Conn }

func (h *Handshake) Read(b []byte) (int, error) {
	h.endTurn()
	n, err := h.Conn.Read(b)
	if h.greeted && err == nil {
		err = h.awaitTurn(begunLane)
	}
	return n, err
}

func (h *Handshake) Write(b []byte) (int, error) {
	h.endTurn()
	return h.Conn.Write(b)
}

func (h *Handshake) awaitTurn(l lane) error {
	h.askedAt = time.Now()
	h.delayed.Store(true)
	<-h.turns.request(l) // after ctx has ended, those ahead give their turns up at once
	h.hasTurn = true

	// The previous handshake has woken this one, so Go's scheduler has put it first in line.
	// Move to the end of the line, or a storm of handshakes would starve the connected clients.
	runtime.Gosched()
	return h.ctx.Err()
}

func (h *Handshake) endTurn() {
	if !h.hasTurn {
		return
	}
	h.hasTurn = false
	h.turns.release()

	delay := h.delay.Add(int64(time.Since(h.askedAt)))
	h.delayed.Store(false)
	h.SetDeadline(h.deadline.Add(time.Duration(delay)))
}

// hasLeft reports whether a socket is known to be closed.
func hasLeft(conn net.Conn) (left bool) {
	switch c := conn.(type) {
	case interface{ NetConn() net.Conn }:
		return hasLeft(c.NetConn())
	case syscall.Conn:
		raw, err := c.SyscallConn()
		if err != nil {
			return false
		}

		err = raw.Control(func(fd uintptr) {
			n, err := rawio.Peek(int(fd))
			left = (n == 0 && err == nil) || err == syscall.ECONNRESET
		})
		return left || err != nil
	}
	return false
}
