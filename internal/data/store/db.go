package store

import (
	"bytes"
	"sync/atomic"

	"github.com/skeindb/skein/internal/data/compress"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
)

// DB is one database: 16384 slots, whatever the mode, so that hash tags place
// keys in standalone mode as they do in a cluster.
type DB struct {
	st           *Store
	index        int // number that SELECT uses; changed under the global lock
	place        int // its first index, which SwapDB does not change
	table        *[Slots]slot
	sizes        *dbSizes
	strings      *compress.Compressor
	pin          atomic.Int32                    // Pin minus NoPin
	gathered     atomic.Bool                     // it had keys when it got its pin
	_            [64]byte                        // every command reads the fields above, and many write those below
	withFieldTTL atomic.Int64                    // hashes and sets with elements that expire
	noEvict      atomic.Int64                    // see noevict.go
	byRDBVersion [maxRDBVersion + 1]atomic.Int64 // keys by LayoutInfo.RDBVersion, unless that is 0
	inUse        atomic.Int32                    // slots that hold keys
	occupied     [Slots / 64]atomic.Uint64       // a bit for each slot that holds keys; read without locks

	upcoming    atomic.Pointer[upcoming]         // nil until a big slot has keys that expire
	groupExpire [Slots / groupSlots]atomic.Int64 // at most the least nextExpire of the group's slots; 0: none has one

	lastTTL atomic.Pointer[ttlEstimate]

	tags tagIndex
}

type slot struct {
	dict       ds.Dict
	n          atomic.Int32 // keys; the dict's length for readers without the lock
	volatile   atomic.Int32 // keys with an expiry
	nextExpire atomic.Int64 // no key expires before this time; 0: none ever does
}

func (db *DB) slot(i uint16) *slot { return &db.table[i] }

// Store returns the store that db belongs to.
func (db *DB) Store() *Store { return db.st }

// Index returns the number by which SELECT knows the database.
func (db *DB) Index() int { return db.index }

// Find points o at key and reports whether it exists. An expired key exists
// until someone deletes it.
func (db *DB) Find(slot uint16, hash uint64, key []byte, o *Obj) bool {
	var p ds.Probe
	for db.slot(slot).dict.Probe(db.st.Heap, hash, &p); p.Next(); {
		o.open(db, slot, hash, p.Ref())
		if bytes.Equal(o.rec[o.keyOff:o.valOff], key) {
			return true
		}
	}
	o.rec = nil
	return false
}

// Create makes a record for a key that does not exist and points o at it. The
// n bytes of the inline value are undefined.
func (db *DB) Create(slot uint16, hash uint64, key []byte, id LayoutID, n int, expireAt int64, second uint32, o *Obj) []byte {
	if id.Type() == String && n >= apartFrom {
		db.create(slot, hash, key, id, apartBytes, true, expireAt, second, o)
		o.setApart(db.st.Heap.Alloc(StripeOf(slot), n, mem.Records), n)
		return o.Bytes()
	}
	db.create(slot, hash, key, id, n, n >= longValue, expireAt, second, o)
	return o.Bytes()
}

func (db *DB) create(slot uint16, hash uint64, key []byte, id LayoutID, n int, long bool, expireAt int64, second uint32, o *Obj) {
	size := headerLen(len(key), expireAt != 0, long) + len(key) + n
	ref := db.st.Heap.Alloc(StripeOf(slot), size, mem.Records)
	o.write(db, slot, hash, ref, key, id, n, long, expireAt, db.firstAccess(second))
	s := db.slot(slot)
	if s.dict.Len() == 0 {
		db.occupied[slot>>6].Or(1 << (slot & 63))
		db.inUse.Add(1)
	}
	s.dict.Insert(db.st.arena(slot), hash, ref, o.sweepable(), keyHash)
	db.countLayout(o.Layout(), 1)
	if expireAt == 0 {
		db.addKey(slot)
		return
	}
	db.addKeys(slot, 1, 1)
	db.noteKeyExpire(slot, hash, expireAt)
}

// Delete removes the record that o is on. o is on no key afterwards. Memory of a
// big value is freed here or in the background, as Store.SetLazyDelete says.
func (db *DB) Delete(o *Obj) { db.DeleteIn(o, db.st.lazyDelete.Load()) }

// DeleteIn is Delete, but the caller decides whether a big value's memory is freed in the
// background.
func (db *DB) DeleteIn(o *Obj, background bool) {
	db.beforeWrite(o)
	o.release(background)
	o.freeCompressed()
	o.freeApart()
	db.drop(o)
}

// MoveTo renames the record that o is on, or moves it to another database. Layout,
// value, expiry, mark and access field go along; memory that the value owns stays
// where it is. The new key must not exist, and the caller holds the locks of both slots.
// o is on no key afterwards, to is on the new one.
func (db *DB) MoveTo(o *Obj, dst *DB, slot uint16, hash uint64, key []byte, to *Obj) {
	if dst == db {
		db.WriteKey(o)
	} else {
		db.Write(o) // each database has its own dictionaries
	}
	inline := o.rec[o.valOff:]
	dst.create(slot, hash, key, o.Layout(), len(inline), o.valLen() >= longValue, o.ExpireAt(), 0, to)
	copy(to.rec[to.valOff:], inline)
	to.rec[offFlags] |= o.rec[offFlags] & flagCompressed
	if ref := o.apart(); ref != 0 {
		to.setApart(ref, o.valLen())
	}
	to.setAccess(o.Access())
	to.SetNoEvict(o.NoEvict())
	to.NoteFieldTime()
	o.Unindex()
	to.Index()
	if o.rec[offFlags]&flagReading != 0 {
		to.rec[offFlags] |= flagReading
		db.st.snap.moved(o.ref, to)
	}
	db.drop(o)
}

// drop removes the record that o is on from the index and frees it, but not what its
// value owns.
func (db *DB) drop(o *Obj) {
	s := db.slot(o.slot)
	if o.rec[offFlags]&flagExpire == 0 {
		db.addKeys(o.slot, -1, 0)
	} else {
		db.addKeys(o.slot, -1, -1)
		if s.volatile.Load() == 0 && db.withFieldTTL.Load() == 0 {
			db.setUpcoming(o.slot, nil, 0)
		}
	}
	db.countLayout(o.Layout(), -1)
	o.countNoEvict(-1)
	a := db.st.arena(o.slot) // the index has no part in a reading of the value
	s.dict.Remove(a, o.hash, o.ref, keyHash)
	a.Free(a.Shard, o.ref, mem.Records)
	if s.dict.Len() == 0 {
		db.occupied[o.slot>>6].And(^uint64(1 << (o.slot & 63)))
		db.inUse.Add(-1)
	}
	o.rec = nil
}

// Write declares that the record which o is on is about to change. Whoever changes an
// existing record must call Write or Delete first: this keeps snapshots exact.
// A compressed record is expanded, and so moves.
func (db *DB) Write(o *Obj) {
	if db.st.snap.cur.Load() != nil || o.rec[offFlags]&(flagReading|flagCompressed) != 0 {
		db.beforeWrite(o)
		o.Expand()
	}
}

// WriteKey is Write for a change of only the key's name or expiry. A compressed record stays so. The value of one
// on the disk may also be replaced with Reset or ResetExpire.
func (db *DB) WriteKey(o *Obj) { db.beforeWrite(o) }

// WriteDependsOn declares that a write command has read the record which o is on. A snapshot
// of some slots is applied together with the commands that follow its cut, so it has to
// deliver the record before a command that reads it, as the source of a COPY for example.
func (db *DB) WriteDependsOn(o *Obj) {
	if s := db.st.snap.cur.Load(); s != nil && s.slots != nil {
		db.beforeWrite(o)
	}
}

// SlotLen returns the number of keys in a slot, expired ones included. It needs
// no lock; without it the answer may be a moment old.
func (db *DB) SlotLen(slot uint16) int { return int(db.slot(slot).n.Load()) }

// Keys returns the number of keys of the database, without locks.
func (db *DB) Keys() (n int) {
	if db.Empty() {
		return 0 // there may be thousands of databases
	}
	for i := range db.occupied {
		for word := db.occupied[i].Load(); word != 0; word &= word - 1 {
			n += db.SlotLen(uint16(64*i + trailingZeros(word)))
		}
	}
	return n
}

// Len returns the number of keys and of keys with an expiry, at one instant. It takes the
// global lock unless the caller holds it already (global).
func (db *DB) Len(global bool) (keys, volatile int) {
	if !global { // slot by slot, a key that is being renamed could count twice or not at all
		db.st.LockGlobal()
		defer db.st.UnlockGlobal()
	}
	return db.Keys(), db.Expiring()
}

// NextOccupied returns the first slot at or after slot that holds keys, or
// Slots. It needs no lock; its answer may be stale.
func (db *DB) NextOccupied(slot int) int {
	if db.Empty() {
		return Slots // there may be thousands of databases
	}
	for slot < Slots {
		word := db.occupied[slot>>6].Load() >> (slot & 63)
		if word != 0 {
			return slot + trailingZeros(word)
		}
		slot = (slot | 63) + 1
	}
	return Slots
}

// Expiring returns the number of keys with an expiry, without locks. It reads every slot; Counts is cheaper.
func (db *DB) Expiring() (n int) {
	for slot := db.NextOccupied(0); slot < Slots; slot = db.NextOccupied(slot + 1) {
		n += int(db.slot(uint16(slot)).volatile.Load())
	}
	return n
}

// HashesWithTTL returns the number of hashes and sets with elements that expire, without locks.
func (db *DB) HashesWithTTL() int { return int(db.withFieldTTL.Load()) }

// countLayout adds n to the counts that the database keeps of some layouts.
func (db *DB) countLayout(id LayoutID, n int64) {
	if db.st.traits[id]&(elementsExpire|needsRDBVersion) != 0 {
		db.countSpecial(id, n)
	}
}

func (db *DB) countSpecial(id LayoutID, n int64) {
	if db.st.traits[id]&elementsExpire != 0 {
		db.withFieldTTL.Add(n)
	}
	if db.st.traits[id]&needsRDBVersion != 0 {
		db.byRDBVersion[db.st.Types.layouts[id].Info().RDBVersion].Add(n)
	}
}

// maxRDBVersion bounds LayoutInfo.RDBVersion.
const maxRDBVersion = 19

// RDBVersion returns the highest LayoutInfo.RDBVersion of the database's keys, or the one that their marks need.
func (db *DB) RDBVersion() int {
	v := maxRDBVersion
	for v > 0 && db.byRDBVersion[v].Load() == 0 {
		v--
	}
	if db.NoEvictKeys() > 0 {
		return max(v, NoEvictRDBVersion)
	}
	return v
}

// Empty reports whether no slot holds a key. It needs no lock; its answer may
// be stale.
func (db *DB) Empty() bool { return db.inUse.Load() == 0 }

// Clear removes every key and returns how many there were. With async the memory is freed
// in the background, or when a snapshot that needs it ends. A snapshot of some slots is
// aborted, since their keys and later changes to them travel together. The caller holds
// the global lock.
func (db *DB) Clear(async bool) int {
	db.Compressor().Reset()
	if db.Empty() {
		return 0
	}
	var old []slotIndex
	for i := db.NextOccupied(0); i < Slots; i = db.NextOccupied(i + 1) {
		old = append(old, slotIndex{uint16(i), db.slot(uint16(i)).dict})
	}
	n, kept := countKeys(old), false
	if snap := db.st.snap.cur.Load(); snap != nil && snap.slots != nil {
		db.st.AbortSnapshot("the data set was flushed")
	} else if snap != nil {
		kept = snap.keep(db, old)
	}
	// A snapshot that has taken old frees it when it ends, which may be at any time.
	for i := db.NextOccupied(0); i < Slots; i = db.NextOccupied(i + 1) {
		s := db.slot(uint16(i))
		s.dict = ds.Dict{}
		db.addKeys(uint16(i), -s.n.Load(), -s.volatile.Load())
		s.nextExpire.Store(0)
	}
	db.withFieldTTL.Store(0)
	db.noEvict.Store(0)
	db.upcoming.Store(nil)
	db.lastTTL.Store(nil)
	db.tags.clear(db.st.arena(0))
	for i := range db.byRDBVersion {
		db.byRDBVersion[i].Store(0)
	}
	for i := range db.occupied {
		if db.occupied[i].Load() != 0 {
			db.occupied[i].Store(0)
		}
	}
	db.inUse.Store(0)
	if !kept {
		db.st.lazy.freeSlots(old, n, async)
	}
	return n
}

// slotIndex is the index of a slot, taken out of its database.
type slotIndex struct {
	slot uint16
	dict ds.Dict
}

// ClearSlot removes every key of one slot, calling before for each. While it does so, the
// index still has keys that are gone, so before must not look any up.
func (db *DB) ClearSlot(slot uint16, before func(o *Obj)) int {
	s := db.slot(slot)
	n := s.dict.Len()
	if n == 0 {
		return 0
	}
	h, a := db.st.Heap, db.st.arena(slot)
	var buf [64]mem.Ref
	var o Obj
	for pos := uint64(0); ; {
		var refs []mem.Ref
		refs, pos = db.refs(slot, pos, buf[:0])
		for _, ref := range refs {
			o.open(db, slot, 0, ref)
			if before != nil {
				before(&o)
			}
			db.beforeWrite(&o)
			db.countLayout(o.Layout(), -1)
			o.countNoEvict(-1)
			o.release(true)
			o.freeCompressed()
			o.freeApart()
			h.Free(a.Shard, ref, mem.Records)
		}
		if pos == 0 {
			break
		}
	}
	db.freeIndex(slot)
	return n
}

// freeIndex makes an occupied slot empty, after its records were freed or moved.
func (db *DB) freeIndex(slot uint16) {
	s := db.slot(slot)
	s.dict.Free(db.st.arena(slot))
	db.addKeys(slot, -s.n.Load(), -s.volatile.Load())
	db.setUpcoming(slot, nil, 0)
	db.occupied[slot>>6].And(^uint64(1 << (slot & 63)))
	db.inUse.Add(-1)
}

// openRef points o at a record, given only its reference.
func (db *DB) openRef(slot uint16, ref mem.Ref, o *Obj) {
	o.open(db, slot, 0, ref)
	o.hash = Hash(o.Key())
}
