package store

import (
	"math/bits"
	"math/rand/v2"
	"sync/atomic"

	"github.com/skeindb/skein/internal/data/ds"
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

// place is a position in a slot, which holds a key if the slot has more than index keys.
type place struct {
	keys  *atomic.Int32
	index uint32
	slot  uint16
}

func (p place) holdsKey() bool { return p.keys != nil && int64(p.index) < int64(p.keys.Load()) }

// placeAt returns the place of a position below room. It does not read the slot.
func (db *DB) placeAt(pos uint64, volatile bool, rnd *quickRand) (p place) {
	z := db.sizes.of(volatile)
	for i := range z.n {
		each, slots := classRoom(i+1), z.n[i].Load()
		if all := uint64(slots) * each; pos >= all {
			pos -= all
			continue
		}
		var ok bool
		if slots >= manySlots {
			p.slot, ok = guessSlot(&z.slots[i], rnd)
		} else {
			p.slot, ok = nthSlot(&z.slots[i], int(pos/each), int(slots))
		}
		if !ok {
			break
		}
		if p.keys, p.index = &db.slot(p.slot).n, uint32(rnd.below(each)); volatile {
			p.keys = &db.slot(p.slot).volatile
		}
		return p
	}
	return place{} // slots have changed their class meanwhile
}

// quickRand is the generator wyrand, for the many random numbers of a draw.
type quickRand uint64

func (r *quickRand) next() uint64 {
	*r += 0xa0761d6478bd642f
	hi, lo := bits.Mul64(uint64(*r), uint64(*r)^0xe7037ed1a0b428db)
	return hi ^ lo
}

func (r *quickRand) below(n uint64) uint64 {
	hi, _ := bits.Mul64(r.next(), n)
	return hi
}

// manySlots is the size of a class from which guessing one of its slots is quicker than counting.
const manySlots = Slots / 16

// guessSlot returns a random slot of a set that has many.
func guessSlot(set *[Slots / 64]atomic.Uint64, rnd *quickRand) (slot uint16, ok bool) {
	for range 64 {
		for r, left := rnd.next(), 64/slotBits; left > 0; r, left = r>>slotBits, left-1 {
			if slot = uint16(r & (Slots - 1)); set[slot>>6].Load()>>(slot&63)&1 != 0 {
				return slot, true
			}
		}
	}
	return 0, false
}

// nthSlot returns the slot of a set that has n others before it. It counts from the nearer end.
func nthSlot(set *[Slots / 64]atomic.Uint64, n, size int) (slot uint16, ok bool) {
	flip := 0
	if n > size/2 {
		flip, n = len(set)-1, size-1-n
	}
	for i := range set {
		i ^= flip
		word := set[i].Load()
		if k := bits.OnesCount64(word); n >= k {
			n -= k
			continue
		}
		if flip != 0 {
			n = bits.OnesCount64(word) - 1 - n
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
	for rnd := quickRand(rand.Uint64()); !ok; {
		room := db.sizes.all.room()
		if room == 0 {
			return 0, false
		}
		p := db.placeAt(rnd.below(room), false, &rnd)
		slot, ok = p.slot, p.holdsKey()
	}
	return slot, true
}

// Draw names a random key: DB.Random or DB.RandomVolatile finds it.
type Draw struct {
	DB   int // its number
	Slot uint16
	Rnd  uint64
}

// MaxDraws is how many keys Draw takes at once.
const MaxDraws = 32

// Draw fills draws with random keys and prefetches them. from says whether a database takes part, and
// whether only its keys with an expiry do. Draw returns false if there is no such key. It needs no lock, so a slot may be empty
// by the time the caller has locked it.
func (st *Store) Draw(draws []Draw, from func(db int) (ok, volatile bool)) bool {
	type share struct {
		db       *DB
		index    int
		volatile bool
		end      uint64 // the positions of this database and those before it
	}
	var few [16]share
	var dbs [MaxDraws]*DB
	rnd := quickRand(rand.Uint64())
	for n := 0; n < len(draws); {
		shares, total := few[:0], uint64(0)
		for i := range st.DBs() {
			db := st.DB(i)
			if db.Empty() {
				continue
			}
			if ok, volatile := from(i); ok {
				total += db.sizes.of(volatile).room()
				shares = append(shares, share{db, i, volatile, total})
			}
		}
		if total == 0 {
			return false
		}
		// The places are found first and their slots read afterwards, so that the cache misses overlap.
		var places [2 * MaxDraws]place
		var of [2 * MaxDraws]int
		var holds [2 * MaxDraws]bool
		tries := 2 * (len(draws) - n)
		for k := range tries {
			pos, i := rnd.below(total), 0
			for pos >= shares[i].end {
				i++
			}
			if i > 0 {
				pos -= shares[i-1].end
			}
			places[k], of[k] = shares[i].db.placeAt(pos, shares[i].volatile, &rnd), i
		}
		for k := range tries {
			holds[k] = places[k].holdsKey()
		}
		for k := 0; k < tries && n < len(draws); k++ {
			if s := shares[of[k]]; holds[k] {
				draws[n], dbs[n] = Draw{s.index, places[k].slot, rnd.next()}, s.db
				n++
			}
		}
	}
	st.touchDraws(draws, dbs[:])
	return true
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

// GroupSize is the most keys that RandomGroup visits.
const GroupSize = ds.GroupSize

// RandomGroup points o at a random key of a slot and at a few of its neighbours in the index, and calls visit
// for each. With volatile, it visits only keys that have an expiry. It returns the number of calls.
func (db *DB) RandomGroup(slot uint16, rnd uint64, volatile bool, o *Obj, visit func()) (n int) {
	db.slot(slot).dict.SampleGroup(db.st.Heap, rnd, func(ref memRef, flag bool) {
		if volatile && !flag {
			return
		}
		if db.openRef(slot, ref, o); !volatile || o.ExpireAt() != 0 {
			n++
			visit()
		}
	})
	if n == 0 && (volatile && db.RandomVolatile(slot, rnd, o) || !volatile && db.Random(slot, rnd, o)) {
		n++
		visit()
	}
	return n
}
