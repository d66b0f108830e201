package store

import (
	"math/bits"
	"math/rand/v2"
	"sync/atomic"
)

// Eviction and RANDOMKEY need every key to have the same chance, but keys lie in slots and
// databases of any size. So slots are grouped by their number of keys: class c holds the
// slots with 4^(c-1) to 4^c - 1 keys. A draw pretends that every slot is as full as its class
// allows, picks one of these positions, and starts again if that position holds no key.
// At least a quarter of the draws succeed, and a write has work to do only when it moves a
// slot to another class.
const sizeClasses = 16

// slotSizes groups the visible slots of a database by size. Writers hold the lock of the slot
// that they move. Readers hold no lock.
type slotSizes struct {
	n     [sizeClasses]atomic.Int32 // slots in each class, class 1 first
	slots [sizeClasses][Slots / 64]atomic.Uint64
}

// dbSizes groups the slots once by all their keys, and once by those with an expiry.
type dbSizes struct{ all, volatile slotSizes }

func (d *dbSizes) of(volatile bool) *slotSizes {
	if volatile {
		return &d.volatile
	}
	return &d.all
}

// sizeClass returns the class of a slot with n keys, 0 if it is empty.
func sizeClass(n int32) int { return (bits.Len32(uint32(n)) + 1) / 2 }

// classRoom returns the most keys that a slot of a class can have.
func classRoom(class int) uint64 { return 1<<(2*class) - 1 }

// move takes a slot out of one class and puts it into another.
func (z *slotSizes) move(slot uint16, from, to int) {
	bit := uint64(1) << (slot & 63)
	if to > 0 {
		z.slots[to-1][slot>>6].Or(bit)
		z.n[to-1].Add(1)
	}
	if from > 0 {
		z.n[from-1].Add(-1)
		z.slots[from-1][slot>>6].And(^bit)
	}
}

// room returns the number of positions that a draw chooses from.
func (z *slotSizes) room() (sum uint64) {
	for i := range z.n {
		sum += uint64(z.n[i].Load()) * classRoom(i+1)
	}
	return sum
}

// slotAt returns the slot of a position below room, and whether the position holds a key.
func (db *DB) slotAt(pos uint64, volatile bool) (slot uint16, ok bool) {
	z := db.sizes.of(volatile)
	for i := range z.n {
		each := classRoom(i + 1)
		if all := uint64(z.n[i].Load()) * each; pos >= all {
			pos -= all
			continue
		}
		if slot, ok = nthSlot(&z.slots[i], int(pos/each)); !ok {
			break
		}
		n := &db.slot(slot).n
		if volatile {
			n = &db.slot(slot).volatile
		}
		return slot, pos%each < uint64(n.Load())
	}
	return 0, false // slots have changed their class meanwhile
}

// nthSlot returns the slot of a set that has n others before it.
func nthSlot(set *[Slots / 64]atomic.Uint64, n int) (slot uint16, ok bool) {
	for i := range set {
		word := set[i].Load()
		if k := bits.OnesCount64(word); n >= k {
			n -= k
			continue
		}
		for ; n > 0; n-- {
			word &= word - 1
		}
		return uint16(i<<6 + trailingZeros(word)), true
	}
	return 0, false
}

// RandomSlot returns the slot of a random key that is not hidden, or false if there is no
// such key. It needs no lock, so the slot may be empty by the time the caller has locked it.
func (db *DB) RandomSlot() (slot uint16, ok bool) {
	for !ok {
		room := db.sizes.all.room()
		if room == 0 {
			return 0, false
		}
		slot, ok = db.slotAt(rand.Uint64N(room), false)
	}
	return slot, true
}

// RandomSlot is DB.RandomSlot over the keys of all databases or, with volatile, over those
// that have an expiry. It also returns the number of the database.
func (st *Store) RandomSlot(volatile bool) (index int, slot uint16, ok bool) {
	for !ok {
		var chosen *DB
		var total, pos uint64
		for i := range st.DBs() {
			db := st.DB(i)
			if db.Empty() {
				continue
			}
			if room := db.sizes.of(volatile).room(); room > 0 {
				total += room
				if r := rand.Uint64N(total); r < room {
					chosen, index, pos = db, i, r
				}
			}
		}
		if chosen == nil {
			return 0, 0, false
		}
		slot, ok = chosen.slotAt(pos, volatile)
	}
	return index, slot, true
}

// Random points o at a random key of a slot.
func (db *DB) Random(slot uint16, rnd uint64, o *Obj) bool {
	ref, ok := db.slot(slot).dict.Random(db.st.Heap, rnd)
	if !ok {
		o.rec = nil
		return false
	}
	db.openRef(slot, ref, o)
	return true
}

// RandomVolatile points o at a random key of a slot that has an expiry. It reads no records of
// keys without an expiry.
func (db *DB) RandomVolatile(slot uint16, rnd uint64, o *Obj) (found bool) {
	s := db.slot(slot)
	if s.volatile.Load() == 0 {
		return false
	}
	take := func(ref memRef, flag bool) bool {
		if flag {
			db.openRef(slot, ref, o)
			found = o.ExpireAt() != 0 // otherwise only fields of a hash expire
		}
		return !found
	}
	if s.dict.Sample(db.st.Heap, rnd, take); !found {
		s.dict.WalkFrom(db.st.Heap, rnd, take) // they are rare here, so take the next one
	}
	return found
}
