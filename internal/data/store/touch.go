package store

import (
	"runtime"
	"unsafe"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
)

// Keys are prefetched all at once, before the first command of a batch runs. Spreading the
// prefetches among the commands hid no more of the wait, and cost 20 ns per key.

// MaxTouch is how many keys are touched ahead together.
const MaxTouch = 128

// Touch names a key that will be looked up soon.
type Touch struct {
	Hash  uint64
	Slot  uint16
	line  uint64 // offset in the region of what to read next; 0, where nothing lies, for none
	place uint64 // of Hash in its table
}

// TouchAhead brings into the cache what a look-up of the keys will read: the headers and
// locks of their slots, then the lines of the index that their hashes point to, then the
// first hundred bytes of the records found there. Each pass loads the lines of all keys at
// the same time, which makes a batch of commands cheaper than the same commands one by
// one.
//
// It takes no lock, so what it reads may be torn or stale; it is used for nothing else.
// Under the race detector it does nothing. There may be at most MaxTouch keys.
func (db *DB) TouchAhead(keys []Touch) {
	if raceEnabled {
		return
	}
	var addrs [2 * MaxTouch]uintptr
	table := db.table
	region := db.st.Heap.Region()
	for i := range keys {
		addrs[2*i] = uintptr(unsafe.Pointer(&table[keys[i].Slot&(Slots-1)]))
		addrs[2*i+1] = uintptr(unsafe.Pointer(&db.st.stripes[StripeOf(keys[i].Slot)]))
	}
	mem.Prefetch(addrs[:2*len(keys)])
	for i := range keys {
		keys[i].aim(region, &table[keys[i].Slot&(Slots-1)].dict)
	}
	fetch(region, keys)
}

// TouchLock prefetches the lock of a slot for writing.
func (st *Store) TouchLock(slot uint16) {
	mem.PrefetchForWrite(uintptr(unsafe.Pointer(&st.stripes[StripeOf(slot)])))
}

// TouchMembers goes on where TouchAhead has left keys: of each that is a big hash, set or sorted
// set it brings into the cache what a look-up of member(i) will read, unless that is nil. keys are
// spoilt by it.
func (db *DB) TouchMembers(keys []Touch, member func(i int) []byte) {
	if raceEnabled {
		return
	}
	region, n := db.st.Heap.Region(), 0
	for i := range keys {
		if d, ok := db.st.peekDict(region, keys[i].line); ok {
			if m := member(i); m != nil {
				keys[n].Hash = ds.Hash(m)
				keys[n].aim(region, &d)
				n++
			}
		}
	}
	if n > 1 {
		fetch(region, keys[:n])
	}
}

// peekDict returns the index with which the value of a record begins, if there is one. ref may be
// stale, or 0.
func (st *Store) peekDict(region []byte, ref uint64) (d ds.Dict, ok bool) {
	rec := region[ref:]
	if ref == 0 || st.traits[rec[0]]&startsWithDict == 0 {
		return d, false
	}
	keyLen := int(rec[offKeyLen])
	value := headerLen(keyLen, rec[offFlags]&flagExpire != 0, rec[offValLen] == longValue) + keyLen
	if keyLen == longKey || value+ds.DictSize > len(rec) {
		return d, false
	}
	return ds.LoadDict(rec[value:]), true
}

// aim sets line to where the search in an index begins.
func (k *Touch) aim(region []byte, d *ds.Dict) {
	off, place, ok := d.Bucket(region, k.Hash)
	if !ok {
		off = 0
	}
	k.line, k.place = off, place
}

// peekRounds is how often two more lines of an index are looked at. In a full table every fifth entry is not
// in its first line, and a few are several lines from it.
const peekRounds = 4

// fetch brings the lines that keys aim at into the cache, then what their entries point to, and
// leaves line there. It uses loads, since the processor drops prefetches that need a page walk when
// there are many. No branch depends on them, so they overlap.
func fetch(region []byte, keys []Touch) {
	end := uint64(len(region)) - 128
	var sum byte
	var room [MaxTouch]uint8
	open := room[:len(keys)] // the keys whose entries are not found yet
	for i := range open {
		open[i] = uint8(i)
	}
	for round := 1; len(open) > 0; round++ {
		for _, i := range open {
			line := min(keys[i].line, end)
			sum += region[line] + region[line+64]
		}
		n := 0
		for _, i := range open {
			if k := &keys[i]; !k.peek(region, end) && round < peekRounds {
				open[n] = i
				n++
			}
		}
		open = open[:n]
	}
	for i := range keys {
		ref := keys[i].line
		sum += region[ref] + region[ref+48] + region[ref+96]
	}
	keys[0].place = uint64(sum) // otherwise the compiler leaves the loads out
}

// peek looks for the key's entry in two lines of an index. It moves line to what that points to, to 0 if there
// is none, or to the next line, and then returns false. line is at most end afterwards.
func (k *Touch) peek(region []byte, end uint64) (done bool) {
	if k.line == 0 || k.line > end {
		k.line = 0
		return true
	}
	ref, more := ds.Peek(region, k.line, k.place)
	if more {
		ref, more = ds.Peek(region, k.line+64, k.place)
	}
	if more {
		ref = k.line + 128
	}
	if k.line = ref; ref > end {
		k.line = 0
	}
	return !more
}

// touchDraws is TouchAhead for random keys.
func (st *Store) touchDraws(draws []Draw, dbs []*DB) {
	if raceEnabled {
		return
	}
	var places [MaxDraws][2]uint64
	var refs [MaxDraws][ds.GroupSize]uint64
	var locks [MaxDraws]uintptr
	region, sum := st.Heap.Region(), byte(0)
	for i, d := range draws {
		places[i] = dbs[i].slot(d.Slot).dict.SamplePlaces(region, d.Rnd)
		locks[i] = uintptr(unsafe.Pointer(&st.stripes[StripeOf(d.Slot)]))
	}
	mem.Prefetch(locks[:len(draws)])
	for i := range draws {
		sum += region[places[i][0]] + region[places[i][1]]
	}
	for i := range draws {
		refs[i] = ds.PeekGroup(region, places[i])
	}
	for i := range draws {
		for _, ref := range refs[i] {
			ref = min(ref, uint64(len(region))-128)
			sum += region[ref] + region[ref+32]
		}
	}
	runtime.KeepAlive(sum) // otherwise the compiler leaves the loads out
}

// touchBucket prefetches the records with an expiry that Dict.Scan visits at pos, so that a sweep waits
// for them all at once. The caller holds the slot's lock.
func (db *DB) touchBucket(d *ds.Dict, pos uint64) {
	var addrs [32]uintptr
	region, n := db.st.Heap.Region(), 0
	d.Scan(db.st.Heap, pos, func(ref memRef, volatile bool) {
		if volatile && n < len(addrs) {
			addrs[n] = uintptr(unsafe.Pointer(&region[ref]))
			n++
		}
	})
	if n > 1 {
		mem.Prefetch(addrs[:n])
	}
}
