package ds

import "github.com/skeindb/skein/internal/data/mem"

// Arena is the memory an encoding lives in: the heap, and the allocation hint
// of the slot whose lock the caller holds. It is passed by value.
//
// A handle on a value is an Arena and a pointer to its header. It must not grow: the compiler keeps
// up to four words in registers, and copies anything larger through memory for every method.
type Arena struct {
	*mem.Heap
	Shard   int
	Reading *Reading // reads the value in pieces and must hear of changes; nil: none
}
