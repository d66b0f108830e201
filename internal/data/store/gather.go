package store

import "github.com/skeindb/skein/internal/data/mem"

// gather moves all keys into one slot. Only the index changes: the records stay where they are, so it needs
// little memory. A running snapshot is aborted. The caller holds the global lock.
func (db *DB) gather(to uint16) {
	db.st.AbortSnapshot("a database was unsharded")
	dst := db.slot(to)
	var buf [64]mem.Ref
	var o Obj
	for i := db.NextOccupied(0); i < Slots; i = db.NextOccupied(i + 1) {
		from, src := uint16(i), db.slot(uint16(i))
		if from == to {
			continue
		}
		for pos, first := uint64(0), true; first || pos != 0; first = false {
			var refs []mem.Ref
			refs, pos = db.refs(from, pos, buf[:0])
			for _, ref := range refs {
				db.openRef(from, ref, &o)
				o.Unindex()
				o.slot = to
				dst.dict.Insert(db.st.arena(to), o.hash, ref, o.sweepable(), keyHash)
				o.Index()
			}
		}
		if dst.n.Load() == 0 {
			db.occupied[to>>6].Or(1 << (to & 63))
			db.inUse.Add(1)
		}
		db.addKeys(to, src.n.Load(), src.volatile.Load())
		db.noteExpire(to, db.NextExpiry(from))
		db.freeIndex(from)
	}
}
