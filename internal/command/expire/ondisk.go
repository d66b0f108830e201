package expire

import (
	"bytes"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/data/valuefile"
)

// Expiring a field needs the key's value, and so does deleting a key that a snapshot lacks. If that value is on the disk, a step
// passes over the key. The cycle then waits for such values without the lock, and returns to their keys. Writers do not wait.

// diskPatience is how long the cycle waits. A value that comes later is found by a later cycle.
const diskPatience = 10 * time.Millisecond

// lateKeys are the keys that one step has passed over.
type lateKeys struct {
	ahead valuefile.Ahead
	db    int
	slot  uint16
	names [][]byte
}

// fetch reports whether a value on the disk can be read without a wait, and otherwise remembers its key. l may be nil.
func (l *lateKeys) fetch(o *store.Obj) (ready bool) {
	if l == nil {
		return false
	}
	ready = o.Fetch(&l.ahead)
	if !ready {
		l.db, l.slot, l.names = o.DB().Index(), o.Slot(), append(l.names, bytes.Clone(o.Key()))
	}
	return ready
}

// expireLate returns to the keys that the cycle's last step has passed over. The caller holds no lock.
func (x *Expirer) expireLate(c *command.Ctx, now int64) (deleted int64) {
	e, l := x.engine, &x.late
	if len(l.names) == 0 {
		return 0
	}
	defer func() {
		l.names = nil
		l.ahead.Drop()
	}()
	file := e.Store.Disk()
	if file.Slow() || !file.AwaitFor(&l.ahead, diskPatience) || !e.Locks.LockOrSkip(l.slot) {
		return 0
	}
	defer e.Store.Unlock(l.slot)
	if !x.mayExpire(l.slot) {
		return 0
	}

	var o store.Obj
	db := e.Store.DB(l.db)
	x.begin(c, now)
	for _, name := range l.names {
		if db.Find(l.slot, store.Hash(name), name, &o) && (!o.ExpiryReadsDisk(now) || o.Fetch(&l.ahead)) {
			c.ExpireDue(&o)
		}
	}
	return x.commit(c, db, l.slot)
}
