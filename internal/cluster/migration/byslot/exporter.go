package byslot

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/base/yield"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
)

// exporter drives an Export. One goroutine connects and sends; another reads what the
// target says.
type exporter struct {
	m       *Mover
	name    string // of the job; can be read without m.mu
	slots   *Slots
	ctx     context.Context
	cancel  context.CancelFunc
	kick    chan struct{} // capacity 1: there is something in todo, or the state has changed
	ended   chan struct{} // closed when the job is in the log
	brake   brake
	late    targetLag
	recs    records
	filter  *filter
	flushes int64

	// For an attempt of a task.
	task            *task
	channels        *channels // nil with safe writes
	hasRedisReplica atomic.Bool

	// Guarded by m.mu.
	x         *Export
	todo      []Action
	conn      exportConn
	thawing   int   // calls of step that have yet to carry out their ActThaw
	announced int64 // Mono of the last message to replicas; for the ticker only

	// For the exporter's goroutine only.
	dialed   net.Conn // conn, unless the target has connected
	rd       *bufio.Reader
	tail     Tail
	drainTo  int64 // send everything before this offset, then report that; -1: no such task
	out      []byte
	spare    []byte
	sent     int64
	marked   int64 // value of sent at the last mark
	markedAt time.Time
	broken   bool          // a write was cut off: nothing more can be sent
	valkey   bool          // what the machine has found out about the target
	safe     bool          // writes are safe
	pausedAt int64         // Mono of the last stop of writes
	left     bool          // the replicas were told that the slots may leave
	deaf     chan struct{} // closed when read has ended; nil before it begins

	shared   atomic.Pointer[Tail] // a copy of tail for other goroutines, until the grant; set after flushes
	acked    atomic.Int64         // the last mark that the target has answered
	streamed atomic.Int64         // a copy of sent for other goroutines
	lagging  atomic.Int64         // for INFO
}

// exportConn is the sending side of the connection to the target.
type exportConn interface {
	io.WriteCloser
	SetWriteDeadline(time.Time) error
}

// The most bytes that are sent between two marks, and that are read from the log at once.
const (
	markEvery = 64 << 10
	pieceMax  = 256 << 10
)

// newExporter makes the driver of a job. The caller holds m.mu.
func (m *Mover) newExporter(j Job) *exporter {
	e := m.o.Engine
	x := &exporter{m: m, name: j.Name, kick: make(chan struct{}, 1), ended: make(chan struct{}), drainTo: -1, safe: j.Safe}
	x.x = NewExport(j, m.limitsOf(&j), m.now())
	x.slots = &x.x.Slots
	x.brake = brake{e: e, slots: x.slots.set(), stats: &m.stats, backlog: x.backlog, longest: time.Duration(x.x.lim.MaxPause) * time.Millisecond}
	x.late = targetLag{brake: e.Brake, slots: x.slots.set()}
	x.recs.many = e.Store.MaxDBs() > 1 // SELECT may add a database during the migration
	x.recs.indexed = func(db *store.DB, key []byte) bool { return e.Effects.Indexed() && e.Effects.Indexer.Covers(db, key) }
	x.recs.second = func() uint32 { return uint32(e.Now() / 1000) }
	x.filter = newFilter(e.Table, x.slots, e.Store.MaxDBs())
	x.filter.pins = e.Store.Pins()
	x.ctx, x.cancel = context.WithCancel(m.ctx)
	return x
}

// step gives an event to the machine. It does what follows, or queues it for the exporter's
// goroutine. Any goroutine may call it, without holding locks.
func (x *exporter) step(ev Event) {
	x.m.mu.Lock()
	if ev.Kind == EvLag && x.thawing > 0 { // that thaw would end the new pause
		x.m.mu.Unlock()
		return
	}

	before, waited := x.x.State, x.x.Waiting
	acts := x.x.Step(x.m.now(), ev)
	over, advanced := x.x.State.Final(), x.x.State != before
	conn, waiting := x.conn, x.x.Waiting
	thaw := false
	revoke := ""
	for _, a := range acts {
		switch a.Kind {
		case ActThaw:
			thaw = true
			x.thawing++
		case ActRevoke:
			revoke = x.x.Target
		default:
			x.todo = append(x.todo, a)
		}
	}
	x.m.mu.Unlock()
	if revoke != "" {
		x.m.o.Cluster.Revoke(x.slots, revoke)
	}
	switch {
	case thaw && over:
		x.brake.release()
	case thaw:
		x.brake.resume()
	}
	if thaw {
		x.m.mu.Lock()
		x.thawing--
		x.m.mu.Unlock()
	}

	x.m.logWaiting(x.name, waited, waiting)
	if len(acts) == 0 && !advanced {
		return
	}
	if over {
		x.cancel()
		if conn != nil { // a blocked write must not delay the others
			conn.SetWriteDeadline(time.Now().Add(lastWords))
		}
	}
	select {
	case x.kick <- struct{}{}:
	default:
	}
}

// lastWords is how long the write in progress may take on a connection that is being
// closed.
const lastWords = 100 * time.Millisecond

func (x *exporter) fail(format string, args ...any) {
	x.step(Event{Kind: EvFail, Text: fmt.Sprintf(format, args...)})
}

func (x *exporter) state() State {
	x.m.mu.Lock()
	defer x.m.mu.Unlock()
	return x.x.State
}

// target returns the node that gets the slots: the original one or, if that has been
// succeeded by a node that has asked for the slots, the successor.
func (x *exporter) target() string {
	x.m.mu.Lock()
	defer x.m.mu.Unlock()
	return x.x.Target
}

// toValkey reports whether the target has turned out to be a Valkey.
func (x *exporter) toValkey() bool {
	x.m.mu.Lock()
	defer x.m.mu.Unlock()
	return x.x.Valkey
}

// inherit calls the machine's Inherit. The successor must belong to the target's shard.
func (x *exporter) inherit(successor string) bool {
	x.m.mu.Lock()
	defer x.m.mu.Unlock()
	return x.x.Inherit(x.m.now(), successor)
}

// run runs a job from beginning to end.
func (x *exporter) run() {
	defer close(x.ended)
	defer x.end()
	if x.safe {
		x.m.o.Cluster.Offer(x.name, false)
		defer x.m.o.Cluster.Offer(x.name, true)
	}
	if x.task != nil {
		if x.accept() {
			x.stream()
		}
	} else if x.connect() {
		listed := x.m.o.Engine.OpenExport(x.dialed.RemoteAddr().String(), func() { x.conn.Close() })
		defer listed.Close()
		x.deaf = make(chan struct{})
		x.m.spawn(func() {
			defer close(x.deaf)
			x.read()
		})
		x.stream()
	}
	x.obey() // sends the last messages
}

// end moves the job from the active ones to the log.
func (x *exporter) end() {
	x.cancel()
	x.brake.release()
	x.late.release()
	if x.tail != nil {
		x.tail.Close()
	}
	m := x.m
	limit := m.o.Settings().LogLen
	m.mu.Lock()
	if x.conn != nil {
		x.conn.Close()
	}
	for i := range m.exports {
		if m.exports[i] == x {
			m.exports = append(m.exports[:i], m.exports[i+1:]...)
			break
		}
	}
	j := x.x.Job
	m.keepLocked(&j, limit)
	if t := x.task; t != nil {
		if j.State == Success {
			t.pauseMs = m.now().Mono - x.pausedAt
		}
		m.endAttemptLocked(t, j.State, j.Message)
	}
	m.mu.Unlock()
	x.tellNote()
	if x.left {
		m.tell(&Msg{Kind: MsgFinish, Name: j.Name, State: j.State})
	}
	m.told(&j)
}

// connect brings the job to the state waiting-to-snapshot, and reports whether it got
// there.
func (x *exporter) connect() bool {
	silence := x.m.o.Settings().Silence
	nc, err := x.m.dial(x.ctx, x.target(), min(silence, connectTime))
	if err != nil {
		x.fail("Unable to connect to target node: %s", config.Strerror(err))
		return false
	}
	x.dialed, x.rd = nc, bufio.NewReaderSize(nc, 16<<10)
	x.m.mu.Lock()
	x.conn = nc
	x.m.mu.Unlock()
	stop := context.AfterFunc(x.ctx, func() { nc.SetReadDeadline(time.Unix(1, 0)) })
	defer func() {
		if stop() {
			nc.SetReadDeadline(time.Time{})
		}
	}()
	auth, err := x.m.auth(x.ctx, nc, x.target(), silence)
	if err != nil {
		x.fail("Failed to AUTH to target node: %s", printable([]byte(err.Error())))
		return false
	}
	x.step(Event{Kind: EvConnected, Flag: auth != nil})
	for {
		switch s := x.state(); s {
		case SendingAuth, SendingEstablish:
			cmd := auth
			if s == SendingEstablish {
				cmd = (&Msg{Kind: MsgEstablish, Source: x.m.o.Cluster.MyID(), Name: x.name, Slots: *x.slots, Valkey: x.toValkey(), Safe: x.safe}).Append(nil)
			}
			if !x.write(cmd) {
				return false
			}
			x.step(Event{Kind: EvSent})
		case ReadingAuth, ReadingEstablish:
			nc.SetReadDeadline(time.Now().Add(silence))
			if x.ctx.Err() != nil {
				return false
			}
			line, err := x.rd.ReadSlice('\n')
			if errors.Is(err, os.ErrDeadlineExceeded) {
				x.step(Event{Kind: EvLost, Text: errSilent})
				return false
			}
			if err != nil || len(line) < 2 {
				x.step(Event{Kind: EvLost, Text: fmt.Sprintf("Connection lost to target node: %v", err)})
				return false
			}
			x.step(Event{Kind: EvReply, Text: printable(line[:len(line)-2])})
		case WaitingToSnapshot:
			x.valkey = x.toValkey()
			x.recs.valkey = x.valkey
			return true
		default:
			return false
		}
	}
}

const connectTime = 5 * time.Second

// write sends b and reports whether that succeeded. The time limit applies to each piece, so a large key
// may take any time.
func (x *exporter) write(b []byte) bool {
	for piece := range slices.Chunk(b, pieceMax) {
		if !x.writePiece(piece) {
			return false
		}
		if len(piece) >= markEvery { // less would fit into the socket of a target that hangs
			x.pieceSent()
		}
	}
	return true
}

// pieceSent takes a sent piece for progress, unless the target has stalled. Its socket takes megabytes even
// then, so only its next confirmation counts. Valkey sends none, and Redis none during the snapshot.
func (x *exporter) pieceSent() {
	if x.valkey || x.channels != nil || !x.brake.stalled.Load() {
		x.brake.targetAdvanced()
	}
}

func (x *exporter) writePiece(b []byte) bool {
	if x.broken {
		return false
	}
	if x.ctx.Err() == nil {
		x.conn.SetWriteDeadline(time.Now().Add(x.m.o.Settings().Silence))
		if x.ctx.Err() != nil { // step may have set its own deadline in between
			x.conn.SetWriteDeadline(time.Now().Add(lastWords))
		}
	}
	n, err := x.conn.Write(b)
	x.sent += int64(n)
	x.streamed.Store(x.sent)
	x.m.stats.BytesOut.Add(int64(n))
	if err != nil {
		x.broken = true
		x.lastWord()
		x.step(Event{Kind: EvLost, Text: fmt.Sprintf("Connection lost to target node: %v", err)})
		return false
	}
	return true
}

// lastWord waits after a failed write, so that the reader can receive an error that the target sent
// before it closed the connection.
func (x *exporter) lastWord() {
	if x.deaf == nil {
		return
	}
	x.dialed.SetReadDeadline(time.Now().Add(lastWords))
	select {
	case <-x.deaf:
	case <-time.After(2 * lastWords): // the node is stopping, and read did not begin
	}
}

// read gives the target's messages to the machine until the connection ends.
func (x *exporter) read() {
	var p resp.Parser
	p.MaxBulk, p.MaxArgs = 4<<10, 64
	buf := make([]byte, 0, 16<<10)
	var argv [][]byte
	for {
		if len(buf) == cap(buf) {
			x.step(Event{Kind: EvLost, Text: "Target node sent what is no message"})
			return
		}
		n, err := x.rd.Read(buf[len(buf):cap(buf)])
		buf = buf[:len(buf)+n]
		rest := buf
		for {
			args, used, perr := p.Next(rest, argv[:0])
			rest = rest[used:]
			if perr != nil {
				if !errors.Is(perr, resp.ErrMore) {
					x.step(Event{Kind: EvLost, Text: "Target node sent what is no message"})
					return
				}
				break
			}
			argv = args
			if len(args) < 3 || !command.Word(args[0], "cluster") || !command.Word(args[1], "syncslots") {
				x.step(Event{Kind: EvLost, Text: "Target node sent an unexpected command: " + printable(args[0])})
				return
			}
			m, errText := ParseMsg(args[2:])
			if errText != "" {
				x.step(Event{Kind: EvLost, Text: "Target node sent a bad message: " + errText})
				return
			}
			x.receive(&m)
		}
		buf = buf[:copy(buf[:cap(buf)], rest)]
		p.Reset()
		if err != nil {
			x.step(Event{Kind: EvLost, Text: fmt.Sprintf("Connection lost to target node: %v", err)})
			return
		}
	}
}

// receive handles a message from the target.
func (x *exporter) receive(m *Msg) {
	switch m.Kind {
	case MsgAck:
		x.confirmed(m.Mark)
	case MsgCapa:
		x.late.busy.Store(m.Busy)
	}
	x.step(Event{Kind: EvMsg, Msg: m})
}

// confirmed records that the target has run everything up to a mark.
func (x *exporter) confirmed(mark int64) {
	if mark > x.acked.Load() {
		x.brake.targetAdvanced()
	}
	raise(&x.acked, mark)
}

// lookAtOwner tells the machine who owns the slots.
func (x *exporter) lookAtOwner() {
	c := x.m.o.Cluster
	x.step(Event{Kind: EvOwner, Owner: x.m.owner(x.slots, c.MyID(), x.target())})
}

// lookAtStream ends a job that cannot succeed any more. The exporter's goroutine would notice
// late, as it may be waiting for the target.
func (x *exporter) lookAtStream() {
	switch tail := x.shared.Load(); {
	case tail == nil:
	case x.m.o.Engine.Flushes() != x.flushes:
		x.fail(errFlushed)
	case (*tail).Lost():
		x.fail(errTooSlow)
	}
}

// unsent returns the number of bytes that wait to be sent. Any goroutine may call it.
func (x *exporter) unsent() int64 {
	tail := x.shared.Load()
	if tail == nil || x.state().Final() {
		return 0
	}
	return x.recs.size() + (*tail).Lag()
}

// lag returns the number of bytes that the target has not run yet. A Valkey does not report
// that, so for one it is what has not been sent. The same holds with Redis's messages until the
// target has applied what it kept during the snapshot. Any goroutine may call it.
func (x *exporter) lag() int64 {
	n := x.recs.size()
	switch ch := x.channels; {
	case ch != nil && ch.caughtUpAt.Load() != 0:
		n += x.streamed.Load() - x.acked.Load()
	case ch == nil && !x.valkey:
		n += x.streamed.Load() - x.acked.Load()
	}
	if tail := x.shared.Load(); tail != nil {
		n += (*tail).Lag()
	}
	x.lagging.Store(n)
	return n
}

// backlog is the part of lag that writers have caused. During the snapshot it leaves out the data in
// transit, because the walk keeps the connection full. Any goroutine may call it.
func (x *exporter) backlog() int64 {
	if x.state() == Snapshotting {
		return x.unsent()
	}
	return x.lag()
}

// stream sends the slots and does what the machine wants until the job is over.
func (x *exporter) stream() {
	ok := x.snapshot()
	if ch := x.channels; ch != nil && ch.endAside != nil {
		ok = ok && x.obey() // SNAPSHOT-EOF first: a write of effects may be waiting for it
		ch.endAside()
	}
	if !ok {
		return
	}
	wait := time.NewTimer(time.Hour)
	defer wait.Stop()
	for {
		if !x.obey() {
			return
		}
		if x.tail == nil || x.state() == FailoverGranted { // a granted job may have ended since obey
			if !x.outcome(wait) {
				return
			}
			continue
		}
		if !x.pump(-1) {
			return
		}
		idle := 20 * time.Millisecond
		switch s := x.state(); {
		case s.Final():
			continue // obey still has to send that
		case s == WaitingToPause:
			idle = time.Millisecond
			if !x.m.NoPause.Load() && (x.x.lim.PauseLag == anyLag || !x.late.draining(time.Now())) {
				x.step(Event{Kind: EvLag, Lag: x.lag()})
			}
		case s == FailoverPaused && x.drainTo >= 0 && x.tail.Pos() >= x.drainTo:
			x.drainTo = -1
			x.step(Event{Kind: EvDrained})
		}
		x.lag()
		if x.tail.Lag() > 0 {
			continue
		}
		wait.Reset(idle)
		select {
		case <-x.tail.Wake():
		case <-x.kick:
		case <-wait.C:
		case <-x.m.ctx.Done():
			x.fail("Shutting down")
		}
	}
}

// closeTail stops reading the log, once no further attempt can follow.
func (x *exporter) closeTail() {
	if x.tail != nil {
		x.shared.Store(nil)
		x.tail.Close()
		x.tail = nil
	}
}

// outcome waits a moment for news after the grant, when nothing is left to send and the
// connection may break. It returns false if the node is stopping.
func (x *exporter) outcome(wait *time.Timer) bool {
	x.lookAtOwner()
	x.m.mu.Lock()
	urgent := x.x.frozen
	x.m.mu.Unlock()
	if wait.Reset(time.Millisecond); !urgent {
		wait.Reset(20 * time.Millisecond)
	}
	select {
	case <-x.kick:
	case <-wait.C:
	case <-x.m.ctx.Done():
		return false
	}
	return true
}

// obey does what the machine has asked for. It returns false if the connection is to end.
func (x *exporter) obey() bool {
	for {
		x.m.mu.Lock()
		if len(x.todo) == 0 {
			x.m.mu.Unlock()
			return true
		}
		a := x.todo[0]
		x.todo = x.todo[1:]
		x.m.mu.Unlock()
		switch a.Kind {
		case ActSend:
			if a.Msg.Kind == MsgGranted {
				x.closeTail()
				x.m.o.Cluster.Leave(x.slots)
			}
			if x.channels != nil {
				x.sendTranslated(a.Msg)
			} else if x.conn != nil {
				x.conn.SetWriteDeadline(time.Now().Add(lastWords)) // if the job has ended, step's deadline may have passed
				x.write(a.Msg.Append(nil))
			}
		case ActFreeze:
			x.m.o.Log.Info(fmt.Sprintf("Pausing writes (remaining_repl_size is %d) to allow slot migration", x.unsent()), "name", x.name)
			x.left, x.pausedAt = true, x.m.now().Mono
			x.m.tell(x.leave())
			x.tellNote()
			x.freeze()
		case ActGive:
			x.give()
		case ActProbe:
			n, question := x.target(), &Msg{Kind: MsgProbe, Name: x.name, Slots: *x.slots}
			if x.task != nil {
				question.Task = x.task.id
			}
			x.step(Event{Kind: EvProbed, Node: n, Text: x.m.ask(x.ctx, n, question)})
		case ActHangUp:
			return false
		}
	}
}

// leave returns the message that tells replicas that the slots may leave.
func (x *exporter) leave() *Msg {
	return &Msg{Kind: MsgLeave, Name: x.name, Slots: *x.slots}
}

// announce repeats the LEAVE message for as long as it applies, so that replicas know that it is
// current. Only the ticker's goroutine calls it.
func (x *exporter) announce() {
	if s := x.state(); (s == FailoverPaused || s == FailoverGranted) && x.m.announceDue(&x.announced) {
		x.m.tell(x.leave())
	}
}

// freeze stops the writers of the slots and notes where the log then ends.
func (x *exporter) freeze() {
	flushed := false
	x.brake.stop(func() {
		x.drainTo = x.tail.End()
		flushed = x.m.o.Engine.Flushes() != x.flushes
	})
	if flushed {
		x.fail(errFlushed)
		return
	}
	x.step(Event{Kind: EvFrozen})
}

// snapshot sends the keys of the slots as they are at a cut and, at the same time, what
// happens to them afterwards. It returns false if the job is over.
func (x *exporter) snapshot() bool {
	e := x.m.o.Engine
	aborted, abort := context.WithCancelCause(context.Background())
	defer abort(nil)
	release := x.takeTurn(abort)
	if release == nil {
		return false
	}
	defer release()
	if before := x.m.o.BeforeExport; before != nil {
		before()
	}
	x.recs.dictionaryMessage = x.dictionaryMessage()
	x.recs.pieces = !x.valkey && x.channels == nil
	var snap *store.Snapshot
	var functions [][]byte
	tail, err := x.m.o.Repl.OpenTail(func() (err error) {
		if x.flushes = e.Flushes(); x.task != nil {
			functions = x.m.o.Functions()
		}
		snap, err = e.Store.BeginSlotSnapshot(&x.recs, x.slots.set())
		return err
	})
	if err != nil {
		x.fail("Failed to make a snapshot: %v", err)
		return false
	}
	defer context.AfterFunc(aborted, func() { // failing the job ends a write that waits for the target
		if e.Flushes() != x.flushes {
			x.fail(errFlushed)
		}
		x.fail("Failed to make a snapshot: %v", context.Cause(aborted))
	})()
	x.tail = tail
	x.shared.Store(&tail)
	x.step(Event{Kind: EvBegun})
	var core yield.Core
	t := yield.NewWalk()
	defer t.End()
	delay, delayed := rdb.Delay{PerKey: x.m.o.KeyDelay}, int64(0)

	// On a full link, the walk gets to send as much as the writers just have. It would otherwise never end.
	var share int64
	send := func() bool {
		before := x.sent
		ok := x.pump(x.tail.End())
		share = min(x.sent-before-int64(len(x.spare)), farLag/2)
		return ok
	}

	begun := true
	switch {
	case x.channels != nil:
		send, begun = x.sendRecords, x.beginSnapshot(functions)
	case x.task != nil:
		begun = x.obey() && x.write(resp.AppendCommandStrings(nil, restoreFunctions(functions)...))
	}
	alive := func() error {
		if !begun || !x.obey() || !send() {
			return errOver
		}
		return nil
	}
	err = snap.Walk(func() error {
		t.Pass()
		core.Offer()
		keys := x.recs.count()
		if err := delay.Keys(int(keys-delayed), alive); err != nil {
			return err
		}
		delayed = keys
		if x.ctx.Err() != nil {
			return x.ctx.Err()
		}
		if size := x.recs.size(); size < share || (size < markEvery && x.tail.Lag() < markEvery) {
			return nil
		}
		return alive()
	})
	if err == nil {
		err = delay.Keys(int(x.recs.count()-delayed), alive)
	}
	if x.m.o.Engine.Flushes() != x.flushes {
		x.fail(errFlushed)
	}
	if err != nil {
		x.fail("Failed to make a snapshot: %v", err)
		return false
	}
	x.m.stats.KeysOut.Add(x.recs.count())
	if !begun || !send() {
		return false
	}
	x.step(Event{Kind: EvWalked})
	return true
}

// takeTurn waits until no other snapshot is being made, and the keys of earlier moves are deleted: writers
// that were stopped for the hand-over would have to wait for that. It returns nil if the job ends first.
func (x *exporter) takeTurn(abort context.CancelCauseFunc) (release func()) {
	for {
		ctx, cancel := context.WithTimeout(x.ctx, 10*time.Millisecond)
		if e := x.m.o.Engine; e.Trims.Running() {
			time.Sleep(time.Millisecond)
		} else {
			release, _ = e.Store.TakeTurn(ctx, store.ForTransfer, abort)
		}
		if cancel(); release != nil {
			return release
		}
		if x.ctx.Err() != nil || !x.obey() {
			return nil
		}
		if x.channels != nil {
			x.keepAlive()
		}
		x.mark() // shows the target that the source is alive
	}
}

var errOver = errors.New("byslot: the job is over")

// pump sends the accumulated records and then the log up to end, which must have been read
// before the call (the package's doc explains this order). If end is negative, it sends
// what there is of the log; that is allowed only when no more records can come, or when they
// have a channel of their own.
func (x *exporter) pump(end int64) bool {
	if x.channels == nil {
		recs, large := x.recs.take(x.spare)
		x.spare = recs
		if len(recs) > 0 || len(large) > 0 {
			if !sendInOrder(recs, large, x.writeRecords, x.slow) {
				return false
			}
			x.filter.sent = -1
		}
	}
	for range 16 {
		most := int64(pieceMax)
		if x.valkey { // check the writers after each piece, as sending it may take long
			most = markEvery
		}
		if end >= 0 {
			if most = min(most, end-x.tail.Pos()); most <= 0 {
				break
			}
		}
		p, ok := x.tail.Next(most)
		if !ok {
			x.fail(errTooSlow)
			return false
		}
		if p == nil {
			break
		}
		var err error
		if x.out, err = x.filter.feed(x.out[:0], p); err != nil {
			x.fail("%v", err)
			return false
		}
		if !x.write(x.out) {
			return false
		}
		if cap(x.out) > keepBuffer {
			x.out = nil
		}
		if x.sent-x.marked >= markEvery {
			x.mark()
			x.slow()
		}
	}
	x.mark()
	x.slow()
	return !x.broken
}

// writeRecords sends the records that the walk and the writers have put out, and a mark with
// them. A Valkey does not report how far it is, so slow sending is the sign that it lags, and
// the writers are checked often.
func (x *exporter) writeRecords(recs []byte) bool {
	for x.valkey && len(recs) > markEvery {
		if !x.write(recs[:markEvery]) {
			return false
		}
		recs = recs[markEvery:]
		x.slow()
	}
	if end := x.sent + int64(len(recs)); !x.valkey && end-x.marked >= markEvery {
		recs = (&Msg{Kind: MsgAck, Mark: end}).Append(recs)
		defer func() { x.marked, x.markedAt = x.sent, time.Now() }()
	}
	return x.write(recs)
}

// wantsPause reports whether only the lag delays the hand-over.
func (x *exporter) wantsPause() bool {
	x.m.mu.Lock()
	defer x.m.mu.Unlock()
	return x.x.State == WaitingToPause && x.m.now().Mono >= x.x.nextPauseAt
}

func (x *exporter) slow() {
	limit := int64(farLag)
	if x.valkey || x.wantsPause() { // for a Valkey, the reported lag leaves out data in transit
		limit = 2 * x.x.lim.PauseLag
	}
	x.brake.slowDown(x.lag(), limit)
}

// mark asks the target to report when it has run everything sent so far. It does so once a
// second even if nothing was sent.
func (x *exporter) mark() {
	if x.channels != nil { // the target reports without being asked
		x.marked = x.sent
		return
	}
	if x.sent == x.marked && time.Since(x.markedAt) < time.Second {
		return
	}
	if x.sent-x.marked < markEvery && time.Since(x.markedAt) < time.Millisecond {
		return
	}
	mark := x.sent
	if x.valkey {
		if mark = noMark; time.Since(x.markedAt) < time.Second {
			return
		}
	}
	x.write((&Msg{Kind: MsgAck, Mark: mark}).Append(nil))
	x.marked, x.markedAt = x.sent, time.Now()
}
