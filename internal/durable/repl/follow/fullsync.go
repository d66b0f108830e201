package follow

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
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/durable/changelog"
	"github.com/skeindb/skein/internal/durable/repl/local"
	"github.com/skeindb/skein/internal/durable/role"
)

// fullSync replaces the data set by the snapshot that the primary sends. If the snapshot
// was received to disk first and cannot be read, the data stays as it is. After any other
// error the data set is empty, is not Complete, and is not written to any file. The next
// link asks for everything again (see refused).
func (l *link) fullSync(next *replclient.Sync, s *local.Settings) error {
	f, r := l.f, l.r
	f.enter(role.Receiving)
	f.syncRead.Store(0)
	f.syncTotal.Store(0)
	f.loadedKeys.Store(0)
	f.syncIO.Set(l.r.clock.Now())
	snapshot, err := replclient.OpenSnapshot(l)
	if client.Refused(err) {
		return fmt.Errorf("%w: MASTER aborted replication with an error: %s", errRefused, local.Printable(err.Error()))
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
	var received io.Reader           // the snapshot, if it is on disk
	var ancestors changelog.Ancestry // of the snapshot, in case it records none
	if r.log.History().ID == next.ID {
		ancestors = r.log.Ancestors()
	}
	with := Replacement{Ancestry: ancestors.With(changelog.Point{ID: next.ID, Offset: next.Offset}), Keys: -1}
	size, pause := snapshot.Size, loadPause{r: r}
	defer pause.end()
	if r.loadsWhileReceiving(s, next.ID) {
		r.slog.Info("MASTER <-> REPLICA sync: receiving " + kind + " to parser")
		if unframed = snapshot.Size < 0; unframed {
			body = counted{l, f}
		}
		if err := l.protect(with); err != nil {
			return err
		}
	} else {
		r.slog.Info("MASTER <-> REPLICA sync: receiving " + kind + " to disk")
		spool, err := r.node.NewSpool()
		if err != nil {
			return fmt.Errorf("repl: create a file for the snapshot: %w", err)
		}
		defer spool.Close()
		if s.Swap {
			f.IfCurrent(func() { endSwap = l.beginSwap(next.ID, func() { pause.begin(size) }) })
			defer endSwap()
		}
		size, err = io.CopyBuffer(struct{ io.Writer }{spool}, body, make([]byte, streamBuffer))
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
		body, received = io.NewSectionReader(spool, 0, size), io.NewSectionReader(spool, 0, size)
	}

	r.slog.Info("MASTER <-> REPLICA sync: Flushing old data")
	r.changing.Lock()
	defer r.changing.Unlock()
	if err := f.beginLoad(func() { pause.begin(size) }); err != nil { // first, so that no new append-only file can begin with the old data
		return fmt.Errorf("repl: the old data is kept: %w", err)
	}
	r.expectSnapshot()
	if r.o.Storage != nil {
		if received != nil {
			endKeep = r.o.Storage.KeepSnapshot(received)
		}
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
		err = errors.Join(r.data.SlotStates.Load(stats.Info.SlotStates), r.data.SlotDivisions.Load(stats.Info.SlotDivisions),
			r.data.SlotImports.Load(stats.Imports), r.data.SlotTask.Load(stats.Info.SlotTask))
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
	pause.loaded()
	endKeep(ok)
	f.endLoad(ok)
	pause.end()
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

// loadsWhileReceiving reports whether a snapshot of the history id is loaded while it arrives, and not from a spool.
func (r *Replica) loadsWhileReceiving(s *local.Settings, id string) bool {
	switch {
	case s.LoadFromSocket, s.SocketWhenEmpty && r.empty(), s.Swap && r.newTo(id):
		return true
	}
	return r.node.NewSpool == nil
}

// beginLoad decides whether the old data may be dropped. It does so under the global lock, for which it may
// have waited long. During a shutdown it waits, in case that is aborted. It calls beforeGate before clients would get LOADING.
func (f *Follower) beginLoad(beforeGate func()) error {
	r := f.r
	for {
		r.e.Store.LockGlobal()
		err := f.ctx.Err()
		if err == nil {
			err = f.enter(role.Loading)
		}
		if err == nil {
			beforeGate()
			r.e.BeginLoadLocked()
		}
		r.e.Store.UnlockGlobal()
		if !errors.Is(err, role.ErrStopping) || !r.role.Await(f.ctx.Done(), notStopping) {
			return err
		}
	}
}

func notStopping(s role.State) bool { return !s.Stopping }

// endLoad lets clients in again. ok says that the data set is complete.
func (f *Follower) endLoad(ok bool) {
	f.r.e.Store.LockGlobal()
	defer f.r.e.Store.UnlockGlobal()
	f.r.e.EndLoadLocked(ok)
	f.enter(role.Loaded)
}

// beginSwap is for swapdb, while a snapshot of the history id arrives. The old data is served only if it is an
// earlier state of the new; else the node is loading, for clients and for INFO. end may be called more than once.
// beforeGate is as in beginLoad.
func (l *link) beginSwap(id string, beforeGate func()) (end func()) {
	r := l.r
	closes, progress := gate.AsyncLoading, rdb.Progress{}
	if r.log.History().ID != id {
		beforeGate()
		closes, progress = gate.OtherData, r.data.Progress.Track(l.f.syncTotal.Load())
	}
	r.e.Gates.Set(closes, true)
	return sync.OnceFunc(func() {
		r.e.Gates.Set(closes, false)
		if progress.Done != nil {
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
func (r *Replica) empty() bool {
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
func (r *Replica) newTo(id string) bool {
	if r.log.History().ID == id || (r.node.Cluster != nil && r.log.Complete()) {
		return false
	}
	return r.empty() && len(r.data.Functions.Save()) == 0 && len(r.data.Indexes.Save()) == 0
}

// dropData empties the data set and forgets the history it belonged to.
func (r *Replica) dropData(s *local.Settings) {
	r.e.Store.LockGlobal()
	r.log.Clear()
	flush, await := func() { r.e.FlushLocked(-1, true) }, func() {}
	if s.LazyFlush {
		flush()
	} else {
		await = r.e.Store.FreeAside(flush)
	}
	r.e.DropPins()
	r.e.Gates.Set(gate.Diverged, false)
	r.e.Store.UnlockGlobal()
	await() // clients hear LOADING meanwhile
	r.data.Functions.Clear()
	r.o.HistoryChanged()
}

func (r *Replica) loadOptions() rdb.LoadOptions {
	s := r.node.Settings()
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
	f *Follower
}

func (c counted) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.f.syncRead.Add(int64(n))
	c.f.syncIO.Set(c.f.r.clock.Now())
	return n, err
}
