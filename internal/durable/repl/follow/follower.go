package follow

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/base/progress"
	"github.com/skeindb/skein/internal/base/reasons"
	"github.com/skeindb/skein/internal/base/replclient"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/upkeep"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/durable/repl/local"
	"github.com/skeindb/skein/internal/durable/role"
)

// Follower keeps this node a replica of one primary. Its goroutine makes one link after
// the other until End is called.
type Follower struct {
	r       *Replica
	primary role.Address
	link    atomic.Uint64 // its role.Link; 0 until it has one
	born    time.Time
	after   <-chan struct{} // see Order

	ctx    context.Context
	cancel context.CancelFunc
	done   chan struct{} // closed when its goroutine has ended
	full   bool          // ask for the whole data set; the follower's goroutine
	wait   time.Duration // after the next refused snapshot; the follower's goroutine
	until  time.Time     // no new link before this time; the follower's goroutine
	skips  bool          // Settings.SkipModules when until was set; if it has changed, until no longer counts

	overflowFailed bool          // see offersOverflow; the follower's goroutine
	resyncWait     time.Duration // see scheduleFullSync; the follower's goroutine

	lastFailure atomic.Pointer[failedCommand] // nil: there was none
	failure     atomic.Pointer[local.Failure] // of the last attempt to sync; nil while the stream flows

	unreachable atomic.Bool // the primary did not answer the last attempt to connect

	lastIO    clock.Stamp // of the last byte from the primary
	downSince clock.Stamp // zero: never was up, or is up
	streamIO  clock.Stamp // lastIO when a link that was up ended

	readTo atomic.Int64 // place in the stream up to which it has been read

	syncRead, syncTotal, loadedKeys atomic.Int64
	syncIO                          clock.Stamp // of the last byte of a snapshot
	loadAt                          clock.Stamp // of the last progress in loading one
}

func newFollower(r *Replica, primary role.Address, o Order) *Follower {
	f := &Follower{r: r, primary: primary, full: o.Full, after: o.After, wait: refuseFirst, born: r.clock.Now(), done: make(chan struct{})}
	f.ctx, f.cancel = context.WithCancel(r.node.Ctx)
	return f
}

// Start starts the goroutine.
func (f *Follower) Start() {
	go func() {
		defer close(f.done)
		f.run()
	}()
}

// Cancel closes the link without waiting.
func (f *Follower) Cancel() { f.cancel() }

// End closes the link and waits until the follower has been started and its goroutine has ended.
// The caller holds no locks.
func (f *Follower) End() {
	f.cancel()
	<-f.done
}

// Primary returns where the primary listens.
func (f *Follower) Primary() role.Address { return f.primary }

// Current reports whether the node still follows its primary through f.
func (f *Follower) Current() bool {
	link := role.Link(f.link.Load())
	return link != 0 && link == f.r.role.State().Link
}

// IfCurrent calls change unless f has been replaced, and reports whether it did. No change of role takes
// effect meanwhile.
func (f *Follower) IfCurrent(change func()) bool {
	f.r.log.LockApply()
	defer f.r.log.UnlockApply()
	if !f.Current() {
		return false
	}
	change()
	return true
}

// enter moves the node to a phase. It does nothing if f has been replaced, which also ends f.ctx.
func (f *Follower) enter(phase role.Phase) error {
	return f.r.role.Advance(role.Link(f.link.Load()), phase)
}

// retryEvery is the time between attempts to connect (replication protocol, REPLICAOF).
const retryEvery = time.Second

func (f *Follower) run() {
	if f.after != nil {
		select {
		case <-f.after:
		case <-f.ctx.Done():
		}
	}
	for f.ctx.Err() == nil {
		// A node that has handed over to stop applies nothing, so its successor would wait in vain for it to confirm writes.
		if f.r.node.Cluster != nil {
			resumed := f.r.role.Await(f.ctx.Done(), notStopping)
			if !resumed {
				return
			}
		}

		began := f.r.clock.Now()
		if f.r.e.Gates.Closed(gate.Asleep) { // DEBUG SLEEP: nothing connects
			f.pause(began)
			continue
		}
		wasUp := f.once()
		f.enter(role.Disconnected)
		if f.r.ahead.catchingUp.Swap(false) {
			f.overflowFailed = true
		}
		if wasUp {
			f.downSince.Set(f.r.clock.Now())
			f.streamIO.Set(f.lastIO.Time())
			if !f.r.clock.Now().Before(f.until) {
				continue // retry at once, then once a second
			}
		}
		f.pause(began)
	}
}

// pause waits until the next link is due. That is soon or, after a refused snapshot, when
// the wait for it is over or the setting that refuses it has changed.
func (f *Follower) pause(began time.Time) {
	t := f.r.clock.NewTimer(f.r.clock.Until(began.Add(f.r.retry)))
	defer t.Stop()
	for ; ; t.Reset(f.r.retry) {
		select {
		case <-t.C:
		case <-f.ctx.Done():
			return
		}
		if !f.r.clock.Now().Before(f.until) || f.r.node.Settings().SkipModules != f.skips {
			return
		}
	}
}

// hold makes the next link wait for d.
func (f *Follower) hold(d time.Duration) {
	f.until, f.skips = f.r.clock.Now().Add(d), f.r.node.Settings().SkipModules
}

// The first and the longest wait before a full sync that will probably fail again.
const (
	refuseFirst = time.Minute
	refuseMost  = time.Hour
)

// refused makes the next link wait after a snapshot that cannot be loaded, longer each
// time. The next snapshot will very likely have the same fault, such as module data or
// its size, and each one costs the primary a walk.
func (f *Follower) refused(err error) {
	switch {
	case errors.Is(err, rdb.ErrModuleData):
		f.r.slog.Warn(fmt.Sprintf("The primary's snapshot holds module data. The full sync is retried in %d seconds, or when rdb-module-data is set to skip", int(f.wait.Seconds())))
	case errors.Is(err, store.ErrFull):
		f.r.slog.Warn(fmt.Sprintf("The data of the primary does not fit into memory-reserve. The full sync is retried in %d seconds", int(f.wait.Seconds())))
	case errors.Is(err, rdb.ErrType) || errors.Is(err, rdb.ErrVersion):
		f.r.slog.Warn(fmt.Sprintf("The primary's snapshot has an unsupported RDB version or value type. The full sync is retried in %d seconds", int(f.wait.Seconds())))
	default:
		f.wait = refuseFirst
		return
	}
	f.hold(f.wait)
	f.wait = min(2*f.wait, refuseMost)
}

// link is one connection to the primary. It runs on the follower's goroutine; a second
// goroutine (pulse) watches for silence and acknowledges.
type link struct {
	f       *Follower
	r       *Replica
	conn    io.ReadWriteCloser
	br      *bufio.Reader
	arrived progress.Arrived // reads the stream from br

	loggedIn     bool // by Options.Dial
	streamOnDisk bool // the writes that follow this link's snapshot are kept in an overflow

	wmu  sync.Mutex // held while writing
	word []byte     // memory for acknowledgements, under wmu
	once sync.Once
	down chan struct{} // closed by hangUp
	over chan struct{} // closed when nothing more is applied

	helpers sync.WaitGroup // goroutines that end with the link
	aside   atomic.Bool    // a snapshot is due on another connection: only that counts as a sign of life
	silent  atomic.Bool    // pulse has ended the link

	session   *engine.Session  // during the stream
	ackWanted bool             // the stream holds GETACK
	failure   *clients.Failure // the command that ended the stream, if one did
	told      map[string]bool  // skipped commands that were logged
	life      atomic.Uint64    // of this node's data, as the primary was told
	effort    upkeep.Effort    // not reported with safe writes, for which writers wait anyway
	declines  atomic.Bool      // it is not to be promoted; a cluster node says that on the bus

	awaited atomic.Int64 // clients wait for the confirmation of the stream up to here
	asked   int64        // what the primary was told of that, under wmu
}

// LoggedIn is what Options.Dial returns if it has logged in to the primary, so that no password is sent.
type LoggedIn struct{ io.ReadWriteCloser }

// dial connects to the primary.
func (f *Follower) dial(s *local.Settings) (*link, error) {
	ctx, cancel := context.WithTimeout(f.ctx, s.Timeout)
	defer cancel()
	conn, err := f.r.o.Dial(ctx, f.primary.Host, f.primary.Port)
	if err != nil {
		return nil, err
	}
	l := &link{f: f, r: f.r, conn: conn, down: make(chan struct{}), over: make(chan struct{})}
	if in, ok := conn.(LoggedIn); ok {
		l.conn, l.loggedIn = in.ReadWriteCloser, true
	}
	l.br, l.arrived = bufio.NewReaderSize(heard{l}, streamBuffer), progress.NewArrived(l.conn)
	return l, nil
}

// once makes one link and serves it until it ends. It reports whether the stream was up.
func (f *Follower) once() (wasUp bool) {
	r := f.r
	s := r.node.Settings()
	f.enter(role.Connecting)
	addr := net.JoinHostPort(f.primary.Host, strconv.Itoa(f.primary.Port))
	l, err := f.dial(&s)
	if err != nil {
		f.unreachable.Store(true)
		f.failed(err, reasons.LinkFailed)
		if f.ctx.Err() == nil {
			r.slog.Warn("Error condition on socket for SYNC: "+cause(err), "primary", addr)
		}
		return false
	}
	f.lastIO.Set(f.r.clock.Now())
	f.enter(role.Handshake)
	unhook := context.AfterFunc(f.ctx, l.hangUp)
	defer unhook()
	l.helpers.Go(l.pulse)
	defer l.helpers.Wait()
	defer l.hangUp()
	defer close(l.over)

	next, err := l.handshake(&s)
	if err != nil {
		f.failed(l.explain(err), reasons.LinkFailed)
	} else if next != nil {
		f.accepted()
		if next.Kind != replclient.Full {
			err = l.syncBeside(next, &s)
		} else {
			err = l.fullSync(next, &s)
		}
		f.overflowFailed = err != nil && (f.overflowFailed || next.Kind != replclient.Full)
		f.refused(err)
		if err != nil {
			f.failed(l.explain(err), reasons.None)
		}
	}
	if err == nil {
		wasUp = true
		f.failure.Store(nil)
		f.downSince.Clear()
		source := &r.e.Env.Source
		source.InDoubt.Store(source.Get().History != r.log.History().ID)
		defer source.InDoubt.Store(false)
		r.expectStream()
		f.enter(role.Streaming)
		r.safe.live.Store(l)
		defer r.safe.live.CompareAndSwap(l, nil)
		l.ack(r.log.Offset())
		up := f.r.clock.Now()
		if err = l.stream(); errors.Is(err, engine.ErrFailed) {
			f.scheduleFullSync(l.failure, up)
			return wasUp
		}
	}
	if f.ctx.Err() != nil {
		return wasUp
	}
	switch {
	case wasUp && errors.Is(err, io.EOF):
		r.slog.Info("Connection with master lost.")
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		r.slog.Warn("The primary closed the connection during synchronization", "primary", addr)
	default:
		r.slog.Warn("Link with the primary failed", "primary", addr, "err", err)
	}
	return wasUp
}

// explain replaces an error that only follows from the end of a silent link.
func (l *link) explain(err error) error {
	if l.silent.Load() {
		return errSilent
	}
	return err
}

// cause returns the innermost text of a failed dial.
func cause(err error) string {
	for u := errors.Unwrap(err); u != nil; u = errors.Unwrap(err) {
		err = u
	}
	return err.Error()
}

// hangUp closes the connection. Any goroutine may call it.
func (l *link) hangUp() {
	l.once.Do(func() {
		close(l.down)
		l.conn.Close()
	})
}

// heard records when the primary last sent something.
type heard struct{ l *link }

func (h heard) Read(b []byte) (int, error) {
	n, err := h.l.conn.Read(b)
	if n > 0 {
		h.l.r.BytesIn.Add(int64(n))
		if !h.l.aside.Load() {
			h.l.f.lastIO.Set(h.l.r.clock.Now())
		}
	}
	return n, err
}

// probeAfter is how long a primary may be silent during a sync before it is sent empty lines. If its
// host has restarted, that resets the connection, which would otherwise last until repl-timeout.
const probeAfter = 2 * time.Second

// pulse ends a silent link, and tells the primary every second how far we are, or that we
// are still loading.
func (l *link) pulse() {
	t := l.r.clock.NewAlignedTicker(tickEvery)
	defer t.Stop()
	last := l.r.clock.Now()
	for {
		var now time.Time
		select {
		case <-l.down:
			return
		case now = <-t.C:
		}
		if l.r.e.Gates.Closed(gate.Asleep) {
			continue
		}
		f, settings := l.f, l.r.node.Settings()
		// While we load a snapshot that has arrived completely, we do not read from the
		// primary.
		silent := min(now.Sub(f.lastIO.Time()), now.Sub(f.loadAt.Time())) > settings.Timeout
		phase := l.r.role.State().Phase
		if silent {
			switch {
			case phase == role.Streaming:
				l.r.slog.Warn("MASTER timeout: no data nor PING received...")
			case phase.InFullSync():
				l.r.slog.Warn("Timeout receiving bulk data from MASTER... If the problem persists try to set the 'repl-timeout' parameter in redis.conf to a larger value.")
			default:
				l.r.slog.Warn("Timeout connecting to the MASTER...")
			}
			l.silent.Store(true)
			l.hangUp()
			return
		}
		l.declines.Store(l.r.node.Cluster == nil && settings.Priority == priorityNever)
		l.effort.Tick(phase == role.Streaming && !l.declines.Load() && l.r.safe.applying.Load())
		if since := now.Sub(last); since < busyAckEvery || (since < time.Second && !l.effort.Busy()) {
			continue
		}
		last = now
		switch {
		case phase == role.Streaming:
			l.ack(l.r.log.Offset())
		case phase.InFullSync() && l.r.e.Gates.Closed(gate.Loading):
			l.write([]byte("\n"))
		case now.Sub(f.lastIO.Time()) > probeAfter:
			l.write([]byte("\n"))
		}
	}
}

// ack tells the primary how far we are.
func (l *link) ack(off int64) {
	durable, logged := l.r.log.Durable()
	l.wmu.Lock()
	defer l.wmu.Unlock()
	if l.r.safe.silent.Load() || !l.f.Current() { // the offset may be one of a new history
		return
	}
	b := replclient.AppendAck(l.word[:0], off)
	option := func(name string) {
		b[1] += 2 // the count has one digit
		b = resp.AppendBulk(b, []byte(name))
	}
	if logged {
		option("FACK")
		b = resp.AppendBulkInt(b, min(durable, off))
	}
	if l.r.held.State().On {
		option("SKEIN-SAFE")
		if l.r.node.Settings().AwaitDisks {
			b = resp.AppendBulkInt(b, max(min(durable, off), 0))
		} else {
			b = resp.AppendBulkInt(b, off)
		}
	} else if l.declines.Load() {
		option("SKEIN-NO-FAILOVER")
		b = resp.AppendBulkInt(b, 1)
	} else if l.effort.Busy() {
		option("SKEIN-BUSY")
		b = resp.AppendBulkInt(b, 1)
	}
	if life := l.r.held.State().Life; life != l.life.Swap(life) { // others ignore this word
		option("SKEIN-LIFE")
		b = resp.AppendBulk(b, strconv.AppendUint(nil, life, 10))
	} else if awaited := l.awaited.Load(); awaited > l.asked { // there is no room for both
		option("SKEIN-AWAITS")
		b, l.asked = resp.AppendBulkInt(b, awaited), awaited
	}
	l.word = b
	l.writeLocked(b)
}

// write sends b. Any goroutine may call it. A failure ends the link.
func (l *link) write(b []byte) error {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	return l.writeLocked(b)
}

func (l *link) writeLocked(b []byte) error {
	_, err := l.conn.Write(b)
	if err != nil {
		l.hangUp()
	}
	return err
}

// busyAckEvery is how often a busy replica acknowledges, so that its primary reacts soon.
const busyAckEvery = 200 * time.Millisecond
