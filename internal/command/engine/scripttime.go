package engine

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// No key expires during a script. A script that declares its keys has locked them, so nobody else
// can find them expired. One that uses undeclared keys may come to any key later, and must find it as
// it was at the script's time. So while it runs, keys whose time has come since then are left to it:
// active expiry stops at the script's time, and a command that needs such a key waits for the script.
// Only one such script runs at a time, and Engine.scriptTime holds its time.

// startClock sets the time at which the script begins.
func (r *Script) startClock() {
	x, c := r.x, &r.x.ctx
	r.pinned = x.locks.undeclared && x.locks.kind != heldGlobal && !r.nested
	if !r.pinned {
		r.began = x.meter.lap()
		r.last = x.meter.ranAt(r.began)
		return
	}
	// The clock is read after scriptTime is stored, so a command that did not see scriptTime has an
	// earlier time than the script.
	x.e.scriptTime.Store(c.Now)
	r.began = x.meter.lap()
	r.last = x.meter.ranAt(r.began)
	if now := x.e.nowAt(r.began); now > c.Now {
		c.Now = now
		x.e.scriptTime.Store(now)
	}
}

func (r *Script) stopClock() {
	if r.pinned {
		r.x.e.scriptTime.Store(0)
	}
}

// ExpiryTime returns the time up to which keys may be deleted as expired. now is a reading of the
// clock that was taken before the call.
func (e *Engine) ExpiryTime(now int64) int64 {
	if at := e.scriptTime.Load(); at != 0 {
		return min(at, now)
	}
	return now
}

// overtakesScript reports whether the planned command, which has its locks, could find a key expired
// that is still alive at the time of the running script.
func (x *executor) overtakesScript(spec *command.Spec, scriptTime int64) bool {
	c, st := &x.ctx, x.e.Store
	if x.locks.undeclared {
		return false
	}
	if x.locks.global && spec.GlobalIf != nil { // it reads keys that no argument names
		return true
	}
	o, serves := c.Obj(0), x.mayServeWaiters(spec)
	for i := range st.DBs() { // a transaction, a script, MOVE and COPY can reach other databases
		db := st.DB(i)
		if db.Empty() {
			continue
		}
		if serves && x.holdsDueSlot(db) {
			return true
		}
		for _, k := range c.Keys {
			if x.locks.confined && db.DueSlot(k.Slot, c.Now) {
				return true
			}
			if !db.Find(k.Slot, k.Hash, c.Argv[k.Arg], o) || o.Expired(scriptTime) {
				continue
			}
			if at := o.FieldTime(); o.Expired(c.Now) || at != 0 && at <= c.Now {
				return true
			}
			var links store.StripeSet // such as the destinations of compaction rules
			o.AddLinks(&links)
			if links.Len() > 0 && x.holdsDueSlot(db) {
				return true
			}
		}
	}
	return false
}

// mayServeWaiters reports whether the planned command may serve a blocked one, such as BLMOVE, which has
// keys of its own.
func (x *executor) mayServeWaiters(spec *command.Spec) bool {
	if spec.Flags&(command.Write|command.MayReplicate) == 0 && spec != x.e.exec {
		return false
	}
	for _, k := range x.ctx.Keys {
		if x.e.waiters.stripes[store.StripeOf(k.Slot)].n.Load() != 0 {
			return true
		}
	}
	return false
}

// holdsDueSlot reports whether a key under the command's locks may have expired.
func (x *executor) holdsDueSlot(db *store.DB) (due bool) {
	locks := x.locks.stripes()
	locks.Each(func(stripe int) {
		for slot := stripe; slot < store.Slots && !due; slot += store.Stripes {
			due = db.DueSlot(uint16(slot), x.ctx.Now)
		}
	})
	return due
}
