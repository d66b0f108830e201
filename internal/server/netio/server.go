package netio

import (
	"cmp"
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/base/connlimit"
	"github.com/skeindb/skein/internal/base/procs"
	"github.com/skeindb/skein/internal/base/rawio"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/server/alarm"
	"github.com/skeindb/skein/internal/server/uring"
)

// Handler runs the commands of one connection. The connection's goroutine calls all methods
// but Parked; it may be another goroutine each time.
type Handler interface {
	// Feed runs the complete commands at the start of in, sends their replies with
	// Conn.Reply, and returns how many bytes it has used. in holds everything received and
	// not yet used; Feed must not keep it.
	Feed(in []byte) (used int)
	// Parked reports whether a command waits, so that Feed runs nothing at present. Whoever
	// ends the wait calls Conn.Kick. Any goroutine may call Parked.
	Parked() bool
	// Deadline returns when TimedOut must be called while parked; zero is never.
	Deadline() time.Time
	TimedOut()
	// Closing reports whether the connection is to end once its output is sent.
	Closing() bool
	// Close is called once, as the last method, when the connection is gone.
	Close()
}

// Session is the Handler of a client of the server. A connection works without the further methods, so it looks for them at run time.
type Session interface {
	Handler
	needer
	lingerer
	onlyListener
	stranger
	copier
	finisher
	claimer
}

// A Handler may have this method. It returns how many bytes are still missing from the
// unfinished command, at the least, so that a large argument is read into a buffer of the
// right size.
type needer interface{ Need() int }

// A Handler may have this method. It returns how long a closing connection waits for its
// peer to read the last bytes and to close too; see Conn.linger.
type lingerer interface{ Linger() time.Duration }

// A Handler may have this method, which any goroutine may call. It reports whether the client
// only listens, as a monitor does, and so is never closed for being idle.
type onlyListener interface{ Listens() bool }

// A Handler may have this method, which any goroutine may call. It reports whether the client must log
// in and has never done so.
type stranger interface{ NeverLoggedIn() bool }

// A Handler may have this method. It reports whether the parked command has its own copy of its arguments.
type copier interface{ ParkedWithCopy() bool }

// Settings are read for each new connection and for each sweep of idle ones.
type Settings struct {
	MaxClients   int           // connections at once; 0: no limit
	IdleTimeout  time.Duration // close idle normal clients; 0: never
	LoginTimeout time.Duration // close clients that have not logged in by then; 0: never
	KeepAlive    time.Duration // TCP keepalive of new connections; 0: off
}

// ListenerHooks lets the owner of a Server take part in opening ports and accepting clients.
type ListenerHooks interface {
	// Opened returns a listener for an address that is open already, or nil.
	Opened(addr string) net.Listener
	// BeforeAccept is called before a listener accepts its first client, and may block.
	BeforeAccept()
	// HandshakeFailed reports a failed TLS handshake, perhaps for many clients at once.
	HandshakeFailed(client string, err error)
}

// Options are the settings of a Server. The functions are called each time a setting is
// needed, on any goroutine; nil means the default.
type Options struct {
	Open func(*Conn) Handler // must not wait, because the listener may call it
	Log  *slog.Logger
	// Clock is what deadlines of commands and idle times go by; nil: the system's.
	Clock *clock.Clock

	Hooks    ListenerHooks // may be nil
	Settings func() Settings
	Budget   *connlimit.Budget // may be nil

	Protected  func() bool  // refuse peers from other machines
	QueryLimit func() int64 // bytes that a client may have sent ahead of what has run; nil: 1 GiB

	// NodeQueryLimit replaces it for other nodes, which send the commands or messages of many clients at once.
	NodeQueryLimit func() int64

	// NoPoller gives every connection a goroutine, for listeners whose connections are not sockets.
	NoPoller bool
	// Ring uses io_uring if the system has it, for all connections without TLS.
	Ring bool
	// Received is shown what several connections have read in one system call, before their Handlers are.
	// It must not keep or change the bytes. May be nil.
	Received func(reads [][]byte)
	// BeforePush is called before what Conn.Push has queued is sent, except to a replica. It may wait, and may be nil.
	BeforePush func()
	// Multipath lets clients use several network paths at once (MPTCP); others connect as
	// before.
	Multipath bool

	// For tests.
	manualSweep bool // the test calls sweep, with times of its own
	loops       int  // how many, not one for each processor; negative: none
	newRing     func(entries int) (*uring.Ring, error)
}

// Limit is an output limit. A connection is closed when more than Hard bytes are waiting to
// be sent, or more than Soft for as long as SoftTime. 0 means no limit.
type Limit struct {
	Hard, Soft int64
	SoftTime   time.Duration
}

// Limits are the output limits by class.
type Limits [clients.ClassLink + 1]Limit

// DefaultLimits returns the default of client-output-buffer-limit.
func DefaultLimits() Limits {
	return Limits{
		clients.ClassReplica: {256 << 20, 64 << 20, time.Minute},
		clients.ClassPubSub:  {32 << 20, 8 << 20, time.Minute},
	}
}

const (
	defaultQueryLimit = 1 << 30 // client-query-buffer-limit
	sweepEvery        = time.Second
)

// Server accepts connections and keeps track of them.
type Server struct {
	opt      Options
	limits   atomic.Pointer[Limits]
	chunks   chunkPools
	inputs   inputPools
	_        [64]byte     // every request reads the fields above
	freed    atomic.Int64 // see Freed
	input    atomic.Int64 // see Input
	dueInput atomic.Int64 // see DueInput
	queued   atomic.Int64 // see Queued
	_        [64]byte

	atReset atomic.Pointer[Stats] // see ResetStat

	swept []*Conn            // for the sweep; empty in between
	asked chan chan struct{} // see Sweep

	loops   []*loop   // none: every connection has a goroutine
	closing sync.Once // of loops and the alarm
	next    atomic.Uint64
	traffic []traffic
	_       [64]byte
	born    time.Time
	alarm   *alarm.Alarm // may be nil
	spread  spread
	closes  closes
	fences  fences
	crowd   crowd
	recent  recentConns

	ctx  context.Context // ends with the server
	stop context.CancelFunc
	wg   sync.WaitGroup // connections, and every goroutine but those of loops

	live  atomic.Int64
	mu    sync.Mutex // guards what follows; no other lock is taken under it
	conns map[*Conn]struct{}
	// strangers are the clients that the last sweep found without a login after loginGrace, the oldest first.
	strangers []*Conn
	displaced map[*Conn]chan struct{} // each is closed when its connection has ended
	overflow  overflow

	accepted, rejected             atomic.Int64
	queryLimitCuts, outputCuts     atomic.Int64
	idleCuts, acceptErrs, tlsFails atomic.Int64

	uncounted atomic.Int64 // connections; see overflow.go
}

// Stats are totals since the start.
type Stats struct {
	Connections          int64 // open now
	Accepted             int64
	Rejected             int64 // over MaxClients, or by protected mode
	AcceptErrors         int64
	HandshakeErrors      int64 // TLS
	QueryLimitCloses     int64
	OutputLimitCloses    int64
	IdleCloses           int64
	BytesIn, BytesOut    int64
	ReadCalls, SendCalls int64 // transfers, however they were made

	Rings                int   // in use
	RingCalls, RingMoves int64 // system calls for several transfers, and their transfers
}

// New returns a server that does not listen yet. The Listen functions start it, Shutdown
// ends it.
func New(o Options) *Server {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Clock == nil {
		o.Clock = new(clock.Clock)
	}
	s := &Server{opt: o, conns: map[*Conn]struct{}{}, asked: make(chan chan struct{})}
	s.ctx, s.stop = context.WithCancel(context.Background())
	s.chunks.init(&s.freed)
	l := DefaultLimits()
	s.limits.Store(&l)
	s.traffic = make([]traffic, procs.Count())
	s.born = time.Now()
	for range cmp.Or(o.loops, procs.Count()) {
		if o.NoPoller {
			break
		}
		if l, err := newLoop(s); err == nil {
			s.loops = append(s.loops, l)
		}
	}
	if !o.NoPoller {
		s.closes.set, _ = rawio.NewCloseSet() // without it, Conn.HungUp says that closes are not watched
		s.closes.listed = map[uint32]*Conn{}
	}
	s.spread.most = uint32(len(s.loops))
	s.spread.used.Store(1)
	if len(s.loops) > 1 {
		s.alarm = alarm.New(s.born, s.inspect)
	}
	if o.Ring {
		s.openRings()
	}
	for _, l := range s.loops {
		l.watcher.Go(func() { l.poller.watch(l.woken) })
	}
	context.AfterFunc(s.ctx, o.Clock.OnMove(s.clockMoved))
	s.wg.Go(s.watchPatience)
	if !o.manualSweep {
		s.wg.Go(s.sweepLoop)
	}
	return s
}

// FilesPerProcessor is how many file descriptors a server takes at most for each processor, beside its
// listeners and connections: each loop has a poller, one for its deputy, and a ring.
const FilesPerProcessor = 3

// clockMoved makes connections with a command that waits look at its deadline again.
func (s *Server) clockMoved() {
	for _, c := range s.snapshot(nil) {
		if c.parked.Load() {
			c.Kick()
		}
	}
}

// openRings opens a ring for each loop, or as many as the system allows, and logs why if there are
// fewer.
func (s *Server) openRings() {
	open := uring.New
	if s.opt.newRing != nil {
		open = s.opt.newRing
	}
	for i, l := range s.loops {
		r, err := open(maxRound)
		switch {
		case err == nil:
			l.ring.r = r
			l.ring.open.Store(true)
			continue
		case i == 0:
			s.opt.Log.Info("io_uring is not used for client connections", "err", err)
		default:
			s.opt.Log.Info("client connections share fewer io_uring rings than there are processors", "rings", i, "processors", len(s.loops), "err", err)
		}
		return
	}
}

// SetLimits replaces the output limits, for existing connections too.
func (s *Server) SetLimits(l Limits) { s.limits.Store(&l) }

// Limits returns the output limits.
func (s *Server) Limits() Limits { return *s.limits.Load() }

// Connections returns the number of connections.
func (s *Server) Connections() int { return int(s.live.Load()) }

// CountedConnections returns the number of connections that count towards maxclients.
func (s *Server) CountedConnections() int { return int(s.live.Load() - s.uncounted.Load()) }

// Stats returns the totals of all connections.
func (s *Server) Stats() (t Stats) {
	for i := range s.traffic {
		t.add(&s.traffic[i])
	}
	t.Connections = s.live.Load()
	t.Accepted = s.accepted.Load()
	t.Rejected = s.rejected.Load()
	t.AcceptErrors = s.acceptErrs.Load()
	t.HandshakeErrors = s.tlsFails.Load()
	t.QueryLimitCloses = s.queryLimitCuts.Load()
	t.OutputLimitCloses = s.outputCuts.Load()
	t.IdleCloses = s.idleCuts.Load()
	for _, l := range s.loops {
		l.ring.count(&t)
	}
	return t
}

// traffic counts for some of the connections: those of one loop, while all loops are in use.
type traffic struct {
	bytesIn, bytesOut, reads, sends atomic.Int64
	_                               [32]byte // to a cache line
}

func (t *Stats) add(c *traffic) {
	t.BytesIn += c.bytesIn.Load()
	t.BytesOut += c.bytesOut.Load()
	t.ReadCalls += c.reads.Load()
	t.SendCalls += c.sends.Load()
}

// Freed returns roughly how many bytes connections have released since the start, by ending
// or by becoming idle. Go's garbage collector finds them when it runs.
func (s *Server) Freed() int64 { return s.freed.Load() }

// Input returns the bytes of all input buffers, Queued those of everything that is queued for
// clients, and Held their sum. O(1).
func (s *Server) Input() int64  { return s.input.Load() }
func (s *Server) Queued() int64 { return s.queued.Load() }
func (s *Server) Held() int64   { return s.Input() + s.Queued() }

// DueInput is Input, but of a big buffer it counts only the bytes that have yet to run. O(1).
func (s *Server) DueInput() int64 { return s.dueInput.Load() }

// Each calls f for every connection until f returns false, in any order. It visits those
// that are open at the start.
func (s *Server) Each(f func(*Conn) bool) {
	for _, c := range s.snapshot(nil) {
		if !f(c) {
			return
		}
	}
}

// snapshot returns all connections. It uses the memory of all if that is large enough.
func (s *Server) snapshot(all []*Conn) []*Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	all = slices.Grow(all[:0], len(s.conns))
	for c := range s.conns {
		all = append(all, c)
	}
	return all
}

// Shutdown closes the listeners that are still open and all connections, and waits until
// every goroutine of the package has ended or ctx is done. Replies already written are not
// lost, but queued pushes are.
func (s *Server) Shutdown(ctx context.Context) error {
	s.stop()
	for _, c := range s.snapshot(nil) {
		c.Close()
	}
	done := make(chan struct{})
	go func() {
		s.wg.Wait()
		s.closing.Do(func() {
			for _, l := range s.loops {
				l.close()
			}
			s.alarm.Close()
			if s.closes.set != nil {
				s.closes.set.Close()
			}
		})
		close(done)
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// The error texts for refused connections, as redis-server sends them.
const (
	refusedFull      = "-ERR max number of clients reached\r\n"
	refusedProtected = "-DENIED Redis is running in protected mode because protected mode is enabled and no password is set for the default user. " +
		"In this mode connections are only accepted from the loopback interface. " +
		"If you want to connect from external computers to Redis you may adopt one of the following solutions: " +
		"1) Just disable protected mode sending the command 'CONFIG SET protected-mode no' from the loopback interface by connecting to Redis from the same host the server is running, " +
		"however MAKE SURE Redis is not publicly accessible from internet if you do so. Use CONFIG REWRITE to make this change permanent. " +
		"2) Alternatively you can just disable the protected mode by editing the Redis configuration file, and setting the protected mode option to 'no', and then restarting the server. " +
		"3) If you started the server manually just for testing, restart it with the '--protected-mode no' option. " +
		"4) Setup a an authentication password for the default user. " +
		"NOTE: You only need to do one of the above things in order for the server to start accepting connections from the outside.\r\n"
)

// admit accepts a new connection or refuses it.
func (s *Server) admit(raw net.Conn, tlsConf *tls.Config) {
	if s.ctx.Err() != nil {
		raw.Close()
		return
	}
	n, inside := s.live.Add(1)-s.uncounted.Load(), isInside(raw)
	full := !inside && !s.hasRoom(n) && !s.displaceStranger()
	if full && !s.mayTry() {
		s.refuse(raw, refusedFull, tlsConf)
		return
	}
	if s.opt.Protected != nil && !local(raw) && s.opt.Protected() {
		s.refuse(raw, refusedProtected, tlsConf)
		return
	}
	if s.opt.Settings != nil {
		setKeepAlive(raw, s.opt.Settings().KeepAlive) // the listener has already set TCP_NODELAY
	}
	s.accepted.Add(1)
	c := newConn(s, raw, tlsConf)
	if full || inside {
		c.uncount()
	}
	c.tell("Accepted")
	s.mu.Lock()
	s.conns[c] = struct{}{}
	if full {
		c.over = new(overLimit)
		c.listIn(&s.overflow.trials)
	}
	s.mu.Unlock()
	if s.ctx.Err() != nil {
		c.Close() // Shutdown may have missed it
	}
	if c.sock != nil {
		c.serve() // which only hands it to a loop
	} else {
		s.wg.Go(c.serve)
	}
}

// refuse sends the reason and closes the connection. A new socket takes the text without
// blocking. A TLS client gets none, since it could not read it before a handshake.
func (s *Server) refuse(raw net.Conn, text string, tlsConf *tls.Config) {
	s.rejected.Add(1)
	if tlsConf == nil {
		raw.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
		raw.Write([]byte(text))
	}
	raw.Close()
	s.live.Add(-1)
}

// forget removes a finished connection.
func (s *Server) forget(c *Conn) {
	c.endOverflow()
	s.mu.Lock()
	delete(s.conns, c)
	s.live.Add(-1)
	if !c.Counted() {
		s.uncounted.Add(-1)
	}
	if ended := s.displaced[c]; ended != nil {
		close(ended)
		delete(s.displaced, c)
	}
	if ended := s.overflow.anyEnded; ended != nil {
		close(ended)
		s.overflow.anyEnded = nil
	}
	s.mu.Unlock()
	c.tell("Closed connection of")
}

// verbose is the level "verbose" of the log, between slog's debug and info.
const verbose = slog.Level(-2)

// tell logs what happened to a connection, at the level verbose.
func (c *Conn) tell(what string) {
	if log := c.s.opt.Log; log.Enabled(c.s.ctx, verbose) {
		log.Log(c.s.ctx, verbose, what+" "+c.RemoteAddr())
	}
}

// sweepLoop checks every connection once a second for things that cause no event: soft
// limits, idleness, and buffers too big for an idle connection.
func (s *Server) sweepLoop() {
	tick := s.opt.Clock.NewAlignedTicker(sweepEvery)
	defer tick.Stop()
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-tick.C:
			s.sweep(s.opt.Clock.Now())
		case done := <-s.asked:
			s.sweep(s.opt.Clock.Now())
			close(done)
		}
	}
}

// Sweep makes the sweep look at all connections now, and returns after that.
func (s *Server) Sweep() {
	done := make(chan struct{})
	select {
	case s.asked <- done:
		<-done
	case <-s.ctx.Done():
	}
}

func (s *Server) sweep(now time.Time) {
	var set Settings
	if s.opt.Settings != nil {
		set = s.opt.Settings()
	}
	idle := set.IdleTimeout
	s.swept = s.snapshot(s.swept)
	defer clear(s.swept)
	s.listStrangers(s.swept)
	s.spread.narrow(0, s.now())
	for _, c := range s.swept {
		c.checkLimit(now)
		if c.lateForLogin(set.LoginTimeout) {
			c.tell("Closing, for lack of a login, client")
			c.Close()
			continue
		}
		reads := c.reads.Load()
		if c.strayed() {
			c.Kick()
		}
		if reads != c.sweepReads || c.sweepAt.IsZero() {
			c.idle.Store(reads == 0)
			c.active()
			c.sweepReads, c.sweepAt, c.activeAt = reads, now, now
			continue
		}
		if c.active() {
			c.activeAt = now
		}
		if idle > 0 && now.Sub(c.activeAt) > idle && c.timesOut() && !c.closed.Load() {
			s.idleCuts.Add(1)
			c.tell("Closing idle client")
			c.Close()
			continue
		}
		if now.Sub(c.sweepAt) >= sweepEvery && c.opened.Load() && (c.inCap.Load() > keepBuffer || c.sweepKick != reads) {
			// The kick makes it release its buffers.
			c.sweepKick = reads
			c.idle.Store(true)
			c.Kick()
		}
	}
	for _, l := range s.loops {
		l.trim()
	}
}

// active reports whether a command or the TLS handshake of the connection is running or waiting, or whether
// anything was sent since the sweep asked last.
func (c *Conn) active() bool {
	_, delayed := c.tlsStart.Delay()
	busy := c.feeding.Load() || c.parked.Load() || delayed
	was := c.sweepSends
	c.sweepSends = c.sends.Load() + c.partSent.Load()
	return busy || c.sweepSends != was
}

// lateForLogin reports whether the client has used up its time for logging in. That is real time: a test
// that moves the clock must not close a client between its connect and its AUTH.
func (c *Conn) lateForLogin(timeout time.Duration) bool {
	delay, delayed := c.tlsStart.Delay()
	if timeout == 0 || c.closed.Load() || delayed || time.Since(c.arrived)-delay <= timeout {
		return false
	}
	if !c.opened.Load() { // in the TLS handshake
		return true
	}
	h, ok := c.h.(stranger)
	return ok && h.NeverLoggedIn() && !c.feeding.Load()
}

// timesOut reports whether IdleTimeout applies to the connection.
func (c *Conn) timesOut() bool {
	if c.opened.Load() {
		if l, ok := c.h.(onlyListener); ok && l.Listens() {
			return false
		}
	}
	return c.Class() == clients.ClassNormal
}
