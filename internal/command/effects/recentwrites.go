package effects

import (
	"math"
	"sync/atomic"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// The sizes of RecentWrites' table, as powers of two. A read also waits for the keys that share its bucket.
const (
	idleBuckets = 1 << 9  // 4 KiB, until a client reads a key; the stream finds them in the processor's cache
	readBuckets = 1 << 15 // 256 KiB; with 100 unconfirmed writes, one read in 300 waits for another key
)

// UnknownOffset stands for the last change to data that has not been matched with a primary's stream.
const UnknownOffset = math.MaxInt64

// RecentWrites tells a replica with safe writes how much of its primary's stream a read may show, and how much of the
// stream is confirmed. The stream records a write before its keys are unlocked, and clients ask under the locks of their keys.
// Only the goroutine that applies the stream may call Begin, Grow and NoteAll. The cores of a round record the same offset.
type RecentWrites struct {
	byHash atomic.Pointer[[]atomic.Int64] // where the last write to the keys of each bucket ends; nil before Begin
	read   atomic.Bool                    // a client has read a key
	all    atomic.Int64                   // any key may have changed up to here

	_         cacheLine
	confirmed atomic.Int64
	_         cacheLine
	last      atomic.Int64 // where the last write ends
}

// Forget is for a node whose data no longer follows the stream that it has applied. No read is confirmed until Begin.
func (w *RecentWrites) Forget() {
	w.Confirm(-1)
	w.NoteAll(UnknownOffset)
	w.byHash.Store(nil)
}

// Begin comes before a stream is applied. The data last changed at an offset. If the stream continues the last one,
// the record stays.
func (w *RecentWrites) Begin(changed int64) {
	if w.byHash.Load() == nil {
		w.byHash.Store(new(make([]atomic.Int64, idleBuckets)))
		w.NoteAll(changed)
	}
}

// NoteAll records that any key may have changed up to an offset.
func (w *RecentWrites) NoteAll(end int64) {
	w.all.Store(end)
	w.last.Store(end)
}

// Confirm records up to which offset no failover can undo the stream.
func (w *RecentWrites) Confirm(upTo int64) { w.confirmed.Store(upTo) }

// Confirmed returns that offset, and Last where the last write ends.
func (w *RecentWrites) Confirmed() int64 { return w.confirmed.Load() }
func (w *RecentWrites) Last() int64      { return w.last.Load() }

// IsConfirmed reports whether the stream is confirmed up to an offset.
func (w *RecentWrites) IsConfirmed(offset int64) bool { return offset <= w.confirmed.Load() }

// NoteCommand records a command of the stream that ends at an offset, before it runs.
func (w *RecentWrites) NoteCommand(c *command.Ctx, end int64) {
	switch {
	case c.Spec.Flags&(command.Write|command.ReplicatedRead|command.WritesCache) == 0:
	case len(c.Keys) == 0 || c.Spec.Flags&(command.Global|command.OwnLocks) != 0:
		w.NoteAll(end)
	default:
		for _, k := range c.Keys {
			w.noteKey(k.Hash, end)
		}
		setOffset(&w.last, end)
	}
}

// setOffset spares the other cores of a round a write to their cache line.
func setOffset(at *atomic.Int64, end int64) {
	if at.Load() != end {
		at.Store(end)
	}
}

// noteLinked records the keys that a command with command.Linked has changed without naming them.
func (w *RecentWrites) noteLinked(changes []command.Change, end int64) {
	for i := range changes {
		w.noteKey(store.Hash(changes[i].Key), end)
	}
}

func (w *RecentWrites) noteKey(hash uint64, end int64) {
	table := w.byHash.Load()
	if table == nil {
		return // Forget has marked all keys
	}
	setOffset(bucket(*table, hash), end)
}

// Grow makes the table larger if clients have begun to read. It comes before each batch or round.
func (w *RecentWrites) Grow() {
	old := w.byHash.Load()
	if old == nil || len(*old) >= readBuckets || !w.read.Load() {
		return
	}

	table := make([]atomic.Int64, readBuckets)
	for i := range table {
		table[i].Store(bucket(*old, uint64(i)).Load())
	}
	w.byHash.CompareAndSwap(old, &table)
}

// LastOf returns an offset after which none of the keys has changed.
func (w *RecentWrites) LastOf(keys []command.Key) int64 {
	if !w.read.Load() {
		w.read.Store(true)
	}
	table := w.byHash.Load()
	if table == nil {
		return UnknownOffset
	}

	offset := w.all.Load()
	for _, k := range keys {
		offset = max(offset, bucket(*table, k.Hash).Load())
	}
	return offset
}

func bucket(table []atomic.Int64, hash uint64) *atomic.Int64 {
	return &table[hash&uint64(len(table)-1)]
}
