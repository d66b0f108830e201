package store

import (
	"errors"

	"github.com/skeindb/skein/internal/data/mem"
)

// ErrFull is the error for data that the store has no room for.
var ErrFull = errors.New("the data needs more memory than memory-reserve gives")

// Full reports whether nothing may be added any more. Commands of clients are refused
// long before that; loading and the primary's stream check it.
func (st *Store) Full() bool { return st.Heap.Full() }

// NodeBound returns the size of the largest allocation that a write to a key may have to copy,
// for mem.Heap.ClaimWithin: an index, or a part of a large collection. The caller holds
// the slot's lock.
func (db *DB) NodeBound(slot uint16, hash uint64, key []byte, scratch *Obj) int64 {
	bound := max(int64(db.slot(slot).dict.MemUsed(db.st.Heap)), db.tags.largest(db.Keys))
	if db.Find(slot, hash, key, scratch) && scratch.Type() != String {
		bound = max(bound, int64(scratch.MemUsed()))
	}
	return bound
}

// Priority is the priority of a claim for room in the heap; see mem.Heap.Claim.
type Priority = mem.Priority

// The priorities, for packages that do not import mem.
const (
	Replaying = mem.Replaying
	Changing  = mem.Changing
	Growing   = mem.Growing
)
