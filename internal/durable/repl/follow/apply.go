package follow

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/waits"
	"github.com/skeindb/skein/internal/durable/changelog"
)

// maxUnit limits how much of the stream is buffered, since a transaction is appended to
// our own log as a whole. A larger one causes a full sync, which skips it.
const maxUnit = 4 << 30

// backlogBuffer is how much is read at once while the reads fill the buffer, so that there is work for all cores.
const backlogBuffer = 16 * streamBuffer

// stream applies what the primary sends until the link ends.
func (l *link) stream() error {
	for {
		if err := l.streamSession(); err != errKilledEarly {
			return err
		}
	}
}

// errKilledEarly says that CLIENT KILL has ended the primary's session while the replica was catching up.
var errKilledEarly = errors.New("repl: the primary's session was killed before its writes were applied")

// abandoned returns a channel that is closed when writes that have been received are no longer to be applied.
func (l *link) abandoned() <-chan struct{} {
	if l.r.CatchingUp() {
		return l.f.ctx.Done()
	}
	return l.down
}

// streamSession applies the stream in one session. After errKilledEarly, l.br has what is still to be applied.
func (l *link) streamSession() error {
	r := l.r
	_, _, db, _ := r.log.State()
	s := r.e.OpenPrimary(l.f.primary.Host+":"+strconv.Itoa(l.f.primary.Port), l.hangUp)
	defer s.Close()
	s.Client.Link.OnFailure, s.Client.Link.OnGetAck = l.failed, func() { l.ackWanted = true }
	s.Client.SelectDB(max(db, 0))
	l.session = s
	a := newApplier(l)
	defer a.backlog.Close()
	s.Client.Link.Tap = &a.replay

	buf := make([]byte, 0, streamBuffer)
	for filled := false; ; {
		switch {
		case len(buf) > maxUnit && len(buf) == cap(buf):
			l.f.IfCurrent(r.log.MarkMissedWrites)
			return fmt.Errorf("repl: a transaction of more than %d bytes from the primary", maxUnit)
		case len(buf) == cap(buf):
			announced := min(len(buf)+s.Need(), maxUnit) + streamBuffer // doubling up to a big value would take twice its size
			buf = append(make([]byte, 0, max(2*cap(buf), announced)), buf...)
		case filled && cap(buf) < backlogBuffer:
			buf = append(make([]byte, 0, min(2*cap(buf), backlogBuffer)), buf...)
		}

		r.safe.applying.Store(false)
		n, err := l.arrived.Read(l.br, buf[len(buf):cap(buf)])
		r.safe.applying.Store(true)
		buf = buf[:len(buf)+n]
		filled = len(buf) == cap(buf)

		used, applyErr := a.apply(buf)
		if applyErr != nil {
			return applyErr
		}
		buf = buf[:copy(buf, buf[used:])] // what belongs to an open transaction stays at the front
		if s.Closing() {
			if s.Client.Killed() && r.CatchingUp() && l.f.ctx.Err() == nil {
				l.br = newStreamReader(buf, l.br)
				return errKilledEarly
			}
			return errClosed
		}

		l.speak()
		if err != nil {
			return err
		}
		if len(buf) == 0 && cap(buf) > backlogBuffer {
			buf = make([]byte, 0, streamBuffer)
		}
	}
}

// apply runs the complete commands of buf, or fewer if the session closes, and returns how many bytes at its front are finished.
func (a *applier) apply(buf []byte) (used int, err error) {
	l, r := a.l, a.l.r
	if !r.role.Await(l.abandoned(), notStopping) {
		return 0, errClosed
	}
	l.f.readTo.Store(a.base + int64(len(buf)))
	if !l.awaitRoom() || !l.awaitUnpaused() {
		return 0, errClosed
	}

	for checked := 0; ; {
		n, err := a.batch(buf[used:])
		used += n
		r.log.Applied()
		switch {
		case errors.Is(err, engine.ErrStream):
			r.slog.Warn("The replication stream from the primary is damaged; requesting a full sync", "offset", r.log.Offset())
			return used, err
		case errors.Is(err, engine.ErrFailed), errors.Is(err, errClosed):
			return used, err
		case errors.Is(err, resp.ErrMore), l.session.Closing():
			return used, nil
		}

		if used-checked >= streamBuffer { // a large buffer delays these no more than a small one
			checked = used
			l.speak()
			if !r.role.Await(l.abandoned(), notStopping) || !l.awaitRoom() || !l.awaitUnpaused() {
				return used, errClosed
			}
		}
	}
}

// awaitRoom pauses the stream while the node has no memory for more data; clients may
// read meanwhile. It returns false if the link has ended.
func (l *link) awaitRoom() bool {
	if !l.r.e.Store.Full() {
		return true
	}
	l.r.slog.Warn("No memory is left for the primary's data: give this node a larger memory-reserve")
	t := l.r.clock.NewTicker(tickEvery)
	defer t.Stop()
	for l.r.e.Store.Full() {
		select {
		case <-l.abandoned():
			return false
		case <-t.C:
		}
	}
	return true
}

// awaitUnpaused pauses the stream while CLIENT PAUSE pauses writes. It returns false if
// the link has ended.
func (l *link) awaitUnpaused() bool {
	if !l.r.e.Gates.Load().ReplayPaused() {
		return true
	}
	defer l.r.e.Waits.Replication.Begin(waits.Pause, waits.Named(waits.ClientPause))()
	t := l.r.clock.NewTicker(tickEvery)
	defer t.Stop()
	for l.r.e.Gates.Load().ReplayPaused() {
		select {
		case <-l.abandoned():
			return false
		case <-t.C:
			l.f.lastIO.Set(l.r.clock.Now()) // the silence is ours, not the primary's
		}
	}
	return true
}

// applier runs the stream and appends it to our own log, whole transactions at
// a time:
//
//	buf: | queued: run, not appended, inside MULTI | not yet run ...
//	     ^ base: offset of the log                 ^ base+queued
type applier struct {
	l       *link
	base    int64
	queued  int // bytes at the front of buf that were run but end inside MULTI
	replay  clients.ReplayTap
	backlog *engine.Backlog

	// While batch runs:
	tap     changelog.Tap // may be nil
	buf     []byte
	at      int   // where the running command begins in buf
	before  int   // the database that was selected before it
	early   bool  // tapEarly has kept it
	whole   int   // bytes up to the last command that ended outside MULTI
	wholeDB int   // the database that was selected after it
	quiet   int64 // changelog.Log.KeepAliveBytes after the commands so far

	tapDB  int
	tapped []byte // write commands for the tap, since the last command that ended outside MULTI

	published bool // a message was left out of tapped

	dropped   []byte // see noteDrop
	droppedDB int    // selected at the end of dropped
}

// newApplier returns the applier of l.session. The caller closes its backlog.
func newApplier(l *link) *applier {
	a := &applier{l: l, base: l.r.log.Offset()}
	a.replay = clients.ReplayTap{BeforeDrop: a.noteDrop, Changed: a.tapEarly}
	a.backlog = l.session.NewBacklog(engine.Stream{Done: a.done, Wrote: a.wrote, Trails: asksForAck})
	return a
}

// emptyTransaction is what remains for the tap of a transaction that only publishes.
const emptyTransaction = "*1\r\n$5\r\nMULTI\r\n*1\r\n$4\r\nEXEC\r\n"

// batch runs commands of buf and returns how many bytes at its front are finished.
func (a *applier) batch(buf []byte) (used int, err error) {
	l := a.l
	r, s := l.r, l.session
	r.changing.Lock()
	defer r.changing.Unlock()
	r.log.LockApply()
	defer r.log.UnlockApply()
	if !l.f.Current() {
		return 0, errClosed
	}
	tap, importing := r.log.TapState()
	a.tap, a.buf, a.at, a.before = tap, buf, a.queued, s.DBIndex()
	a.replay.Safe, a.replay.Offset = r.held.State().On, a.base+int64(a.queued)
	a.whole, a.wholeDB, a.quiet = 0, s.DBIndex(), r.log.KeepAliveBytes()
	_, err = a.backlog.Replay(buf[a.queued:])
	a.buf = nil
	whole := a.whole
	if whole > 0 {
		r.log.AppendRaw(a.wholeDB, buf[:whole])
		a.base += int64(whole)
		if a.quiet != 0 {
			r.log.SetKeepAliveBytes(a.quiet)
		}
	}
	if l.ackWanted { // it has trailed a round
		l.ackWanted = false
		l.ack(a.base)
	}
	if !a.replay.Safe { // in case safe writes are turned on
		r.e.Effects.Recent.NoteAll(max(a.base-r.log.KeepAliveBytes(), 0))
	}
	if importing { // a move can also end by what the bus reports
		r.checkImports()
	}
	a.queued = a.at - whole
	if errors.Is(err, engine.ErrStream) || errors.Is(err, engine.ErrFailed) {
		r.log.MarkMissedWrites() // before a cut can record a place for this data
	}
	return whole, err
}

// done implements engine.Stream.Done.
func (a *applier) done(argv [][]byte, size int) {
	l, r, s := a.l, a.l.r, a.l.session
	if l.ackWanted && !a.backlog.InRound() { // the answer does not count the GETACK itself
		l.ackWanted = false
		l.ack(a.base + int64(a.whole))
	}
	if len(argv) == 2 && command.Word(argv[0], "ping") {
		heard := r.hearConfirmed(argv[1])
		if !heard && r.node.Cluster != nil {
			r.node.Cluster.Message(argv[1])
		}
		r.checkImports()
	} else if len(argv[0]) == len("cluster") && command.Word(argv[0], "cluster") {
		r.checkImports()
	}

	if keepsAlive(argv[0]) {
		a.quiet += int64(size)
	} else {
		a.endQuiet()
	}
	if a.tap != nil || s.Client.InMulti() { // a tap that is set before EXEC needs the whole transaction
		a.keepRunning(argv, size)
	}
	a.dropped, a.early = nil, false
	a.at, a.before = a.at+size, s.DBIndex()
	if !s.Client.InMulti() {
		a.whole, a.wholeDB = a.at, a.before
		a.passToTap(a.whole)
	}
}

// wrote implements engine.Stream.Wrote.
func (a *applier) wrote(text []byte, _ bool) {
	a.endQuiet()
	a.at += len(text)
	a.whole = a.at
	if a.tap != nil {
		a.l.r.log.TapRaw(a.tap, a.before, a.before, text, a.base+int64(a.at))
	}
}

// endQuiet comes before the log gets a change.
func (a *applier) endQuiet() {
	if a.quiet != 0 {
		a.quiet = 0
		a.l.r.log.SetKeepAliveBytes(0)
	}
}

// asksForAck reports whether a command is REPLCONF GETACK. No PING may trail a round like that: it may hide slots
// before their keys arrive, or take a confirmation back.
func asksForAck(argv [][]byte) bool {
	return len(argv) == 3 && command.Word(argv[0], "replconf") && command.Word(argv[1], "getack")
}

// tapEarly gives the running command to the tap while it has its locks. So a client that sees its change finds
// the append-only file behind, and waits for the write.
func (a *applier) tapEarly(argv [][]byte, size int) {
	if a.tap == nil || a.early {
		return
	}

	a.l.r.log.SetKeepAliveBytes(0)
	a.keepRunning(argv, size)
	a.dropped, a.early = nil, true
	a.passToTap(a.at + size)
}

// keepRunning collects what the tap must get for the running command, and has not got yet.
func (a *applier) keepRunning(argv [][]byte, size int) {
	a.keepDropped(a.before)
	if !a.early {
		a.keep(argv, a.buf[a.at:a.at+size], a.before)
	}
}

// passToTap empties tapped. end is the place in buf after its last command.
func (a *applier) passToTap(end int) {
	if a.published && string(a.tapped) == emptyTransaction {
		a.tapped = a.tapped[:0]
	}
	if a.tap != nil && (len(a.tapped) > 0 || a.published) {
		a.l.r.log.TapRaw(a.tap, a.tapDB, a.l.session.DBIndex(), a.tapped, a.base+int64(end))
	}

	a.tapped, a.published = a.tapped[:0], false
	if cap(a.tapped) > backlogBuffer {
		a.tapped = nil
	}
}

// keepsAlive reports whether a command in the stream changes nothing.
func keepsAlive(name []byte) bool {
	return (len(name) == 4 && command.Word(name, "ping")) || (len(name) == 8 && command.Word(name, "replconf"))
}

// keep collects the commands that the tap must get.
func (a *applier) keep(argv [][]byte, raw []byte, db int) {
	spec := a.l.r.e.Table.Written(argv)
	if spec == nil || spec.Group == command.Cluster {
		return // slots are in nodes.conf, not in the data
	}
	if spec.Flags&command.TrimsSlots != 0 {
		return // see keepDropped
	}
	if spec.Flags&command.PubSubFlag != 0 {
		a.published = true
		return
	}
	multi := spec.Flags&command.DelimitsMulti != 0
	inside := spec.Flags&command.SelectsDB != 0 && len(a.tapped) > 0
	if !multi && !inside && spec.Flags&(command.Write|command.MayReplicate|command.ReplicatedRead) == 0 {
		return
	}
	if len(a.tapped) == 0 {
		a.tapDB = db
	}
	a.tapped = append(a.tapped, raw...)
}
