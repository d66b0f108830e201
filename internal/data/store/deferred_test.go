package store

import (
	"fmt"
	"testing"
)

// Every way to get at a slot first passes its deferred entries to the log.
func TestDeferredEntriesAreFlushedByOthers(t *testing.T) {
	const written, read, other = 5, 6, 7
	var set StripeSet
	set.Add(written)
	for _, tt := range []struct {
		name    string
		use     func(st *Store, own *Deferred)
		flushes bool
	}{
		{"Lock", func(st *Store, _ *Deferred) { st.Lock(written); st.Unlock(written) }, true},
		{"TryLock", func(st *Store, _ *Deferred) { st.TryLock(written); st.Unlock(written) }, true},
		{"another owner", func(st *Store, _ *Deferred) { st.TryLockFor(new(Deferred), written); st.Unlock(written) }, true},
		{"a slot that was only read", func(st *Store, _ *Deferred) { st.Lock(read); st.Unlock(read) }, true},
		{"LockSet", func(st *Store, _ *Deferred) { st.LockSet(&set); st.UnlockSet(&set) }, true},
		{"LockGlobal", func(st *Store, _ *Deferred) { st.LockGlobal(); st.UnlockGlobal() }, true},
		{"Pass", func(st *Store, _ *Deferred) { st.Pass(&set) }, true},
		{"Counts", func(st *Store, _ *Deferred) { st.Counts(make([]Count, 1), 0, false) }, true},
		{"FlushDeferred", func(st *Store, _ *Deferred) { st.FlushDeferred(written) }, true},
		{"another slot", func(st *Store, _ *Deferred) { st.Lock(other); st.Unlock(other) }, false},
		{"the owner", func(st *Store, own *Deferred) { st.TryLockFor(own, written); st.Unlock(written) }, false},
	} {
		st, log := new(Store), ""
		d := &Deferred{Log: func(db int, cmds []byte) int64 {
			log += fmt.Sprintf("%d:%s ", db, cmds)
			return int64(len(log))
		}}
		for _, c := range []struct {
			slot uint16
			cmd  string
		}{{written, "a"}, {written, "b"}, {read, ""}} {
			st.TryLockFor(d, c.slot)
			st.Defer(d, c.slot, 3, []byte(c.cmd))
			st.Unlock(c.slot)
		}
		if tt.use(st, d); (log != "") != tt.flushes {
			t.Errorf("%s: the log has %q", tt.name, log)
		}
		if end := d.Flush(); log != "3:ab " || end != 5 {
			t.Errorf("%s: at the end the log has %q, and the offset is %d", tt.name, log, end)
		}
	}
}
