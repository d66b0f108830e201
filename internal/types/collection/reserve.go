package collection

import "github.com/skeindb/skein/internal/data/store"

// Reserve makes room in the record of a small collection for elements that are about to be added one by one, if the
// record would otherwise move several times. If it returns true, the caller calls o.Shrink afterwards.
func Reserve(o *store.Obj, elements [][]byte) bool {
	const minElements, overhead, maxBytes = 3, 3, 8 << 10
	if len(elements) < minElements || o.Impl().Info().OwnsMemory {
		return false
	}
	size, more := len(o.Bytes()), 0
	for _, e := range elements {
		more += len(e) + overhead
	}
	more = min(more, maxBytes)
	if more < size/8 {
		return false
	}

	o.Resize(size + more)
	o.Grow(size) // unlike Resize, this keeps the room
	return true
}
