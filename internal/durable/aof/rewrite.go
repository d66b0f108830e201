package aof

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"math/rand/v2"
	"time"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/durable/snapshot"
)

// A rewrite replaces the log by a base, which shows the data set at one instant, and an
// increment that begins at that instant. In mode on it takes these steps:
//
//	create the increment | cut | write and sync the rest of the old increment
//	| manifest: old files, new increment | from here effects go to the new one
//	| base to a temporary file, fsync, rename | manifest: new base, new increment;
//	the others are history | delete those | manifest without them
//
// The old increment is complete and synced before a manifest names a later one, so only
// the last file can ever be torn. If a rewrite fails, the log continues with one more
// increment.
//
// In mode waiting the log on disk holds other data, or cannot be trusted. So the manifest
// changes only when base and increment are there, and until then the increment has a
// temporary name. In mode off there is no increment.

// control holds what the controller is to do and has done; guarded by mu.
type control struct {
	wanted    bool // a rewrite is wanted
	scheduled bool // one is wanted as soon as no save is running
	urgent    bool // the log was given up, and the first attempt at a new one is still to come
	closing   bool // the log was switched off, and its file must be finished
	shutting  bool // the file is being finished
	running   bool // a rewrite is running
	first     bool // ... and begins the log
	copying   bool // beginWithDump is changing the files
	cancel    func()
	cut       chan struct{} // for BGREWRITEAOF; see tellCut
	began     time.Time
	next      time.Time // no rewrite before this time
	outdated  int       // calls of Outdate that no rewrite has made up for
	gen       int       // counts changes of the mode
	spoiled   int64     // how many file numbers failed rewrites may have used

	rewrites   int64
	failures   int // in succession
	lastFailed bool
	lastTook   time.Duration
}

// due reports whether a rewrite should begin now.
func (c *control) due() bool { return c.wanted && !time.Now().Before(c.next) }

// underWay reports whether one is in progress or about to begin. One that SwitchOff has cancelled is over.
func (c *control) underWay() bool { return c.running && !c.closing || c.due() }

// tellCut says that the rewrite has made its cut, or has ended without one.
func (c *control) tellCut() {
	if c.cut != nil {
		close(c.cut)
		c.cut = nil
	}
}

// switchover is the log's step from one increment to the next. The flusher takes it once
// all of out is in the old one.
type switchover struct {
	f    disk.File
	info FileInfo
}

// control switches the log on and off and rewrites it, as long as something is due.
func (a *AOF) control() {
	for a.controlOnce() && a.ctx.Err() == nil {
	}
}

// controlOnce does one thing that is due, and reports whether there was one.
func (a *AOF) controlOnce() bool {
	saving := a.o.Saver.Running()
	a.mu.Lock()
	c := &a.ctl
	if c.closing {
		c.closing, c.shutting = false, true
		a.mu.Unlock()
		a.shut()
		a.tellClosed(true)
		a.mu.Lock()
		c.shutting = false
		a.free.Broadcast()
		a.keepNewest()
		gone := a.is(off)
		a.mu.Unlock()
		if gone {
			a.o.Data.Changes.SetTap(nil)
		}
		a.holdReplies()
		return true
	}
	if c.copying || a.e.Gates.Closed(gate.Loading) || a.e.Store.Incomplete() || !(c.due() || (c.scheduled && !saving)) {
		a.mu.Unlock()
		return false
	}
	ctx, cancel := context.WithCancel(a.ctx)
	c.wanted, c.scheduled, c.running, c.cancel, c.began = false, false, true, cancel, time.Now()
	r := &rewriting{a: a, ctx: ctx, gen: c.gen, mode: mode(a.mode.Load()), settings: a.o.Settings(), spoiled: c.spoiled, outdated: c.outdated}
	c.first = r.mode == waiting
	urgent := c.urgent && c.first
	c.urgent = false
	a.mu.Unlock()
	if urgent {
		// Writes are refused until this rewrite ends. Retries queue like any other rewrite, so
		// that a replica can still copy the data off a disk that stays broken.
		defer a.e.Store.Preempt(store.ForRewrite, "the append-only file has to be rebuilt")()
	}
	a.e.Stats.Snapshots.Add(1)
	a.o.Log.Info("Background append only file rewriting started")
	err := r.run()
	cancel()
	if err == nil && r.mode == off {
		a.tellClosed(false)
	}
	a.rewriteDone(r, err)
	a.o.Data.Changes.Synced()
	return true
}

// rewriteDone records how a rewrite ended and when another one is due.
func (a *AOF) rewriteDone(r *rewriting, err error) {
	a.mu.Lock()
	c := &a.ctl
	c.running, c.first, c.cancel = false, false, nil
	c.tellCut()
	c.lastTook = time.Since(c.began)
	c.rewrites++
	cancelled := errors.Is(err, context.Canceled) || errors.Is(err, errStale)
	interrupted := errors.Is(err, store.ErrSnapshotAborted) || errors.Is(err, store.ErrIncomplete)
	c.lastFailed = err != nil && !cancelled && !interrupted
	again := err != nil && (a.is(waiting) || (a.is(on) && c.outdated > 0))
	switch {
	case err == nil:
		c.failures = 0
		c.outdated -= r.outdated
	case interrupted:
		again = again || c.gen == r.gen // nothing is wrong with the disk
	case !cancelled:
		c.failures++
		c.next = time.Now().Add(a.pauseAfter(c.failures))
	}
	c.wanted = c.wanted || again
	a.keepNewest()
	a.free.Broadcast()
	a.mu.Unlock()
	switch {
	case err == nil:
		a.o.Log.Info("Background AOF rewrite finished successfully")
	case cancelled || interrupted:
		a.o.Log.Info("Background AOF rewrite ended early", "err", err)
	default:
		a.o.Log.Warn("Background AOF rewrite failed", "err", err)
	}
}

// pauseAfter returns how long to wait before the next automatic rewrite after so many
// failures in a row. The pause grows with their number, but stays short while writes are
// refused. The caller holds mu.
func (a *AOF) pauseAfter(failures int) time.Duration {
	if a.err != nil || failures < 3 {
		return time.Second
	}
	return min(time.Minute<<min(failures-3, 6), time.Hour) // persistence, 13.7
}

// growthCheck asks for a rewrite when the log has grown enough.
func (a *AOF) growthCheck() {
	s := a.o.Settings()
	if s.GrowthPercent == 0 || !a.is(on) || a.o.Saver.Running() {
		return
	}
	a.mu.Lock()
	c := &a.ctl
	total := a.sizes.others + a.sizes.incr
	growth := total*100/max(a.sizes.atBase, 1) - 100
	start := total > s.MinSize && growth >= s.GrowthPercent && !c.wanted && !c.running && !time.Now().Before(c.next) && a.err == nil
	if start {
		c.wanted = true
		a.kick(a.kickCtl)
	}
	a.mu.Unlock()
	if start {
		a.o.Log.Info(fmt.Sprintf("Starting automatic rewriting of AOF on %d%% growth", growth))
	}
}

// shut finishes the file of a log that was switched off.
func (a *AOF) shut() {
	a.acquire()
	if a.f != nil {
		if err := a.flush(true); err != nil {
			a.o.Log.Warn("The end of the append-only file could not be written", "err", err)
		}
	}
	a.closeFile()
	a.mu.Lock()
	a.err = nil
	a.dropBuffer()
	a.sizes = sizes{}
	a.written.Store(a.appended.Load())
	a.synced.Store(a.appended.Load())
	a.mu.Unlock()
	a.release()
	a.e.Gates.SetMisconf(gate.MisconfAOF, "")
}

// errStale ends a rewrite if the log was switched off, or given up, in the meantime.
var errStale = errors.New("aof: the log was switched meanwhile")

// rewriting is one rewrite.
type rewriting struct {
	a        *AOF
	ctx      context.Context
	gen      int
	mode     mode
	settings Settings
	spoiled  int64
	outdated int

	f    disk.File // the increment that begins at the cut; nil in mode off
	incr FileInfo
	cut  bool
	at   int64 // number of the cut, from a.age
	from point // of the log at the cut
	held bool  // this rewrite holds the flusher's role
}

func (r *rewriting) stale() bool {
	r.a.mu.Lock()
	defer r.a.mu.Unlock()
	return r.a.ctl.gen != r.gen
}

func (r *rewriting) run() (err error) {
	a := r.a
	if r.mode != on {
		a.dir = a.path("")
		if err := disk.MakeDir(a.o.FS, a.dir); err != nil {
			return fmt.Errorf("aof: %w", err)
		}
		a.mu.Lock()
		err := a.claim(false)
		a.mu.Unlock()
		if err != nil {
			return err
		}
		m, err := a.readManifest()
		if err != nil {
			return err
		}
		if a.manifest = m; m == nil {
			a.manifest = &Manifest{}
		}
	}
	if r.mode == waiting {
		a.o.Data.Changes.SetTap(a.Append)
	}
	a.acquire() // it may be in the middle of a switch that has just failed
	seq, _ := a.manifest.nextSeq()
	a.release()
	base := FileInfo{Name: baseName(a.o.Name, seq+r.spoiled, r.settings.RDBPreamble), Seq: seq + r.spoiled, Type: Base}
	file, err := disk.Create(a.o.FS, a.at(base.Name), a.at(tempBase), true)
	if err != nil {
		return err
	}
	if err := r.writeBase(file); err != nil {
		file.Abort()
		r.giveUp()
		return err
	}
	if err := file.Commit(); err != nil {
		r.giveUp()
		return err
	}
	if err := r.finish(base); err != nil {
		r.giveUp()
		return err
	}
	a.dropHistory()
	return nil
}

// giveUp removes what a failed rewrite has begun and the log cannot use.
func (r *rewriting) giveUp() {
	a := r.a
	if r.mode != waiting {
		return
	}
	a.acquire()
	a.mu.Lock()
	mine := a.ctl.gen == r.gen && r.cut
	if mine {
		a.dropBuffer()
		if a.err == nil { // nothing has been promised yet
			a.written.Store(a.appended.Load())
			a.synced.Store(a.appended.Load())
		}
	}
	a.mu.Unlock()
	if mine {
		a.closeFile()
	}
	a.release()
}

// writeBase writes the base.
func (r *rewriting) writeBase(file *disk.Replacement) error {
	var w io.Writer = file
	if r.settings.IncrementalFsync {
		w = file.Syncing()
	}
	set := r.a.o.Settings()
	o := snapshot.Options{AOFBase: true, Checksum: set.Checksum, Version: set.RDBVersion,
		BeforeCut: r.beforeCut, AtCut: r.atCut, AfterCut: r.afterCut,
		Aux: func() (string, string) { return baseAux, r.from.baseText() }}
	if r.settings.RDBPreamble {
		o.Compress = r.settings.Compress
		return r.a.o.Data.Write(r.ctx, w, o)
	}
	buf := bufio.NewWriterSize(w, 256<<10)
	if r.settings.Timestamps {
		buf.Write(appendStamp(nil, r.a.e.Now()/1000))
	}
	if source := r.a.o.Data.Source(); source != "" {
		buf.WriteString(sourcePrefix + source + "\r\n")
	}
	pr, pw := io.Pipe()
	made := make(chan error, 1)
	go func() {
		err := r.a.o.Data.Write(r.ctx, pw, o)
		pw.CloseWithError(err)
		made <- err
	}()
	sum := crc32.New(castagnoli)
	err := rdb.AsCommands(io.MultiWriter(buf, sum), rdb.NewReader(pr), r.a.e.Store.Types)
	pr.CloseWithError(err)
	if e := <-made; e != nil && (err == nil || r.ctx.Err() != nil || errors.Is(e, store.ErrSnapshotAborted) || errors.Is(e, store.ErrIncomplete)) {
		err = e
	}
	if err != nil {
		return err
	}
	buf.Write(r.from.endLine(sum.Sum32()))
	return buf.Flush()
}

// beforeCut prepares the increment and takes the flusher's role, so that little is left
// to be written at the cut. It lends the role, since the cut may wait for a long command.
func (r *rewriting) beforeCut() (err error) {
	a := r.a
	if r.mode == off {
		return nil
	}
	a.acquire()
	defer func() {
		if r.held = err == nil; r.held {
			a.lend()
		} else {
			a.release()
		}
	}()
	if r.stale() {
		return errStale
	}
	if r.mode == waiting {
		a.closeFile() // left by an attempt that failed
		r.f, err = a.openIncr(tempIncr(a.o.Name), true)
		return err
	}
	if err := a.flushShared(); err != nil {
		return err
	}
	_, seq := a.manifest.nextSeq()
	r.incr = FileInfo{Name: incrName(a.o.Name, seq+r.spoiled), Seq: seq + r.spoiled, Type: Incr}
	a.lend()
	defer a.reclaim()
	r.f, err = a.openIncr(r.incr.Name, true)
	return err
}

// atCut marks the instant: what is appended later belongs to the new increment.
func (r *rewriting) atCut() {
	a := r.a
	if r.held {
		a.reclaim()
	}
	if r.mode == off {
		r.from.sum = rand.Uint32() // no increment of another log must seem to follow this base
		r.from.place(a.o.Data.Changes.Position())
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	r.at = a.age.cut()
	a.ctl.tellCut()
	if r.mode == off {
		r.cut = true
		return
	}
	if a.ctl.gen != r.gen {
		return
	}
	r.cut = true
	a.db, a.second, a.revisionNoted = -1, 0, false
	defer func() { a.origin = "" }() // a base of commands does not record it
	if r.mode == waiting {
		a.dropBuffer()
		a.collect, a.rec.sum = true, rand.Uint32()
		r.from = a.rec.cut()
		a.bufOff, a.writtenOff, a.fileOff, a.diskOff = 0, 0, 0, 0 // the history may be a different one
		a.use(r.f, 0)
		return
	}
	a.sealBuffer()
	r.from = a.rec.cut()
	if len(a.out) == 0 { // as it is unless a write has failed
		a.out, a.buf = a.buf, a.out
	} else {
		a.out = append(a.out, a.buf...)
	}
	a.outEnd, a.outOff, a.outLen = a.appended.Load(), a.bufOff, len(a.out)
	a.buf = a.buf[:0]
	a.sw = &switchover{f: r.f, info: r.incr}
}

// afterCut lets the log continue after the cut.
func (r *rewriting) afterCut() error {
	a := r.a
	if !r.cut {
		if r.f != nil {
			r.f.Close()
		}
		if r.held {
			a.reclaim() // if atCut was not called
			a.release()
		}
		return errStale
	}
	if !r.held {
		return nil
	}
	var err error
	if r.mode == on {
		err = a.flushShared()
	}
	a.release()
	a.o.Data.Changes.Synced()
	return err
}

// finishSwitch completes the step to the next increment. Only the holder of the flusher's
// role calls it.
func (a *AOF) finishSwitch() error {
	if err := a.write(); err != nil {
		return err
	}
	defer a.excuseReaders()()
	if err := a.writeOut(true); err != nil {
		return err
	}
	m := a.manifest.withIncr(a.sw.info)
	if err := a.writeManifest(m); err != nil {
		return a.failed(err)
	}
	a.manifest = m
	if err := a.f.Close(); err != nil {
		a.o.Log.Warn("Cannot close an incremental append-only file", "err", err) // harmless, since it is synced
	}
	a.mu.Lock()
	a.sizes.others += a.size
	a.sizes.incr = 0
	a.mu.Unlock()
	a.use(a.sw.f, 0)
	a.sw = nil
	return nil
}

// slowSwitch is how long reads and messages wait for the fsyncs of a switch to the next increment.
const slowSwitch = 100 * time.Millisecond

// excuseReaders lets reads and messages go on without the file, from slowSwitch on and until end is called. Changes after
// the cut cannot be written before the old increment and the manifest are synced, and a slow disk must not stop reads.
func (a *AOF) excuseReaders() (end func()) {
	ended := false
	timer := time.AfterFunc(slowSwitch, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.readersExcused = a.readersExcused || !ended
		a.free.Broadcast()
	})
	return func() {
		timer.Stop()
		a.mu.Lock()
		defer a.mu.Unlock()
		ended, a.readersExcused = true, false
	}
}

// finish makes the new base, which is in place, the base of the log.
func (r *rewriting) finish(base FileInfo) error {
	a := r.a
	size, err := a.o.FS.Stat(a.at(base.Name))
	if err != nil {
		return fmt.Errorf("aof: %w", err)
	}
	if r.mode != on && !r.stale() {
		if err := a.beforeReplace(a.dir, a.manifest); err != nil {
			return err
		}
	}
	a.acquire()
	defer a.release()
	if r.mode == waiting && !r.stale() {
		if err := a.flushShared(); err != nil { // leaves little for the fsync that clients wait for
			return err
		}
	}
	if r.stale() {
		return errStale
	}
	first := int64(0)
	if r.mode == on {
		first = r.incr.Seq
	}
	m := a.manifest.rebased(base, first)
	if r.mode == waiting {
		if err := a.flush(true); err != nil {
			return err
		}
		_, seq := a.manifest.nextSeq()
		r.incr = FileInfo{Name: incrName(a.o.Name, seq+r.spoiled), Seq: seq + r.spoiled, Type: Incr}
		if err := a.o.FS.Rename(a.at(tempIncr(a.o.Name)), a.at(r.incr.Name)); err != nil {
			return fmt.Errorf("aof: %w", err)
		}
		if err := a.o.FS.SyncDir(a.dir); err != nil { // before the manifest names it
			return fmt.Errorf("aof: %w", err)
		}
		m = m.withIncr(r.incr)
	}
	if r.mode == on {
		a.lend()
	}
	err = a.writeManifest(m)
	a.reclaim()
	if err != nil {
		a.mu.Lock()
		a.ctl.spoiled++
		a.mu.Unlock()
		return err
	}
	a.manifest = m
	if r.mode == waiting {
		a.tellDurable()
	}
	a.mu.Lock()
	a.age.log, a.age.own = r.at, true
	a.ctl.spoiled = 0
	a.sizes.others = size
	if r.mode != off {
		a.sizes.incr = a.size
	}
	a.sizes.atBase = a.sizes.others + a.sizes.incr
	back := error(nil)
	if r.mode == waiting && a.ctl.gen == r.gen {
		a.setMode(on)
		back, a.err = a.err, nil
		a.promised.Store(true)
		done := a.outEnd // in the base, or in the increment
		a.written.Store(done)
		a.synced.Store(done)
		a.diskOff = a.writtenOff
	}
	a.mu.Unlock()
	if r.mode == waiting {
		a.holdReplies()
		a.e.Gates.SetMisconf(gate.MisconfAOF, "")
		if back != nil {
			a.o.Log.Warn("The append-only file is complete again.")
		}
	}
	return nil
}

// dropHistory deletes the files that no longer belong to the log.
func (a *AOF) dropHistory() {
	if len(a.manifest.History) == 0 || a.o.Settings().KeepHistory {
		return
	}
	for _, f := range a.manifest.History {
		if err := a.o.FS.Remove(a.at(f.Name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			a.o.Log.Warn("Can't delete an obsolete append-only file", "err", err)
			return
		}
	}
	m := a.manifest.withoutHistory()
	if err := a.writeManifest(m); err != nil {
		a.o.Log.Warn("Can't write the append-only file's manifest", "err", err)
		return
	}
	a.acquire()
	a.manifest = m
	a.release()
}
