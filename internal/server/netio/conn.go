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

	"github.com/skeindb/skein/internal/command/engine"
)

// connBytes is roughly how much of Go's memory a connection in use takes besides its input
// buffer: a stack, the session, a buffer for replies.
const connBytes = 16 << 10

// Conn is one client connection. Its methods may be called from any goroutine
// unless they say otherwise.
type Conn struct {
	s       *Server
	raw     net.Conn // the socket
	nc      net.Conn // raw, or TLS over it
	tlsConf *tls.Config
	path    string          // of a unix socket, else ""
	rc      syscall.RawConn // of nc if that is a plain socket, else nil
	g       *gatherer       // nil: no ring
	rhythm  rhythm          // for g
	created time.Time

	// For the connection's goroutine only.
	h Handler
	input
	need  needer // h, if it is one
	wake  time.Time
	eof   bool  // the client has closed its side
	fd    int32 // by which ends and readiness know it
	first bool  // it has its turn among the arrivals
	told  bool  // ended will be set if the client closes its side

	// The read deadline, which Kick and the goroutine both set.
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
	closed         atomic.Bool
	ended          atomic.Bool // the client has sent its last byte

	// For the sweep only.
	sweepReads int64
	sweepKick  int64 // reads at the last kick
	sweepAt    time.Time
}

var _ engine.Conn = (*Conn)(nil)

func newConn(s *Server, raw net.Conn, conf *tls.Config) *Conn {
	c := &Conn{s: s, raw: raw, nc: raw, tlsConf: conf, created: s.opt.Clock.Now()}
	c.out.fd = -1
	c.idle.Store(true)
	c.sweepKick = -1
	if n := len(s.gatherers); n > 0 {
		c.g = s.gatherers[int(s.next.Add(1)%uint64(n))]
	}
	if u, ok := raw.LocalAddr().(*net.UnixAddr); ok {
		c.path = u.Name
	}
	return c
}

// serve runs the connection from beginning to end.
func (c *Conn) serve() {
	if c.tlsConf != nil && !c.handshake() {
		c.Close()
		c.gone()
		return
	}
	c.h = c.s.opt.Open(c)
	if c.rc = rawConn(c.nc); c.rc != nil {
		c.told = c.s.ends.add(c)
		c.s.arrivals.add(c)
	}
	c.goOn()
}

// goOn serves the connection until it ends or is idle. The stack of a goroutine that has
// run commands stays large, so an idle connection waits in a new goroutine.
func (c *Conn) goOn() {
	last, rests := c.talk()
	if rests {
		c.s.freed.Add(connBytes)
		c.s.wg.Go(c.rest)
		return
	}
	if c.told {
		c.s.ends.forget(c)
	}
	c.s.arrivals.forget(c)
	c.h.Close()
	c.linger(last)
	c.Close()
	c.gone()
}

// gone does what is left after a connection was closed.
func (c *Conn) gone() {
	c.s.freed.Add(connBytes + c.inCap.Load() + c.out.pending.Load())
	c.setCap(0)
	c.endOutput()
	c.s.forget(c)
}

// rest waits until there is something to do, with as small a stack as possible.
func (c *Conn) rest() {
	c.rc.Read(c.look)
	c.out.useFD(-1)
	c.goOn()
}

// look reports whether there is something to read from the socket, even if it is only the
// end of the stream.
func (c *Conn) look(fd uintptr) bool {
	c.out.useFD(int(fd))
	return !drained(int(fd))
}

// talk serves the connection while it is in use. It returns how long to linger, or rests if
// the connection is idle.
func (c *Conn) talk() (last time.Duration, rests bool) {
	h := c.h
	c.need, _ = h.(needer)
	if c.rc != nil {
		alive, rests := c.serveRaw(h)
		if rests {
			return 0, true
		}
		if !alive {
			c.finish(h)
			return 0, false
		}
	} else {
		for !h.Closing() {
			n, err := c.fill()
			if c.eof = err == io.EOF; err != nil || !c.turn(h, n) {
				c.finish(h)
				return 0, false
			}
		}
	}
	c.drain()
	if l, ok := h.(lingerer); ok {
		last = l.Linger()
	}
	switch {
	case c.nc == c.raw:
	case last > 0:
		c.nc.(*tls.Conn).CloseWrite()
	default:
		c.nc.Close() // sends TLS's closing message
	}
	return last, false
}

// finish sends what is left to a client that has closed its side but may still read.
func (c *Conn) finish(h Handler) {
	if c.eof && !h.Parked() && c.out.pending.Load() > 0 {
		c.drain()
	}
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
func (c *Conn) turn(h Handler, n int) bool {
	if c.parked.Load() && h.Parked() {
		// Either its deadline has passed, or the client has sent more commands.
		if d := h.Deadline(); !d.IsZero() && !c.s.opt.Clock.Now().Before(d) {
			h.TimedOut()
		}
	}
	return c.step(h, n)
}

// serveRaw reads from the socket itself, to save a system call for each request. A read
// that did not fill its buffer has emptied the socket, and the poller, which reports edges,
// will report what comes next. net's Read would ask the kernel once more before it waits.
// This way one edge can be missed: an end of the stream that came together with data. On
// Linux ends reports it. On other systems serveRaw too reads once more where such an end is
// likely (mayHaveEnded), and the sweep kicks each connection once after it became quiet. A
// kicked connection reads first.
//
// All reads are within one RawConn.Read as long as nothing interrupts it, since each call
// of that forgets earlier edges. serveRaw returns when the connection must end, is gone, or
// is idle and may rest.
func (c *Conn) serveRaw(h Handler) (alive, rests bool) {
	gone, full := false, false
	read := func(fd uintptr) (done bool) {
		c.out.useFD(int(fd))
		defer c.s.arrivals.leave(c)
		for {
			c.s.arrivals.await(c)
			if c.w == len(c.in) {
				c.grow()
			}
			n, err := c.readFD(int(fd), c.in[c.w:])
			switch {
			case err == syscall.EINTR:
				continue
			case err == syscall.EAGAIN:
				c.giveBack()
				return false
			case err != nil || n <= 0:
				gone, c.eof = true, err == nil
				return true
			}
			drained := n < len(c.in)-c.w
			c.took(n)
			if gone = !c.turn(h, n); gone || h.Closing() {
				return true
			}
			if drained && !c.mayHaveEnded(full) {
				return false
			}
			full = !drained
		}
	}
	for !gone && !h.Closing() {
		err := c.rc.Read(read)
		c.out.useFD(-1)
		if err != nil {
			if !c.awake(err) || !c.turn(h, 0) {
				return false, false
			}
			if canRest && c.idle.Load() && c.w == 0 && !c.ended.Load() && !h.Closing() {
				return true, true
			}
		}
	}
	return !gone, false
}

// mayHaveEnded reports whether the client is likely to have closed its side right after
// what was read last. Where ends does not report it, that holds for clients that send only
// a few commands (a health check) or a whole file of them, which fills the buffer in the
// read before the last. If a blocked client leaves, that must be noticed at once, or it
// would be served.
func (c *Conn) mayHaveEnded(full bool) bool {
	return c.ended.Load() || c.parked.Load() || !c.told && (full || c.reads.Load() <= 4)
}

// readFD and writeFD transfer bytes without waiting for the socket, through the ring if
// there is one.

func (c *Conn) readFD(fd int, p []byte) (int, error) {
	if c.g != nil {
		return c.g.do(fd, p, false, &c.rhythm)
	}
	return readFD(fd, p)
}

func (c *Conn) writeFD(fd int, p []byte) (int, error) {
	if c.g != nil {
		return c.g.do(fd, p, true, &c.rhythm)
	}
	return writeFD(fd, p)
}

// rawConn returns the system's side of a connection that is a plain socket, else nil.
func rawConn(c net.Conn) syscall.RawConn {
	sc, ok := c.(syscall.Conn)
	if !ok {
		return nil
	}
	rc, err := sc.SyscallConn()
	if err != nil {
		return nil
	}
	return rc
}

// took records that n bytes were read into the buffer after w.
func (c *Conn) took(n int) {
	c.w += n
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
	c.raw.SetDeadline(time.Now().Add(handshakeTime))
	t := tls.Server(c.raw, c.tlsConf)
	if err := t.HandshakeContext(c.s.ctx); err != nil {
		c.s.tlsFails.Add(1)
		if c.s.opt.Refused != nil {
			c.s.opt.Refused(c.RemoteAddr(), err)
		}
		return false
	}
	c.raw.SetDeadline(time.Time{})
	c.nc = t
	return true
}

// step lets the handler run what has arrived, of which n bytes are new, and prepares the
// next read. It returns false when the client has sent more than it may.
func (c *Conn) step(h Handler, n int) bool {
	if used := c.w - c.r; used > readAhead && !c.mayHold(used) {
		return false
	}
	c.endBig(n)
	c.r += h.Feed(c.in[c.r:c.w])
	if parked := h.Parked(); parked || c.parked.Load() {
		c.parked.Store(parked)
		var d time.Time
		if parked {
			d = h.Deadline()
		}
		c.setWake(d)
	}
	c.fit(n)
	used := c.w - c.r
	if int64(used) != c.inUsed.Load() {
		c.inUsed.Store(int64(used))
	}
	return true
}

// mayHold reports whether a client may have sent used bytes that have not been run yet.
func (c *Conn) mayHold(used int) bool {
	limit := int64(defaultQueryLimit)
	if c.s.opt.QueryLimit != nil {
		limit = c.s.opt.QueryLimit()
	}
	if int64(used) <= limit {
		return true
	}
	c.s.queryLimitCuts.Add(1)
	c.s.opt.Log.Warn("closing client that reached max query buffer length", "client", c.RemoteAddr(), "bytes", used)
	return false
}

// fill reads once. It returns without bytes and without error after a Kick or
// when the wake time has passed.
func (c *Conn) fill() (n int, err error) {
	if c.w == len(c.in) {
		c.grow()
	}
	n, err = c.nc.Read(c.in[c.w:])
	if n > 0 {
		c.took(n)
		return n, nil
	}
	if c.awake(err) {
		return 0, nil
	}
	return 0, err
}

// setWake makes fill return at t even if nothing has arrived; a zero t means never.
func (c *Conn) setWake(t time.Time) {
	if t.Equal(c.wake) {
		return
	}
	c.dl.Lock()
	c.wake = t
	if !c.dl.kicked {
		c.raw.SetReadDeadline(c.s.opt.Clock.Real(t))
	}
	c.dl.Unlock()
}

var longAgo = time.Unix(1, 0)

// Kick makes the connection's goroutine return from a blocked read and call Feed. If the
// goroutine is not reading, it does so before it blocks again.
func (c *Conn) Kick() {
	c.dl.Lock()
	c.dl.kicked = true
	c.raw.SetReadDeadline(longAgo)
	c.dl.Unlock()
}

// Close closes the connection at once; what is queued is lost. Its goroutine notices when a
// read fails. Close may be called more than once.
func (c *Conn) Close() {
	if c.closed.CompareAndSwap(false, true) {
		// Close of package net makes reads and writes fail at once, but then waits until
		// nobody uses the socket. serveRaw uses it all the time, and may be the caller.
		go c.raw.Close()
	}
}

// RemoteAddr returns "ip:port", with IPv6 in brackets, or "path:0".
func (c *Conn) RemoteAddr() string {
	if c.path != "" {
		return c.path + ":0"
	}
	return c.raw.RemoteAddr().String()
}

// LocalAddr returns the same for this end.
func (c *Conn) LocalAddr() string {
	if c.path != "" {
		return c.path + ":0"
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

// Unix and TLS report whether the connection is of that kind.
func (c *Conn) Unix() bool { return c.path != "" }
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
	if sc, ok := c.raw.(syscall.Conn); ok {
		if rc, err := sc.SyscallConn(); err == nil {
			rc.Control(func(n uintptr) { fd = int(n) })
		}
	}
	return fd
}

// QueryBuffer returns the number of bytes that were received but not run by the last Feed,
// and the size of the buffer that the connection holds between two reads.
func (c *Conn) QueryBuffer() (used, capacity int) { return int(c.inUsed.Load()), int(c.inCap.Load()) }

// Traffic returns the numbers of bytes received and sent.
func (c *Conn) Traffic() (in, out int64) { return c.bytesIn.Load(), c.bytesOut.Load() }

// SetClass and Class set and return the class whose output limit applies.
func (c *Conn) SetClass(k engine.Class) { c.class.Store(uint32(k)) }
func (c *Conn) Class() engine.Class     { return engine.Class(c.class.Load()) }

// SetNoDelay sets whether small pieces are sent at once, as is the default, or collected by
// the kernel. It has no effect on a unix socket.
func (c *Conn) SetNoDelay(on bool) {
	if t, ok := c.raw.(*net.TCPConn); ok {
		t.SetNoDelay(on)
	}
}

// Created returns when the connection was accepted.
func (c *Conn) Created() time.Time { return c.created }
