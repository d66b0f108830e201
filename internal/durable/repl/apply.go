package repl

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/replclient"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/durable/changelog"
)

// fullSync replaces the data set by the snapshot that the primary sends. If the snapshot
// was received to disk first and cannot be read, the data stays as it is. After any other
// error the data set is empty, is not Complete, and is not written to any file. The next
// link asks for everything again (see refused).
func (l *link) fullSync(next *replclient.Sync, s *Settings) error {
	f, r := l.f, l.r
	f.setState(linkSync)
	f.syncRead.Store(0)
	f.syncTotal.Store(0)
	f.loadedKeys.Store(0)
	f.syncIO.Set(l.r.clock.Now())
	snapshot, err := replclient.OpenSnapshot(l)
	if client.Refused(err) {
		return fmt.Errorf("%w: MASTER aborted replication with an error: %s", errRefused, printable(err.Error()))
	} else if err != nil {
		return fmt.Errorf("repl: waiting for the snapshot: %w", err)
	}
	kind := "streamed RDB from master with EOF"
	if snapshot.Size >= 0 {
		f.syncTotal.Store(snapshot.Size)
		kind = strconv.FormatInt(snapshot.Size, 10) + " bytes from master"
	}
	var body io.Reader = counted{snapshot, f}
	unframed := false // the parser finds the end itself, so the data need not be searched for the mark
	endSwap, endKeep := func() {}, func(bool) {}
	var ancestors changelog.Ancestry // of the snapshot, in case it records none
	if r.log.History().ID == next.ID {
		ancestors = r.log.Ancestors()
	}
	with := Replacement{Ancestry: ancestors.With(changelog.Point{ID: next.ID, Offset: next.Offset}), Keys: -1}
	if s.LoadFromSocket || s.SocketWhenEmpty && r.empty() || s.Swap && r.newTo(next.ID) || r.o.NewSpool == nil {
		r.slog.Info("MASTER <-> REPLICA sync: receiving " + kind + " to parser")
		if unframed = snapshot.Size < 0; unframed {
			body = counted{l, f}
		}
		if err := l.protect(with); err != nil {
			return err
		}
	} else {
		r.slog.Info("MASTER <-> REPLICA sync: receiving " + kind + " to disk")
		spool, err := r.o.NewSpool()
		if err != nil {
			return fmt.Errorf("repl: create a file for the snapshot: %w", err)
		}
		defer spool.Close()
		if s.Swap {
			endSwap = l.beginSwap(next.ID)
			defer endSwap()
		}
		size, err := io.CopyBuffer(struct{ io.Writer }{spool}, body, make([]byte, streamBuffer))
		if err != nil {
			return fmt.Errorf("repl: receiving a snapshot: %w", err)
		}
		r.ahead.catchingUp.Store(l.streamOnDisk) // the sync can now end without the primary
		if err := l.survey(io.NewSectionReader(spool, 0, size), &with); err != nil {
			return fmt.Errorf("repl: the primary's snapshot can't be read, so the old data is kept: %w", err)
		}
		if err := l.protect(with); err != nil {
			return err
		}
		body = io.NewSectionReader(spool, 0, size)
		if r.o.Storage != nil {
			endKeep = r.o.Storage.KeepSnapshot(io.NewSectionReader(spool, 0, size))
		}
	}

	r.slog.Info("MASTER <-> REPLICA sync: Flushing old data")
	r.feed.Lock()
	defer r.feed.Unlock()
	r.e.BeginLoad() // first, so that no new append-only file can begin with the old data
	r.dropUnconfirmed()
	if r.o.Storage != nil {
		r.o.Storage.BeforeLoad(with)
	}
	r.dropData(s)
	endSwap()
	r.slog.Info("MASTER <-> REPLICA sync: Loading DB in memory")
	stats, rest, err := l.load(body)
	if unframed {
		l.br, rest, body = newStreamReader(rest, l.br), nil, snapshot
	}
	if err == nil {
		if n, end := io.MultiReader(bytes.NewReader(rest), body).Read(make([]byte, 1)); n > 0 || end != io.EOF {
			err = errors.New("repl: the snapshot ends before its size, or the Replication stream EOF marker is broken")
		}
	}
	if err == nil {
		err = errors.Join(r.data.SlotStates.Load(stats.Info.SlotStates), r.data.SlotImports.Load(stats.Imports), r.data.SlotTask.Load(stats.Info.SlotTask))
	}
	ok := err == nil
	if ok {
		id, off, db := next.ID, next.Offset, 0
		if id == "" { // SYNC: nobody else can continue this history
			id = changelog.NewID()
		}
		if at := stats.Info.Repl; at != nil && at.DB >= 0 {
			db = at.DB
		}
		r.log.SetKeepAliveBytes(0)
		r.checkImports()
		r.log.SetAncestors(changelog.ParseAncestry(cmp.Or(stats.Info.Ancestors, ancestors.String())))
		r.log.Adopt(id, off, min(db, r.e.Store.DBs()-1), s.BacklogSize)
		r.e.AddDirty(int64(max(stats.Keys, 1))) // none of this is on disk
		f.full = false
	} else {
		if f.ctx.Err() == nil {
			r.slog.Warn("Internal error in RDB reading", "offset", stats.Bytes)
		}
		r.slog.Warn("Failed trying to load the MASTER synchronization DB from socket, check server logs.", "err", err)
		r.dropData(s)
	}
	endKeep(ok)
	r.e.EndLoad(ok)
	if r.o.Storage != nil {
		r.o.Storage.AfterLoad(ok)
	}
	if ok {
		r.slog.Info("Done loading RDB", "keys", stats.Keys, "bytes", stats.Bytes)
		stats.Report(r.slog.Warn)
		r.slog.Info("MASTER <-> REPLICA sync: Finished with success")
	}
	return err
}

// beginSwap is for swapdb, while a snapshot of the history id arrives. The old data is served only if it is an
// earlier state of the new; else the node is loading, for clients and for INFO. end may be called more than once.
func (l *link) beginSwap(id string) (end func()) {
	r := l.r
	gate, progress := uint32(engine.GateAsyncLoading), rdb.Progress{}
	if r.log.History().ID != id {
		gate, progress = engine.GateOtherData, r.data.Progress.Track(l.f.syncTotal.Load())
	}
	r.e.SetGate(gate, true)
	return sync.OnceFunc(func() {
		if r.e.SetGate(gate, false); progress.Done != nil {
			progress.Done(nil)
		}
	})
}

// protectRetry is how many retry periods pass after the old data could not be protected.
const protectRetry = 5

// protect lets the storage keep the old data. It fails if the node has stopped following meanwhile.
func (l *link) protect(with Replacement) error {
	if l.r.o.Storage != nil {
		if err := l.r.o.Storage.Protect(l.f.ctx, with); err != nil {
			l.f.hold(protectRetry * l.r.retry)
			return fmt.Errorf("repl: the full sync is put off: %w", err)
		}
	}
	return l.f.ctx.Err()
}

// survey checks whether a snapshot can be loaded and completes its description, if there is data to lose.
func (l *link) survey(snapshot io.Reader, with *Replacement) error {
	if l.r.empty() {
		return nil
	}
	o := l.r.loadOptions()
	o.Between = func(*rdb.LoadStats) error { return l.f.ctx.Err() }
	found, err := rdb.Survey(rdb.NewReader(snapshot), l.r.e.Store, &o)
	with.Keys, with.Ancestry = found.Keys, append(with.Ancestry, changelog.ParseAncestry(found.Info.Ancestors)...)
	return err
}

// empty reports whether there is no key at all.
func (r *Repl) empty() bool {
	r.e.Store.LockGlobal()
	defer r.e.Store.UnlockGlobal()
	for i := range r.e.Store.DBs() {
		if n, _ := r.e.Store.DB(i).Len(true); n > 0 {
			return false
		}
	}
	return true
}

// newTo reports whether this node has nothing to lose by loading a snapshot of the history id
// while it arrives. An empty data set is worth keeping if it is a state of that history, or of
// the node's shard.
func (r *Repl) newTo(id string) bool {
	if r.log.History().ID == id || r.o.Cluster != nil && r.log.Complete() {
		return false
	}
	return r.empty() && len(r.data.Functions.Save()) == 0 && len(r.data.Indexes.Save()) == 0
}

// dropData empties the data set and forgets the history it belonged to.
func (r *Repl) dropData(s *Settings) {
	r.e.Store.LockGlobal()
	r.log.Clear()
	flush, await := func() { r.e.FlushLocked(-1, true) }, func() {}
	if s.LazyFlush {
		flush()
	} else {
		await = r.e.Store.FreeAside(flush)
	}
	r.e.DropPins()
	r.e.Store.UnlockGlobal()
	await() // clients hear LOADING meanwhile
	r.data.Functions.Clear()
	r.dropPeers()
}

func (r *Repl) loadOptions() rdb.LoadOptions {
	s := r.o.Settings()
	return rdb.LoadOptions{Limits: r.e.Env.Limits().Limits, NowMs: r.e.Now(), SkipModules: s.SkipModules, AnyVersion: s.AnyVersion, Indexes: r.data.Indexes.Check}
}

// load reads the snapshot into the keyspace and returns the bytes read beyond its end.
func (l *link) load(body io.Reader) (rdb.LoadStats, []byte, error) {
	r := l.r
	progress := r.data.Progress.Track(l.f.syncTotal.Load())
	rd := rdb.NewReader(body)
	o := r.loadOptions()
	o.Function, o.Indexes, o.KeyDelay = r.data.LoadFunction, r.data.Indexes.Load, r.data.LoadDelay
	o.Between = func(s *rdb.LoadStats) error {
		l.f.loadedKeys.Store(int64(s.Keys))
		l.f.loadAt.Set(l.r.clock.Now())
		if err := progress.At(s.Bytes, s); err != nil {
			return err
		}
		return l.f.ctx.Err()
	}
	stats, err := rdb.Load(rd, r.e.Store, &o)
	l.f.loadedKeys.Store(int64(stats.Keys))
	l.f.loadAt.Set(l.r.clock.Now())
	if err != nil {
		progress.Done(nil)
	} else {
		progress.Done(&stats)
	}
	return stats, rd.Buffered(), err
}

// counted counts the bytes of a snapshot.
type counted struct {
	io.Reader
	f *follower
}

func (c counted) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.f.syncRead.Add(int64(n))
	c.f.syncIO.Set(c.f.r.clock.Now())
	return n, err
}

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
	s := r.e.OpenPrimary(l.f.host+":"+strconv.Itoa(l.f.port), l.hangUp)
	defer s.Close()
	s.Link.OnFailure, s.Link.OnGetAck = l.failed, func() { l.ackWanted = true }
	s.SelectDB(max(db, 0))
	l.session = s
	a := applier{l: l, base: r.log.Offset()}
	s.Link.OnDropSlot = a.noteDrop
	buf := make([]byte, 0, streamBuffer)
	for {
		if len(buf) == cap(buf) {
			if len(buf) > maxUnit {
				r.log.MarkMissedWrites()
				return fmt.Errorf("repl: a transaction of more than %d bytes from the primary", maxUnit)
			}
			buf = append(make([]byte, 0, 2*cap(buf)), buf...)
		}
		n, err := l.br.Read(buf[len(buf):cap(buf)])
		buf = buf[:len(buf)+n]
		if hold := r.hold.Load(); hold != nil {
			select {
			case <-*hold:
			case <-l.abandoned():
				return errClosed
			}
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
			if errors.Is(rerr, engine.ErrFailed) {
				return rerr
			}
			if errors.Is(rerr, resp.ErrMore) || s.Closing() {
				break
			}
		}
		if s.Closing() {
			if s.Killed() && r.CatchingUp() && l.f.ctx.Err() == nil {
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
	if !l.r.e.PausedFor("client") {
		return true
	}
	t := l.r.clock.NewTicker(tickEvery)
	defer t.Stop()
	for l.r.e.PausedFor("client") {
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
	tapDB  int
	tapped []byte // write commands for the tap, since the last command that ended outside MULTI

	dropped   []byte // see noteDrop
	droppedDB int    // selected at the end of dropped
}

// batch runs commands of buf and returns how many bytes at its front are finished.
func (a *applier) batch(buf []byte) (used int, err error) {
	l := a.l
	r, s := l.r, l.session
	r.feed.Lock()
	defer r.feed.Unlock()
	r.log.LockApply()
	defer r.log.UnlockApply()
	tap, importing := r.log.TapState()
	whole := 0 // bytes up to the last command that ended outside MULTI
	at := a.queued
	db := s.DBIndex()
	before := db
	quiet := r.log.KeepAliveBytes()
	_, err = s.Replay(buf[a.queued:], func(argv [][]byte, size int) {
		if l.ackWanted { // the answer does not count the GETACK itself
			l.ackWanted = false
			l.ack(a.base + int64(whole))
		}
		if len(argv) == 2 && command.Word(argv[0], "ping") {
			if !r.hearConfirmed(argv[1]) && r.o.Cluster != nil {
				r.o.Cluster.Message(argv[1])
			}
			r.checkImports()
		} else if len(argv[0]) == len("cluster") && command.Word(argv[0], "cluster") {
			r.checkImports()
		}
		if tap != nil || s.InMulti() { // a tap that is set before EXEC needs the whole transaction
			a.keepDropped(before)
			a.keep(argv, buf[at:at+size], before)
		}
		a.dropped = nil
		at += size
		if keepsAlive(argv[0]) {
			quiet += int64(size)
		} else if quiet != 0 {
			quiet = 0
			r.log.SetKeepAliveBytes(0) // before the log has the change
		}
		before = s.DBIndex()
		if !s.InMulti() {
			whole, db = at, before
			if tap != nil && len(a.tapped) > 0 {
				r.log.TapRaw(tap, a.tapDB, db, a.tapped, a.base+int64(whole))
			}
			if a.tapped = a.tapped[:0]; cap(a.tapped) > 16*streamBuffer {
				a.tapped = nil
			}
		}
	})
	if whole > 0 {
		r.log.AppendRaw(db, buf[:whole])
		a.base += int64(whole)
		if quiet != 0 {
			r.log.SetKeepAliveBytes(quiet)
		}
	}
	if importing { // a move can also end by what the bus reports
		r.checkImports()
	}
	a.queued = at - whole
	if errors.Is(err, engine.ErrStream) || errors.Is(err, engine.ErrFailed) {
		r.log.MarkMissedWrites() // before a cut can record a place for this data
	}
	return whole, err
}

// keepsAlive reports whether a command in the stream changes nothing.
func keepsAlive(name []byte) bool {
	return len(name) == 4 && command.Word(name, "ping") || len(name) == 8 && command.Word(name, "replconf")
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
