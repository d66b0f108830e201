package hash

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/expiring"
)

// Repacking sorts a hash that looks like a table. Programs pair the replies of HKEYS and HVALS, so those commands and
// HGETALL list such a hash in the sorted order beforehand.

// mayBeReordered is true for each hash whose order Repack could change, and for few others. No setting has a part in it,
// so that a change of one leaves the order alone.
func mayBeReordered(o *store.Obj) bool {
	switch o.Layout() {
	case packed:
		return hashLen(o) <= maxSortedFields && mayShare(o.Bytes())
	case hashtable:
		fits, _ := tableFitsBlock(hashTable(o), maxRepackedMapEntry)
		return fits
	case hashtableTTL:
		fits, _ := ttlTableFitsBlock(ttlTable(o), maxRepackedMapEntry)
		return fits
	}
	return false
}

// eachAsRepacked is hashEach for a hash that mayBeReordered, in the order that Repack gives it.
func eachAsRepacked(c *command.Ctx, o *store.Obj, visit func(field, value ds.Elem) bool) {
	var l listing
	timed := o.Layout() == hashtableTTL
	if timed {
		ttlTable(o).Each(func(field, value []byte, at int64) bool {
			if !expiring.Hidden(c, at) {
				l.add(ds.Elem{Str: field}, ds.Elem{Str: value}, uint64(at-1)) // as in ttlpack.Sort
			}
			return true
		})
	} else {
		hashEach(c, o, func(field, value ds.Elem) bool {
			l.add(field, value, uint64(len(field.Str))) // as in a sorted draft
			return true
		})
	}
	if l.bytes <= maxPackedBytes { // a larger one keeps its layout
		l.sort(!timed)
	}

	for _, i := range l.order[:l.n] {
		if !visit(l.entries[i].field, l.entries[i].value) {
			return
		}
	}
}

// listing sorts the fields of a small hash without allocating.
type listing struct {
	n, bytes int
	order    [maxSortedFields]uint8
	entries  [maxSortedFields]struct {
		field, value ds.Elem
		rank         uint64
	}
}

func (l *listing) add(field, value ds.Elem, rank uint64) {
	e := &l.entries[l.n]
	e.field, e.value, e.rank = field, value, rank
	l.order[l.n] = uint8(l.n)
	l.n++
	l.bytes += len(field.Str) + len(value.Str)
}

// sort orders the entries by rank. Those with the same rank go by name, or else keep their order. It inserts each by
// bisection, which needs fewer comparisons than package slices.
func (l *listing) sort(byName bool) {
	for i := 1; i < l.n; i++ {
		e := &l.entries[i]
		low, high := 0, i
		for low < high {
			mid := (low + high) / 2
			other := &l.entries[l.order[mid]]
			if other.rank > e.rank || (other.rank == e.rank && byName && string(other.field.Str) > string(e.field.Str)) {
				high = mid
			} else {
				low = mid + 1
			}
		}
		copy(l.order[low+1:i+1], l.order[low:i])
		l.order[low] = uint8(i)
	}
}
