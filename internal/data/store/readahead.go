package store

import (
	"encoding/binary"
	"slices"

	"github.com/skeindb/skein/internal/data/valuefile"
)

// This file finds the values on the disk that a command or a walk is about to read, so that it can wait for them without
// locks. All of it is only a hint.

// InMemory reports whether TouchAhead has seen that a key's record is plain. It takes no lock, so it may err.
func (db *DB) InMemory(k *Touch, key []byte) bool {
	rec := db.st.peekRecord(k.line, key)
	return rec != nil && rec[offFlags]&flagCompressed == 0
}

// peekRecord returns the memory from ref on if that seems to be the record of a key. ref may be stale, or 0.
func (st *Store) peekRecord(ref uint64, key []byte) []byte {
	const longestPeek = headSize + 8 + 4 + longKey + maxStubBytes
	region := st.Heap.Region()
	if ref == 0 || len(key) >= longKey || ref+longestPeek > uint64(len(region)) {
		return nil
	}
	rec := region[ref:]
	at := headerLen(len(key), rec[offFlags]&flagExpire != 0, rec[offValLen] == longValue)
	if int(rec[offKeyLen]) != len(key) || string(rec[at:at+len(key)]) != string(key) {
		return nil
	}
	return rec
}

// Need says when the value of a key is needed.
type Need uint8

// The needs.
const (
	NeedsValue       Need = iota
	NeedsForSnapshot      // the key is about to change, which a snapshot must not see
)

// AddAhead adds the value of a key if that is on the disk. The caller holds no locks, and does not wait for any.
func (db *DB) AddAhead(a *valuefile.Ahead, slot uint16, hash uint64, key []byte, need Need) {
	if db.Pin() != NoPin {
		slot = db.SlotOf(key)
	}
	if rec := db.peekKey(slot, hash, key); rec != nil {
		db.st.addPeeked(a, rec, len(key), need)
		return
	}

	if !db.st.TryLock(slot) {
		return
	}
	defer db.st.Unlock(slot)
	var o Obj
	if db.Find(slot, hash, key, &o) && o.OnDisk() && (need == NeedsValue || o.epoch() != db.st.snap.epoch) {
		a.Add(o.place())
	}
}

// peekKey is TouchAhead and peekRecord for one key.
func (db *DB) peekKey(slot uint16, hash uint64, key []byte) []byte {
	if raceEnabled {
		return nil
	}
	region, k := db.st.Heap.Region(), Touch{Hash: hash}
	k.aim(region, &db.slot(slot).dict)
	for range peekRounds {
		if k.peek(region, uint64(len(region))-128) {
			return db.st.peekRecord(k.line, key)
		}
	}
	return nil
}

// addPeeked is AddAhead for a record that may change meanwhile.
func (st *Store) addPeeked(a *valuefile.Ahead, rec []byte, keyLen int, need Need) {
	flags, epoch := rec[offFlags], binary.LittleEndian.Uint16(rec[offEpoch:])&epochMask
	if flags&flagCompressed == 0 || (need == NeedsForSnapshot && epoch == st.snap.epoch) {
		return
	}
	form := rec[headerLen(keyLen, flags&flagExpire != 0, rec[offValLen] == longValue)+keyLen+st.summaryBytes(LayoutID(rec[0])):]
	if isPlace(form) {
		a.Add(valuefile.Place(binary.BigEndian.Uint64(form)))
	}
}

// ExpiryReadsDisk reports whether deleting the key, or else its expired fields, needs a value that is on the disk.
func (o *Obj) ExpiryReadsDisk(now int64) bool {
	if !o.OnDisk() {
		return false
	}
	snapshot := o.db.st.snap.cur.Load()
	return !o.Expired(now) || (snapshot != nil && snapshot.lacks(o))
}

// Fetch is valuefile.File.Fetch for a value that is OnDisk.
func (o *Obj) Fetch(a *valuefile.Ahead) (ready bool) { return o.db.st.Disk().Fetch(a, o.place()) }

// A step of a walk ends after so many keys, or bytes of values on the disk.
const aheadKeys, aheadBytes = 64, 256 << 10

// Lookahead reads ahead for a walk over keys. The zero value is ready. It belongs to one goroutine.
type Lookahead struct {
	ahead valuefile.Ahead
	sc    scanner

	// The values in this part of a slot have been gathered.
	db   *DB
	slot uint16
	next [aheadKeys]uint64 // the positions within it
	n    int
}

// Gather finds the values on the disk that wants selects among the next keys of a slot, unless it has done so for pos
// already. If it returns true, the caller should call Read, best without the slot's lock, which it holds now.
func (l *Lookahead) Gather(db *DB, slot uint16, pos uint64, wants func(o *Obj) bool) bool {
	if !db.st.HasValuesOnDisk() || l.covers(db, slot, pos) {
		return false
	}

	bytes := 0
	visit := func(o *Obj) {
		if o.OnDisk() && wants(o) {
			l.ahead.Add(o.place())
			bytes += o.place().Len()
		}
	}
	l.db, l.slot, l.n, l.sc.n = db, slot, 0, 0
	for {
		l.next[l.n] = pos
		l.n++
		pos = db.scanStep(slot, pos, &l.sc, visit)
		if pos == 0 || l.sc.n >= aheadKeys || l.n == len(l.next) || bytes >= aheadBytes {
			return !l.ahead.Empty()
		}
	}
}

func (l *Lookahead) covers(db *DB, slot uint16, pos uint64) bool {
	return db == l.db && slot == l.slot && slices.Contains(l.next[:l.n], pos)
}

// Misses reports whether a step from pos on needs another Gather.
func (l *Lookahead) Misses(db *DB, slot uint16, pos uint64) bool {
	return db.st.HasValuesOnDisk() && !l.covers(db, slot, pos)
}

// Reset forgets what has been gathered, for a walk that may come to the same slot again.
func (l *Lookahead) Reset() { l.n = 0 }

// Read waits until the gathered values are in memory.
func (l *Lookahead) Read() { l.db.st.Disk().Walk(&l.ahead) }

// EachValue is EachKey for a visitor that reads all values.
func (db *DB) EachValue(visit func(o *Obj)) {
	var ahead Lookahead
	sc, all := new(scanner), func(*Obj) bool { return true }
	for slot := db.NextOccupied(0); slot < Slots; slot = db.NextOccupied(slot + 1) {
		for pos, more := uint64(0), true; more; more = pos != 0 {
			if ahead.Gather(db, uint16(slot), pos, all) {
				ahead.Read()
			}
			pos = db.scanStep(uint16(slot), pos, sc, visit)
		}
	}
}
