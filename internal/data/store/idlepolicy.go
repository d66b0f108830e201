package store

import (
	"math/rand/v2"
	"sync/atomic"

	"github.com/skeindb/skein/internal/data/compress"
)

// A background walk compresses the records of idle keys (package recompress), and a load compresses all. A use leaves a
// record compressed, so that a scan needs no memory, unless there is room for it and one of these holds:
//
//   - It is the one use in usesPerExpansion that chance picks. So keys that are in use become plain before long.
//   - The key is hot: it has had hotUses uses in this minute, with few of other compressed keys in between. A hot key gets more of the room.
const (
	usesPerExpansion = 32
	hotUses          = 16
)

// idleRecords is the state of compress-idle-after.
type idleRecords struct {
	afterSec atomic.Int64
	check    *copyCheck // nil except in tests

	_             [64]byte // the fields below change often
	room, hotRoom atomic.Int64
	values, saved atomic.Int64
	keptShort     atomic.Int64
	uses          useCounts
}

// useCounts counts the recent uses of a few compressed keys. Each entry has a count in its low byte, and else bits of
// its key's hash and of the minute. Updates that race may be lost.
type useCounts [4096]atomic.Uint64

// add counts a use, and reports whether it makes the key hot. A key takes another one's entry only now and then, so
// that two hot keys do not keep each other from getting there.
func (u *useCounts) add(keyHash uint64, second uint32) (hot bool) {
	entry, tag := &u[keyHash%uint64(len(u))], (keyHash>>8+uint64(second/60))<<8
	switch old := entry.Load(); {
	case old == tag+hotUses-1:
		entry.Store(0)
		return true
	case old&^0xff == tag:
		entry.Store(old + 1)
	case old == 0 || rand.IntN(hotUses) == 0:
		entry.Store(tag + 1)
	}
	return false
}

func (r *idleRecords) count(form []byte, n int64) {
	r.values.Add(n)
	r.saved.Add(n * int64(compress.Len(form)-len(form)))
}

// SetIdleAfter sets for how many seconds a key must be unused to count as idle, 0 for never. It changes no record.
func (st *Store) SetIdleAfter(seconds int64) {
	st.idle.afterSec.Store(seconds)
	st.UpdateDictionaries()
}

// IdleAfter returns what SetIdleAfter has set.
func (st *Store) IdleAfter() (seconds int64) { return st.idle.afterSec.Load() }

// CompressesIdle reports whether the records of idle keys are to be compressed.
func (st *Store) CompressesIdle() bool { return st.IdleAfter() != 0 || st.idle.check != nil }

// SetRoomToExpand sets by how many bytes expanded records may grow from now on, and by how many if they are hot.
func (st *Store) SetRoomToExpand(bytes, hotBytes int64) {
	st.idle.room.Store(bytes)
	st.idle.hotRoom.Store(hotBytes)
}

// RenewRoomToExpand is SetRoomToExpand with the results of measure. A room that is used or set meanwhile stays as it
// is, because the measurement would grant the same memory again.
func (st *Store) RenewRoomToExpand(measure func() (bytes, hotBytes int64)) {
	was, wasHot := st.idle.room.Load(), st.idle.hotRoom.Load()
	bytes, hotBytes := measure()
	st.idle.room.CompareAndSwap(was, bytes)
	st.idle.hotRoom.CompareAndSwap(wasHot, hotBytes)
}

// RoomToExpand returns how much of the first of those is left.
func (st *Store) RoomToExpand() (bytes int64) { return st.idle.room.Load() }

// IdleStats describes the compressed records.
type IdleStats struct {
	Values int64
	Saved  int64 // bytes by which they are shorter than the plain ones
	// KeptShort counts the times that a key which is in use has stayed compressed for lack of room.
	KeptShort int64
}

// IdleStats returns the present counts.
func (st *Store) IdleStats() IdleStats {
	return IdleStats{st.idle.values.Load(), st.idle.saved.Load(), st.idle.keptShort.Load()}
}

// UnusedSeconds returns for how long the key has been unused at least, whatever the access field means. With AccessUses,
// that is known only in whole minutes. With AccessWrite, reads do not count.
func (o *Obj) UnusedSeconds(second uint32) int64 {
	const ahead = 60 // a command may have read the clock later than the caller
	if o.db.AccessKind() != AccessUses {
		return max(int64((o.IdleSeconds(second)+ahead)&maxIdleSec)-ahead, 0)
	}
	minutes := int64((second/60-o.Access()>>8+ahead)&0xffff) - ahead
	return max(minutes-1, 0) * 60
}

// EarnsExpansion counts a use of a compressed record, before its access is recorded. It reports whether the record
// should be plain from now on, and if so takes the room for that.
func (o *Obj) EarnsExpansion(second uint32) bool {
	r := &o.db.st.idle
	hot := r.uses.add(o.hash, second)
	switch {
	case r.check != nil:
		return false
	case !hot && rand.IntN(usesPerExpansion) != 0:
		return false
	case hot && o.takeRoom(&r.hotRoom):
		return true
	case !hot && o.takeRoom(&r.room):
		return true
	}

	if hot || o.UnusedSeconds(second) < r.afterSec.Load() {
		r.keptShort.Add(1)
	}
	return false
}

// ExpandIfRoom expands a compressed record if RoomToExpand allows it.
func (o *Obj) ExpandIfRoom() {
	if o.IsCompressed() && !o.OnDisk() && o.takeRoom(&o.db.st.idle.room) {
		o.TryExpand()
	}
}

// takeRoom reports whether one of the two rooms is enough to expand the record, and if so takes that from both.
func (o *Obj) takeRoom(room *atomic.Int64) bool {
	r := &o.db.st.idle
	growth := int64(o.db.st.Heap.SizeFor(int(o.ExpandedBytes())) - o.capacity())
	if room.Load() < growth {
		return false
	}
	r.room.Add(-growth)
	r.hotRoom.Add(-growth)
	return true
}
