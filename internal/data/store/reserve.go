package store

import "github.com/skeindb/skein/internal/data/mem"

// An index that grows in small steps copies each entry about nine times. If all slots grow together, the
// freed tables also break the heap's huge pages up. So a load sizes the indexes ahead where it can.

// Reserve makes room in the index of a slot for more keys, if they are enough to save work. An empty
// slot has no index, and gets none. The caller holds no slot locks.
func (db *DB) Reserve(slot uint16, more int) {
	const bytesPerKey = 16 // an upper bound
	db.st.Lock(slot)
	defer db.st.Unlock(slot)
	dict := &db.slot(slot).dict
	keys := dict.Len() + more
	if dict.Len() == 0 || more < dict.Len()/4 || !db.st.Heap.Claim(int64(keys)*bytesPerKey, mem.Growing) {
		return
	}
	defer db.st.Heap.Unclaim(int64(keys) * bytesPerKey)
	dict.Reserve(db.st.arena(slot), keys+keys/16) // a full table is slow
}

// AllSlotsOccupied reports whether every slot has a key. It needs no lock.
func (db *DB) AllSlotsOccupied() bool { return db.inUse.Load() == Slots }

// ReserveAll prepares for a total number of keys, of which the present ones are a random sample. Slots that
// seem to get an even share get room for it. The caller holds no slot locks.
func (db *DB) ReserveAll(total int) {
	mean := db.Keys() / Slots
	for slot := range uint16(Slots) {
		if n := db.SlotLen(slot); n > mean/2 {
			db.Reserve(slot, total/Slots-n)
		}
	}
}
