package aof

import (
	"errors"
	"fmt"
	"math"
	"os"
	"strconv"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/durable/changelog"
)

// defaultPending is used if Options.Pending is 0.
const defaultPending = 64 << 20

// slowSync is how long writes are acknowledged beside an fsync. After that their replies wait for it, which
// limits what a crash of the machine can lose.
const slowSync = 2 * time.Second // persistence, 13.6

// Buffers of up to keepBuffer are kept for reuse. Those of up to busyBuffer are while they are a quarter full
// and writes keep coming: fresh memory for a megabyte holds clients up for 2 ms.
const (
	keepBuffer = 1 << 20
	busyBuffer = 16 << 20
)

// Append takes effects (it is a changelog.Tap). It only copies them, since it runs under
// locks.
func (a *AOF) Append(db, last int, cmds []byte, end int64) {
	a.mu.Lock()
	if len(cmds) == 0 {
		a.skipMessages(last, end)
	} else if a.collect {
		if a.stamps.Load() {
			if sec := a.e.Now() / 1000; sec != a.second {
				a.second = sec
				a.buf = appendStamp(a.buf, sec)
			}
		}
		a.noteRevision()
		a.buf = a.rec.prepare(a.buf)
		from := len(a.buf)
		a.appended.Add(int64(len(cmds)))
		if db != a.db {
			a.buf, cmds = resp.SelectFor(a.buf, db, cmds)
		}
		a.db = last
		a.buf = a.rec.add(a.buf, from, cmds, last, end)
		a.bufOff = end
		if a.err != nil && len(a.buf) > a.o.Pending {
			a.dropBuffer()
			a.overflow = true
			a.kick(a.kickFlush)
		}
	} else {
		a.rec.skip(last, end)
	}
	a.mu.Unlock()
}

// skipMessages takes an entry that had only published messages. The position after it is written like a command,
// before replicas get the entry. A primary that is killed could otherwise not continue their stream, and a replica
// would get the messages again. The caller holds mu.
func (a *AOF) skipMessages(db int, end int64) {
	a.rec.skip(db, end)
	if a.collect && a.rec.wanted().State == changelog.Known {
		a.rec.owed, a.bufOff = true, end
		a.appended.Add(1)
	}
}

// Moved takes a change of the replication position (changelog.File). No reply
// waits for it to be written.
func (a *AOF) Moved(at changelog.Position) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if at.State != a.rec.want.State || at.ID != a.rec.want.ID || at.Importing != a.rec.want.Importing {
		a.kick(a.kickFlush)
	}
	a.rec.moved(at)
}

// sealBuffer completes the annotations in buf, so that it can be written. The caller holds mu.
func (a *AOF) sealBuffer() {
	if a.collect {
		a.buf = a.rec.catchUp(a.buf)
	}
	a.buf = a.rec.seal(a.buf)
	if a.originChanged() {
		a.origin = a.o.Data.Changes.Origin()
		a.buf = append(append(append(a.buf, originPrefix...), a.origin...), "\r\n"...)
	}
}

// originChanged reports whether the increment has to record the origin. The caller holds mu.
func (a *AOF) originChanged() bool { return a.collect && a.origin != a.o.Data.Changes.Origin() }

// dropBuffer throws away what is not taken yet, and stops collecting. The caller holds mu.
func (a *AOF) dropBuffer() {
	a.collect, a.overflow, a.buf = false, false, nil
	a.rec.discard()
}

func appendStamp(dst []byte, sec int64) []byte {
	return append(strconv.AppendInt(append(dst, "#TS:"...), sec, 10), "\r\n"...)
}

// strict reports whether replies wait for the disk.
func (a *AOF) strict() bool {
	return Fsync(a.fsync.Load()) == Always && a.promised.Load() && !a.spared()
}

// spared reports whether fsync is skipped now because a snapshot is being written.
func (a *AOF) spared() bool { return a.noFsync.Load() && a.writesSnapshot() }

func (a *AOF) writesSnapshot() bool {
	a.mu.Lock()
	running := a.ctl.running
	a.mu.Unlock()
	return running || a.o.Saver.Running()
}

func (a *AOF) reached(target int64, strict bool) bool {
	if strict {
		return a.synced.Load() >= target
	}
	return a.written.Load() >= target
}

// EndTurn waits before a client's replies are sent (see ack.Policy) until
// everything logged so far is written and, with appendfsync always, synced. With other
// settings only write commands wait for a running fsync, and only once that has taken slowSync.
func (a *AOF) EndTurn(s engine.Waiter, wrote bool) (ok bool) {
	target := a.appended.Load()
	if a.is(off) || a.synced.Load() >= target {
		return true
	}
	strict := a.strict()
	writer := wrote && (strict || s.RanWrite())

	ok = true
	if !a.reached(target, strict) {
		kind := engine.ForFileWrite
		if strict {
			kind = engine.ForFsync
		}
		s.Wait(kind, func() { ok = a.wait(target, math.MaxInt64, strict, writer) })
	}
	if writer && !strict && a.overdue.Load() {
		s.Wait(engine.ForFsync, a.awaitOverdueLoan)
	}
	return ok
}

// Behind implements engine.File.
func (a *AOF) Behind() bool { return a.appended.Load() > a.written.Load() && a.is(on) }

// AwaitWrite implements engine.File.
func (a *AOF) AwaitWrite() { a.wait(a.appended.Load(), math.MaxInt64, false, false) }

// Applied is EndTurn for the stream of a primary, which is acknowledged later. It limits
// how much is pending.
func (a *AOF) Applied() {
	target := a.appended.Load()
	if a.is(off) || a.synced.Load() >= target {
		return
	}
	if !a.reached(target, false) {
		a.wait(target, math.MaxInt64, false, true)
	}
	if a.overdue.Load() {
		a.awaitOverdueLoan()
	}
	if Fsync(a.fsync.Load()) == Always {
		a.kick(a.kickFlush)
	}
}

// Sendable implements changelog.File. A log that is incomplete, cannot be written or hangs holds nothing back.
func (a *AOF) Sendable(from int64, synced bool) (to int64) {
	target := a.appended.Load()
	if !a.is(on) {
		return math.MaxInt64
	}
	strict := synced && a.strict()
	if a.reached(target, strict) {
		return math.MaxInt64
	}
	a.feeds.Add(1)
	a.wait(target, from, strict, false)
	a.feeds.Add(-1)
	a.mu.Lock()
	defer a.mu.Unlock()
	if to = a.fileOffset(strict); to <= from || a.reached(target, strict) {
		return math.MaxInt64
	}
	return to
}

// fileOffset returns the replication offset of the last command that is written or, with strict,
// synced. The caller holds mu.
func (a *AOF) fileOffset(strict bool) int64 {
	if strict {
		return a.diskOff
	}
	return a.fileOff
}

// wait returns when the file has target bytes of commands, or a command beyond the replication
// offset after. Only the feed of a replica gives such an offset.
func (a *AOF) wait(target, after int64, strict, wrote bool) (ok bool) {
	synced := false
	feed := after != math.MaxInt64
	reader := !feed && !strict && !wrote
	a.mu.Lock()
	for !a.is(off) && !a.reached(target, strict) && a.fileOffset(strict) <= after {
		if a.err != nil || (feed && a.watch.hung) {
			ok := !strict || !wrote
			a.mu.Unlock()
			return ok
		}
		switch {
		case reader && a.flushing && (a.watch.hung || a.readersExcused):
			a.mu.Unlock()
			return true
		case a.flushing || a.loan != nil && (strict || a.loan.recalled):
			a.free.Wait()
		case feed && strict && a.is(on): // the feed must be able to go on if this fsync hangs
			a.flushing = true
			go a.syncAndRelease()
		default:
			if a.loan != nil && time.Since(a.loan.since) > slowSync {
				a.overdue.Store(true)
			}
			a.flushing = true
			a.mu.Unlock()
			a.flush(strict)
			synced = strict
			a.mu.Lock()
			a.flushing = false
			a.free.Broadcast()
			if a.err == nil && !a.is(on) && !a.reached(target, strict) {
				// No flush helps while the log is being closed or replaced, and that work needs the role.
				a.mu.Unlock()
				time.Sleep(time.Millisecond)
				a.mu.Lock()
			}
		}
	}
	a.mu.Unlock()
	if synced {
		a.o.Data.Changes.Synced()
	}
	return true
}

// awaitOverdueLoan holds a writer back until the loan ends that has lasted for slowSync. Its changes are written by
// then, so readers need not wait with it.
func (a *AOF) awaitOverdueLoan() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.overdue.Load() {
		return
	}

	a.sizes.delayed++
	for slow := a.loan; a.loan == slow && !a.is(off); {
		a.free.Wait()
	}
}

// syncAndRelease makes what is pending durable, and gives up the flusher's role.
func (a *AOF) syncAndRelease() {
	a.flush(true)
	a.release()
	a.o.Data.Changes.Synced()
}

// acquire takes the flusher's role.
func (a *AOF) acquire() {
	a.mu.Lock()
	for a.flushing || a.loan != nil {
		a.free.Wait()
	}
	a.flushing = true
	a.mu.Unlock()
}

func (a *AOF) release() {
	a.mu.Lock()
	a.flushing = false
	a.free.Broadcast()
	a.mu.Unlock()
}

// loan describes a time in which the holder of the flusher's role waits for something slow.
// Clients that need only a write, and no fsync, may take the role meanwhile. Nobody else may.
type loan struct {
	since    time.Time
	recalled bool // the lender waits to get the role back
}

// lend begins a loan. The caller holds the flusher's role, and must not use it until reclaim.
func (a *AOF) lend() {
	a.mu.Lock()
	a.loan, a.flushing = &loan{since: time.Now()}, false
	a.free.Broadcast()
	a.mu.Unlock()
}

// reclaim ends the loan, if there is one. It waits for one write at most.
func (a *AOF) reclaim() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.loan == nil {
		return
	}
	for a.loan.recalled = true; a.flushing; {
		a.free.Wait()
	}
	a.loan, a.flushing = nil, true
	a.overdue.Store(false)
}

// flush writes what is pending and, if sync is set, syncs it. Only the holder of the
// flusher's role calls it.
func (a *AOF) flush(sync bool) error {
	a.mu.Lock()
	lost := a.overflow
	a.mu.Unlock()
	if lost && a.f != nil {
		return a.beginAnew(errors.New("too much is pending"))
	}
	if a.f == nil {
		a.mu.Lock()
		defer a.mu.Unlock()
		return a.err
	}
	if a.sw != nil {
		if err := a.finishSwitch(); err != nil {
			return err
		}
	}
	a.take()
	if err := a.writeOut(sync); err != nil {
		return err
	}
	a.recovered()
	return nil
}

// flushShared is flush with sync, but lends the role to clients during the fsync. What they
// write meanwhile is not synced when it returns.
func (a *AOF) flushShared() error {
	if err := a.flush(false); err != nil || a.f == nil || a.syncedSize == a.size {
		return err
	}
	return a.syncFile(true)
}

// take moves appended bytes from buf to out.
func (a *AOF) take() {
	a.mu.Lock()
	if len(a.out) == 0 {
		a.sealBuffer()
		a.out, a.buf = a.buf, a.out[:0]
		a.outEnd, a.outOff = a.appended.Load(), a.bufOff
		a.outLen = len(a.out)
	}
	a.mu.Unlock()
}

// writeOut writes out and, if sync is set, makes the file durable.
func (a *AOF) writeOut(sync bool) error {
	if err := a.write(); err != nil {
		return err
	}
	if sync && a.syncedSize < a.size {
		return a.syncFile(false)
	}
	return nil
}

// write writes out. If that fails, it tries to remove from the file what was written.
func (a *AOF) write() error {
	if len(a.out) == 0 {
		return nil
	}
	a.keeper.Note()
	began := time.Now()
	n, err := a.f.Write(a.out)
	a.noteWrite(time.Since(began))
	if err == nil && n < len(a.out) {
		err = fmt.Errorf("short write of %d bytes", n)
	}
	if err != nil {
		if n > 0 && a.f.Truncate(a.size) != nil {
			a.size += int64(n) // the rest of the record continues where it was cut
			a.setOut(a.out[n:])
		}
		return a.failed(fmt.Errorf("aof: write: %w", err))
	}
	a.size += int64(n)
	a.written.Store(a.outEnd)
	a.writtenOff = a.outOff
	if a.out = a.out[:0]; cap(a.out) > min(max(keepBuffer, 4*n), busyBuffer) {
		a.out = nil
	}
	a.mu.Lock()
	a.outLen, a.sizes.incr, a.fileOff = 0, a.size, a.writtenOff
	if a.feeds.Load() > 0 && Fsync(a.fsync.Load()) == Always {
		a.free.Broadcast() // they need not wait for the fsync that follows
	}
	a.mu.Unlock()
	return nil
}

// noteWrite reports a write to LATENCY. As in Redis, a second event says what else was using the disk.
func (a *AOF) noteWrite(took time.Duration) {
	if took < time.Millisecond {
		return
	}

	event := "aof-write-alone"
	switch {
	case a.syncing.Load():
		event = "aof-write-pending-fsync"
	case a.writesSnapshot():
		event = "aof-write-active-child"
	}
	a.e.Waits.Event(event, took)
	a.e.Waits.Event("aof-write", took)
}

func (a *AOF) setOut(p []byte) {
	a.out = p
	a.mu.Lock()
	a.outLen = len(p)
	a.mu.Unlock()
}

// syncFile makes the written bytes durable. If shared is set, clients may write more meanwhile.
func (a *AOF) syncFile(shared bool) error {
	f, upTo, off, size := a.f, a.written.Load(), a.writtenOff, a.size
	if shared {
		a.lend()
	}
	a.syncing.Store(true)
	began := time.Now()
	err := f.Sync()
	a.syncing.Store(false)
	if Fsync(a.fsync.Load()) == Always {
		a.e.Waits.Event("aof-fsync-always", time.Since(began))
	}
	a.syncs.Add(1)
	a.reclaim()
	if a.f != f { // a client has given the log up
		return errStale
	}
	if err != nil {
		a.cutUnsynced()
		return a.beginAnew(fmt.Errorf("aof: fsync: %w", err))
	}
	a.syncedSize = size
	a.lastSync = time.Now()
	if a.is(on) {
		a.tellDurable()
	}
	a.mu.Lock()
	if a.is(on) {
		a.synced.Store(upTo)
		a.diskOff = off
	}
	a.mu.Unlock()
	return nil
}

// failed records that the log cannot be written at present.
func (a *AOF) failed(err error) error {
	if now := time.Now(); now.Sub(a.lastLog) > 30*time.Second {
		a.lastLog = now
		a.o.Log.Warn("Error writing to the AOF file", "err", err)
	}
	a.e.Gates.SetMisconf(gate.MisconfAOF, "MISCONF Errors writing to the AOF file: "+config.Strerror(err))
	a.mu.Lock()
	a.err = err
	a.mu.Unlock()
	return err
}

// recovered records that the log can be written again. In mode waiting this is so only
// once there is a base.
func (a *AOF) recovered() {
	a.mu.Lock()
	was := a.err
	if !a.is(on) {
		was = nil
	} else {
		a.err = nil
	}
	a.mu.Unlock()
	if was != nil {
		a.lastLog = time.Time{}
		a.e.Gates.SetMisconf(gate.MisconfAOF, "")
		a.o.Log.Warn("AOF write error looks solved. The server can write again.")
	}
}

// beginAnew gives the log up, and has a new one begun from the data in memory. Until that is done
// the disk holds an earlier state.
func (a *AOF) beginAnew(err error) error {
	a.closeFile()
	a.failed(err)
	a.mu.Lock()
	a.dropBuffer()
	if !a.is(off) {
		a.ctl.urgent = a.ctl.urgent || a.is(on)
		a.setMode(waiting)
		a.ctl.wanted, a.ctl.next = true, time.Time{}
		if a.ctl.cancel != nil {
			a.ctl.cancel()
		}
	}
	a.kick(a.kickCtl)
	a.mu.Unlock()
	a.o.Log.Warn("The append-only file may be missing writes after a disk error; rewriting it from memory", "err", err)
	return err
}

// closeFile closes the increment and drops what was still to be written to it.
func (a *AOF) closeFile() {
	if a.sw != nil && a.sw.f != a.f {
		a.sw.f.Close()
	}
	a.sw = nil
	if a.f != nil {
		a.f.Close()
		a.f = nil
	}
	a.setOut(nil)
}

// openIncr opens an increment for appending. A fresh one is empty, and its name is durable: a
// manifest that outlived a file it names would stop the next start.
func (a *AOF) openIncr(name string, fresh bool) (disk.File, error) {
	flag := os.O_WRONLY | os.O_CREATE | os.O_APPEND
	if fresh {
		flag |= os.O_TRUNC
	}
	f, err := a.o.FS.OpenFile(a.at(name), flag, 0o644)
	if err != nil {
		return nil, fmt.Errorf("aof: %w", err)
	}
	if fresh {
		if err := a.o.FS.SyncDir(a.dir); err != nil {
			f.Close()
			return nil, fmt.Errorf("aof: %w", err)
		}
	}
	return f, nil
}

// use makes f, of which size bytes are on disk, the increment. Only the holder of the
// flusher's role calls it.
func (a *AOF) use(f disk.File, size int64) {
	a.f, a.size, a.syncedSize, a.lastSync = f, size, size, time.Now()
}

const (
	tickEvery  = 100 * time.Millisecond
	syncPeriod = time.Second // appendfsync everysec
)

// every calls do at each tick and each kick until Close.
func (a *AOF) every(kick chan struct{}, do func()) {
	defer a.wg.Done()
	t := a.o.Clock.NewAlignedTicker(tickEvery)
	defer t.Stop()
	for {
		select {
		case <-a.ctx.Done():
			return
		case <-t.C:
		case <-kick:
		}
		do()
	}
}

// trim gives up big buffers if nothing was appended since the last call.
func (a *AOF) trim() {
	a.mu.Lock()
	defer a.mu.Unlock()
	was := a.trimmedAt
	if a.trimmedAt = a.appended.Load(); a.trimmedAt != was || a.flushing {
		return
	}
	for _, b := range []*[]byte{&a.buf, &a.out} {
		if len(*b) == 0 && cap(*b) > keepBuffer {
			*b = nil
		}
	}
}

// tick writes and syncs what no client has.
func (a *AOF) tick() {
	a.growthCheck()
	a.trim()
	if a.is(off) {
		return
	}
	unwritten := a.appended.Load() > a.written.Load()
	unsynced := a.appended.Load() > a.synced.Load()
	policy := Fsync(a.fsync.Load())
	a.mu.Lock()
	if a.flushing || a.loan != nil {
		a.mu.Unlock()
		return
	}
	// A change of only the position is synced once a second, also with appendfsync always.
	due := policy == Always && (unsynced || a.err != nil) || policy != Never && time.Since(a.lastSync) >= syncPeriod
	if a.err == nil && !unwritten && !(a.collect && a.rec.behind()) && !a.originChanged() && !(due && a.syncedSize < a.size) {
		a.mu.Unlock()
		return
	}
	a.flushing = true
	a.mu.Unlock()
	before := a.synced.Load()
	if due && !a.spared() {
		a.flushShared()
	} else {
		a.flush(false)
	}
	a.release()
	if a.synced.Load() != before {
		a.o.Data.Changes.Synced()
	}
}
