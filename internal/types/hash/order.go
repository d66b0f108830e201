package hash

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
)

// Repacking sorts a hash that looks like a table. Programs pair the replies of HKEYS and HVALS, so those commands and
// HGETALL list such a hash in the sorted order beforehand.

// mayBeReordered is true for each hash whose order Repack could change, and for few others. Of a table, it looks at one name only.
func mayBeReordered(o *store.Obj) bool {
	switch o.Layout() {
	case packed:
		return hashLen(o) <= maxSortedFields && mayShare(o.Bytes())
	case hashtable:
		t := hashTable(o)
		if t.Len() > maxSortedFields || t.Marked() {
			return false
		}
		for first := range t.Each {
			return t.Len() <= maxPackedFields || isRecordName(first)
		}
	case hashtableTTL:
		return hashLen(o) <= maxPackedFields
	}
	return false
}

// eachAsRepacked is hashEach for a hash that mayBeReordered, in the order that Repack gives it.
func eachAsRepacked(c *command.Ctx, o *store.Obj, visit func(field, value ds.Elem) bool) {
	var l listing
	if o.Layout() == hashtableTTL {
		ttlTable(o).Each(func(field, value []byte, at int64) bool {
			if !hidden(c, at) {
				l.add(ds.Elem{Str: field}, ds.Elem{Str: value}, uint64(at-1), nil) // as in ttlpack.Sort
			}
			return true
		})
	} else {
		hashEach(c, o, func(field, value ds.Elem) bool {
			l.add(field, value, uint64(len(field.Str)), field.Str) // as in a sorted draft
			return true
		})
	}

	for _, i := range l.order[:l.n] {
		if !visit(l.entries[i].field, l.entries[i].value) {
			return
		}
	}
}

// listing sorts the fields of a small hash without allocating.
type listing struct {
	n       int
	order   [maxSortedFields]uint8
	entries [maxSortedFields]struct {
		field, value ds.Elem
		rank         uint64
	}
}

// add puts a field after those with a lower rank, and after those with the same rank whose names are not above tie.
// Without a tie, it goes after all with the same rank.
func (l *listing) add(field, value ds.Elem, rank uint64, tie []byte) {
	low, high := 0, l.n
	for low < high {
		mid := (low + high) / 2
		other := &l.entries[l.order[mid]]
		if other.rank > rank || (other.rank == rank && tie != nil && string(other.field.Str) > string(tie)) {
			high = mid
		} else {
			low = mid + 1
		}
	}
	copy(l.order[low+1:l.n+1], l.order[low:l.n])
	l.order[low] = uint8(l.n)

	e := &l.entries[l.n]
	e.field, e.value, e.rank = field, value, rank
	l.n++
}
