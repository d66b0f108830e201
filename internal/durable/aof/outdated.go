package aof

import "time"

// DEBUG RELOAD NOSAVE replaces the data without a command in the log, and DEBUG LOADAOF may find a log that
// someone has edited. Until it is rewritten, that log has no position, and a restart may undo the load.

// KeepFiles lets the Guard keep the log before its data is replaced from another file. The caller has closed the loading gate.
func (a *AOF) KeepFiles() {
	if !a.is(on) || a.o.Guard == nil {
		return
	}
	a.acquire() // keeps a running rewrite from replacing the files
	defer a.release()
	a.flush(true) // after an error, the files are still the best there is
	a.o.Guard.BeforeReload(a.OnDisk())
}

// Outdate has the log rewritten after the load that is running, as often as it takes.
func (a *AOF) Outdate() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.is(off) {
		a.ctl.outdated++
		a.ctl.wanted, a.ctl.next = true, time.Time{}
	}
}

// AwaitCurrent waits for the rewrite that Outdate has asked for, if any. It returns earlier if an attempt
// fails, or none is possible.
func (a *AOF) AwaitCurrent() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.kick(a.kickCtl)
	a.free.Broadcast() // this load may have failed while an earlier one still waits
	failures := a.ctl.failures
	for a.ctl.outdated > 0 && !a.is(off) && a.ctl.failures == failures && a.ctx.Err() == nil && !a.e.Store.Incomplete() {
		a.free.Wait()
	}
}

// isAsWritten reports whether the log that was just loaded, up to end, is the one that the node has written.
// The caller holds the flusher's role.
func (a *AOF) isAsWritten(m *Manifest, end point) bool {
	size, err := a.liveSize(m)
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.is(on) && err == nil && size == a.sizes.others+a.size && end.sum == a.rec.sum
}
