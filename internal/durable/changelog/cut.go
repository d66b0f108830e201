package changelog

import "github.com/skeindb/skein/internal/data/rdb"

// Cut calls fn while no data changes and the data corresponds exactly to the log's offset. Every
// snapshot begins with it. The caller holds no slot locks, and fn must be quick.
func (l *Log) Cut(fn func()) {
	l.LockApply()
	defer l.UnlockApply()
	l.e.Store.LockGlobal()
	defer l.e.Store.UnlockGlobal()
	fn()
}

// LockApply keeps Cut out while a replica's data is ahead of its log. Take it before slot locks.
func (l *Log) LockApply() { l.e.Store.Stream.Lock() }

// UnlockApply undoes LockApply.
func (l *Log) UnlockApply() { l.e.Store.Stream.Unlock() }

// ReplInfo returns what a snapshot records about its position in the stream, or nil if it
// has none. Call it only within Cut.
func (l *Log) ReplInfo() *rdb.ReplInfo {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.back.Active() || !l.whole {
		return nil
	}
	off := l.off
	if l.recovering && !l.following && l.id2 != noID {
		off = l.second - 1 // see Position.Unserved. No replica knows this ID, so none continues from the file
	}
	return &rdb.ReplInfo{ID: l.id, Offset: off, DB: max(l.db, 0), Quiet: l.quiet.Load()}
}
