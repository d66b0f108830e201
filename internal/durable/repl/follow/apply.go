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
	a := applier{l: l, base: r.log.Offset()}
	a.replay = clients.ReplayTap{BeforeDrop: a.noteDrop, Changed: a.tapEarly}
	s.Client.Link.Tap = &a.replay
	buf := make([]byte, 0, streamBuffer)
	for {
		if len(buf) == cap(buf) {
			if len(buf) > maxUnit {
				l.f.IfCurrent(r.log.MarkMissedWrites)
				return fmt.Errorf("repl: a transaction of more than %d bytes from the primary", maxUnit)
			}
			announced := min(len(buf)+s.Need(), maxUnit) + streamBuffer // doubling up to a big value would take twice its size
			buf = append(make([]byte, 0, max(2*cap(buf), announced)), buf...)
		}
		r.safe.applying.Store(false)
		n, err := l.br.Read(buf[len(buf):cap(buf)])
		r.safe.applying.Store(true)
		buf = buf[:len(buf)+n]
		if !r.role.Await(l.abandoned(), notStopping) {
			return errClosed
		}
		l.f.readTo.Store(a.base + int64(len(buf)))
		if !l.awaitRoom() || !l.awaitUnpaused() {
			return errClosed
		}
		for done := 0; ; {
			used, rerr := a.batch(buf[done:])
			done += used
			r.log.Applied()
			if rerr != nil || s.Closing() {
				// Keep what belongs to an open transaction, at the front.
				buf = buf[:copy(buf, buf[done:])]
			}
			if errors.Is(rerr, engine.ErrStream) {
				r.slog.Warn("The replication stream from the primary is damaged; requesting a full sync", "offset", r.log.Offset())
				return rerr
			}
			if errors.Is(rerr, engine.ErrFailed) || errors.Is(rerr, errClosed) {
				return rerr
			}
			if errors.Is(rerr, resp.ErrMore) || s.Closing() {
				break
			}
		}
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
		if len(buf) == 0 && cap(buf) > 16*streamBuffer {
			buf = make([]byte, 0, streamBuffer)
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
	l      *link
	base   int64
	queued int // bytes at the front of buf that were run but end inside MULTI
	replay clients.ReplayTap

	// While batch runs:
	tap    changelog.Tap // may be nil
	buf    []byte
	at     int  // where the running command begins in buf
	before int  // the database that was selected before it
	early  bool // tapEarly has kept it

	tapDB  int
	tapped []byte // write commands for the tap, since the last command that ended outside MULTI

	published bool // a message was left out of tapped

	dropped   []byte // see noteDrop
	droppedDB int    // selected at the end of dropped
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
	whole := 0 // bytes up to the last command that ended outside MULTI
	db := s.DBIndex()
	quiet := r.log.KeepAliveBytes()
	_, err = s.Replay(buf[a.queued:], func(argv [][]byte, size int) {
		if l.ackWanted { // the answer does not count the GETACK itself
			l.ackWanted = false
			l.ack(a.base + int64(whole))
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
		if tap != nil || s.Client.InMulti() { // a tap that is set before EXEC needs the whole transaction
			a.keepRunning(argv, size)
		}
		a.dropped, a.early = nil, false
		a.at += size
		if keepsAlive(argv[0]) {
			quiet += int64(size)
		} else if quiet != 0 {
			quiet = 0
			r.log.SetKeepAliveBytes(0) // before the log has the change
		}
		a.before = s.DBIndex()
		if !s.Client.InMulti() {
			whole, db = a.at, a.before
			a.passToTap(whole)
		}
	})
	a.buf = nil
	if whole > 0 {
		r.log.AppendRaw(db, buf[:whole])
		a.base += int64(whole)
		if quiet != 0 {
			r.log.SetKeepAliveBytes(quiet)
		}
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
	if cap(a.tapped) > 16*streamBuffer {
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
