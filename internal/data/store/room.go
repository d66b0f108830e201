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

// Priority is the priority of a claim for room in the heap; see mem.Heap.Claim.
type Priority = mem.Priority

// The priorities, for packages that do not import mem.
const (
	Replaying = mem.Replaying
	Changing  = mem.Changing
	Growing   = mem.Growing
)
