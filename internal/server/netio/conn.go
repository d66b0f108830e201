package netio

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/skeindb/skein/internal/base/connlimit"
	"github.com/skeindb/skein/internal/base/rawio"
	"github.com/skeindb/skein/internal/base/yield"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/engine"
)

// connBytes is roughly how much of Go's memory a connection in use takes besides its input
// buffer: the session, a buffer for replies, and a stack if it has a goroutine.
const connBytes = 8 << 10

// Conn is one client connection. Its methods may be called from any goroutine
// unless they say otherwise.
type Conn struct {
	s        *Server
	number   uint32 // in the order of arrival
	totals   *traffic
	sock     *socket  // nil: the connection has a goroutine, which uses nc
	raw      net.Conn // as it was accepted; with sock only for its addresses
	nc       net.Conn // raw, or TLS over it
	tlsConf  *tls.Config
	tlsStart *connlimit.Handshake // nil without TLS
	plain    *rawio.Conn          // nc, if that is a plain socket that no loop serves
	under    *rawio.Conn          // the socket under TLS, or nil
	created  time.Time
	arrived  time.Time // created, by the system's clock

	// For the connection's goroutine only.
	h Handler
	input
	ahead []byte // input that follows that in the buffer: see Gone
	need  needer // h, if it is one
	wake  time.Time
	eof   bool // the client has closed its side

	// See overflow.go.
	uncounted atomic.Bool // any goroutine may read it
	fromNode  bool
	over      *overLimit

	// The read deadline of nc, which Kick and the goroutine both set.
	dl struct {
		sync.Mutex
		kicked bool
	}

	out output

	parked         atomic.Bool
	idle           atomic.Bool // the sweep found that nothing was read for a while
	class          atomic.Uint32
	inUsed, inCap  atomic.Int64
	reads, bytesIn atomic.Int64 // written by one goroutine
	sends          atomic.Int64 // written under out.wr
	bytesOut       atomic.Int64 // written under out.wr
	partSent       atomic.Int64 // writes that have sent a part of something long
	feeding        atomic.Bool  // the Handler is running commands, or waiting within one
	opened         atomic.Bool  // h is set; before that a kick would end the TLS handshake
	closed         atomic.Bool
	patience       patience
	leaving        leaving
	member         membership

	// For the sweep only.
	sweepReads int64
	sweepKick  int64     // reads at the last kick
	sweepAt    time.Time // when reads had changed last
	sweepSends int64
	activeAt   time.Time // when the connection was last seen to do anything
}

var _ engine.Socket = (*Conn)(nil)

func newConn(s *Server, raw net.Conn, conf *tls.Config) *Conn {
	c := &Conn{s: s, raw: raw, nc: raw, tlsConf: conf, created: s.opt.Clock.Now(), arrived: time.Now()}
	if conf != nil {
		c.tlsStart = new(connlimit.Handshake)
	}
	c.idle.Store(true)
	c.sweepKick = -1
	number := s.next.Add(1)
	c.number = uint32(number)
	c.totals = &s.traffic[number%uint64(len(s.traffic))]
	if len(s.loops) > 0 && conf == nil {
		c.sock = s.takeOver(raw, c.number)
	}
	if p, ok := raw.(*pipeEnd); ok && !p.inside {
		p.in.onEnd = c.noteClose
	}
	return c
}

// path returns the path of a unix socket, else "".
func (c *Conn) path() string {
	if u, ok := c.raw.LocalAddr().(*net.UnixAddr); ok {
		return u.Name
	}
	return ""
}

// serve runs the connection from beginning to end, or until a loop has it.
func (c *Conn) serve() {
	if c.tlsConf != nil && !c.handshake() {
		c.Close()
		c.gone()
		return
	}
	if c.sock == nil {
		c.plain = rawio.New(c.nc)
	}
	if c.over != nil {
		c.limitTrial()
	}
	c.h = c.s.opt.Open(c)
	c.need, _ = c.h.(needer)
	c.opened.Store(true)
	if c.sock != nil {
		c.join()
		return
	}
	c.watchClose()
	alive := true
	for alive && !c.h.Closing() {
		n, err := c.fill()
		if n > 0 {
			c.awaitFences()
			c.s.alarm.Begin(c.s.now())
		}
		c.eof, alive = err == io.EOF, err == nil && c.turn(n)
		c.s.alarm.End()
	}
	c.linger(c.end(alive))
	c.Close()
	c.gone()
}

// join leaves the connection to its loop.
func (c *Conn) join() {
	c.s.wg.Add(1) // until release
	c.leaving.watched = true
	l := c.sock.loop.Load()
	if l != c.s.loops[0] {
		c.setApart()
	}
	if err := l.watch(c); err != nil {
		c.s.opt.Log.Warn("closing client whose socket cannot be watched", "client", c.RemoteAddr(), "err", err)
		c.Close()
	}
	l.start(c)
}

// end sends what is left and closes the Handler. asked says that the Handler wants that; otherwise the client
// has gone, or was cut off. It returns how long to linger.
func (c *Conn) end(asked bool) (last time.Duration) {
	c.endFence()
	defer c.h.Close()
	if !asked {
		if c.eof && !c.h.Parked() && (c.out.pending.Load() > 0 || c.under != nil) { // it has closed its side, but may still read
			c.drain()
		}
		return 0
	}
	c.drain()
	if l, ok := c.h.(lingerer); ok {
		last = l.Linger()
	}
	switch {
	case c.nc == c.raw:
	case last > 0:
		c.nc.(*tls.Conn).CloseWrite()
	default:
		c.nc.Close() // sends TLS's closing message
	}
	return last
}

// gone does what is left after a connection was closed.
func (c *Conn) gone() {
	c.s.freed.Add(connBytes + c.inCap.Load() + c.out.pending.Load())
	c.setCap(0)
	c.dropAhead()
	c.endOutput()
	c.unlist()
	c.s.forget(c)
}

// linger lets the peer read what was sent last, until it closes or the time is over. If a
// socket is closed while it has unread input, the system resets the connection. Data on its
// way to the peer may then be lost, and a peer that is sending sees its write fail before
// it reads.
func (c *Conn) linger(limit time.Duration) {
	half, ok := c.raw.(interface{ CloseWrite() error })
	if limit <= 0 || !ok || half.CloseWrite() != nil {
		return
	}
	end := time.Now().Add(limit)
	var waste [4 << 10]byte
	for {
		c.raw.SetReadDeadline(end)
		_, err := c.raw.Read(waste[:])
		kicked := errors.Is(err, os.ErrDeadlineExceeded) && time.Now().Before(end)
		if err != nil && !kicked {
			return
		}
	}
}

// turn handles one event: n new bytes have arrived or, if n is 0, the read was ended by a
// kick or by the wake time.
func (c *Conn) turn(n int) bool {
	h := c.h
	if c.parked.Load() && h.Parked() {
		// Either its deadline has passed, or the client has sent more commands.
		if d := h.Deadline(); !d.IsZero() && !c.s.opt.Clock.Now().Before(d) {
			h.TimedOut()
		}
	}
	return c.step(h, n)
}

// took records that n bytes were read into the buffer after w.
func (c *Conn) took(n int) {
	yield.NoteRequest()
	c.w += n
	c.totals.reads.Add(1)
	c.totals.bytesIn.Add(int64(n))
	c.reads.Store(c.reads.Load() + 1)
	c.bytesIn.Store(c.bytesIn.Load() + int64(n))
}

// awake reports whether a read failed because of a Kick or the wake time, and
// if so makes reads possible again.
func (c *Conn) awake(err error) bool {
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return false
	}
	c.dl.Lock()
	c.dl.kicked = false
	c.wake = time.Time{}
	c.raw.SetReadDeadline(c.wake)
	c.dl.Unlock()
	return true
}

func (c *Conn) handshake() bool {
	transport := c.raw
	c.under = rawio.New(c.raw)
	if c.under != nil {
		transport = c.under
	}
	t, err := c.tlsStart.Run(c.s.ctx, c.s.opt.Budget, transport, c.tlsConf)
	if err != nil {
		c.s.tlsFails.Add(1)
		if c.s.opt.Hooks != nil {
			c.s.opt.Hooks.HandshakeFailed(c.RemoteAddr(), err)
		}
		return false
	}
	c.nc = t
	return true
}

// step lets the handler run what has arrived, of which n bytes are new, and prepares the
// next read. It returns false when the client has sent more than it may.
func (c *Conn) step(h Handler, n int) bool {
	if used := c.w - c.r; used > readAhead && !c.mayHold(used) {
		return false
	}
	if c.over != nil && !c.checkTrial() {
		return false
	}
	c.endBig(n)
	c.feeding.Store(c.w > c.r)
	if c.w > c.r && !c.patience.listed.Load() {
		c.s.recent.add(c)
	}
	c.countDue()
	ran := h.Feed(c.in[c.r:c.w])
	if ran > 0 {
		c.r, c.grown = c.r+ran, false
	}
	c.countDue()
	c.feeding.Store(false)
	c.afterFeed(n)
	if parked := h.Parked(); parked || c.parked.Load() {
		c.parked.Store(parked)
		var d time.Time
		if parked {
			d = h.Deadline()
		}
		c.setWake(d)
	}
	if len(c.ahead) > 0 && !h.Closing() {
		return c.step(h, c.takeAhead())
	}
	c.fit(n)
	used := c.w - c.r
	if int64(used) != c.inUsed.Load() {
		c.inUsed.Store(int64(used))
	}
	return true
}

func (c *Conn) queryLimit() int64 {
	if c.s.opt.NodeQueryLimit != nil && c.fromNode {
		return c.s.opt.NodeQueryLimit()
	}
	if c.s.opt.QueryLimit != nil {
		return c.s.opt.QueryLimit()
	}
	return defaultQueryLimit
}

// mayHold reports whether a client may have sent used bytes that have not been run yet.
func (c *Conn) mayHold(used int) bool {
	if int64(used) <= c.queryLimit() {
		return true
	}
	c.s.queryLimitCuts.Add(1)
	c.s.opt.Log.Warn("closing client that reached max query buffer length", "client", c.RemoteAddr(), "bytes", used)
	return false
}

// fill reads what has arrived. It returns without bytes and without error after a Kick or
// when the wake time has passed.
func (c *Conn) fill() (n int, err error) {
	room := c.readRoom()
	n, err = c.nc.Read(room)
	if n > 0 {
		n += c.moreRecords(room[n:])
		c.took(n)
		return n, nil
	}
	if c.awake(err) {
		return 0, nil
	}
	return 0, err
}

// moreRecords reads the further TLS records that have arrived. A read returns only one, and requests that run in
// separate batches each wait for the disk and the replicas. TLS repeats a real error at the next read.
func (c *Conn) moreRecords(room []byte) (total int) {
	if c.under == nil {
		return 0
	}
	c.under.NoWait = true
	for total < len(room) {
		n, err := c.nc.Read(room[total:])
		total += n
		if err != nil {
			break
		}
	}
	c.under.NoWait = false
	return total
}

// setWake gives the connection a turn at t even if nothing has arrived; a zero t means never.
func (c *Conn) setWake(t time.Time) {
	if t.Equal(c.wake) {
		return
	}
	if c.wake = t; c.sock != nil {
		c.kickAt(c.s.opt.Clock.Real(t))
		return
	}
	c.dl.Lock()
	if !c.dl.kicked {
		c.raw.SetReadDeadline(c.s.opt.Clock.Real(t))
	}
	c.dl.Unlock()
}

var longAgo = time.Unix(1, 0)

// Kick has Feed called, although nothing may have arrived. If that is running, it is called again.
func (c *Conn) Kick() {
	if c.sock != nil {
		l := c.sock.lockLoop()
		l.note(c, kicked)
		l.mu.Unlock()
		return
	}
	c.dl.Lock()
	c.dl.kicked = true
	c.raw.SetReadDeadline(longAgo)
	c.dl.Unlock()
}

// Close closes the connection at once; what is queued is lost. Its Handler is closed when
// it has returned. Close may be called more than once.
func (c *Conn) Close() {
	switch {
	case c.closed.Swap(true):
	case c.sock != nil:
		c.sock.wakeWriter()
		c.Kick()
	default:
		go c.raw.Close() // which waits until nobody uses the socket, and the caller may
	}
}

// RemoteAddr returns "ip:port", with IPv6 in brackets, or "path:0".
func (c *Conn) RemoteAddr() string {
	if c.path() != "" {
		return c.path() + ":0"
	}
	return c.raw.RemoteAddr().String()
}

// LocalAddr returns the same for this end.
func (c *Conn) LocalAddr() string {
	if c.path() != "" {
		return c.path() + ":0"
	}
	return c.raw.LocalAddr().String()
}

// LocalIP returns the address that the client connected to, "" for a unix socket.
func (c *Conn) LocalIP() string {
	if a, ok := c.raw.LocalAddr().(*net.TCPAddr); ok {
		return a.IP.String()
	}
	return ""
}

// LocalPort returns the port that the client connected to, or 0.
func (c *Conn) LocalPort() int {
	if a, ok := c.raw.LocalAddr().(*net.TCPAddr); ok {
		return a.Port
	}
	return 0
}

// Unix and TLS report whether the connection is of that kind.
func (c *Conn) Unix() bool { return c.path() != "" }
func (c *Conn) TLS() bool  { return c.tlsConf != nil }

// TLSState returns the TLS state once a Handler exists; nil for a plain
// connection.
func (c *Conn) TLSState() *tls.ConnectionState {
	t, ok := c.nc.(*tls.Conn)
	if !ok {
		return nil
	}
	st := t.ConnectionState()
	return &st
}

// FD returns the number of the file descriptor, for display; -1 once it is closed.
func (c *Conn) FD() int {
	fd := -1
	c.control(func(n int) { fd = n })
	return fd
}

// control calls f with the file descriptor, if there is one.
func (c *Conn) control(f func(fd int)) {
	if c.sock != nil {
		c.sock.control(f)
	} else if rc := rawio.System(c.raw); rc != nil {
		rc.Control(func(fd uintptr) { f(int(fd)) })
	}
}

// QueryBuffer returns the number of bytes that were received but not run by the last Feed,
// and the size of the buffer that the connection holds between two reads.
func (c *Conn) QueryBuffer() (used, capacity int) { return int(c.inUsed.Load()), int(c.inCap.Load()) }

// Traffic returns the numbers of bytes received and sent.
func (c *Conn) Traffic() (in, out int64) { return c.bytesIn.Load(), c.bytesOut.Load() }

// SetClass and Class set and return the class whose output limit applies.
func (c *Conn) SetClass(k clients.Class) { c.class.Store(uint32(k)) }
func (c *Conn) Class() clients.Class     { return clients.Class(c.class.Load()) }

// SetNoDelay sets whether small pieces are sent at once, as is the default, or collected by
// the kernel. It has no effect on a unix socket.
func (c *Conn) SetNoDelay(on bool) {
	value := 0
	if on {
		value = 1
	}
	c.control(func(fd int) { syscall.SetsockoptInt(fd, syscall.IPPROTO_TCP, syscall.TCP_NODELAY, value) })
}

// Created returns when the connection was accepted.
func (c *Conn) Created() time.Time { return c.created }

// Connected returns when the client connected, by the system's clock. That includes its time in the listener's queue,
// unless exact is false. Call it before anything is sent.
func (c *Conn) Connected() (at time.Time, exact bool) {
	if c.TLS() { // the client could send no request before the handshake
		return c.arrived, true
	}
	at = c.arrived
	c.control(func(fd int) {
		if age, ok := sinceLastSend(fd); ok {
			at, exact = time.Now().Add(-age), true
		}
	})
	return at, exact
}
