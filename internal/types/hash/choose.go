package hash

import (
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/fieldnames"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/hash/row"
)

// The layout of a hash follows from its own content and from the encoding that Redis would give it, never from other
// keys. One exception keeps maps and counters fast: a hash starts to share its names only when it is loaded, gets several
// fields from one command, or is repacked later (repack.go), and stops if it servesAsMap. So a load only ever shares more.
//
//	Redis's encoding   shared names   own names           fields expire
//	listpack           shared         listpack            listpackTTL
//	hashtable          sharedSorted   packed, hashtable   packedTTL, hashtableTTL
//
// A table has no order, so sharedSorted sorts its names, and hashes share them in whatever order they were written.
const (
	// With fewer names, a list that nobody shares would cost more than names in the record.
	// Both encodings have the same minimum, because a load can change the encoding.
	minSharedFields, minSharedNameBytes = 6, 32
	// These bound the work of adding a field, which copies the hash.
	maxSharedFields, maxSharedBytes = 512, 16 << 10
	// Within these, searching a block is about as fast as a table.
	maxSortedFields, maxPackedBytes = 64, 4 << 10
	// MaxPackedFields is such a limit for any names. A hash with so few fields can move to the disk even if its values are long.
	MaxPackedFields = 16

	// A name with this many digits is taken for an ID, a date or an address.
	idDigits = 6
)

func isShared(id store.LayoutID) bool { return id == shared || id == sharedSorted }

// isPairs and isTriplets report whether a layout is a listpack with two or three elements for each field.
func isPairs(id store.LayoutID) bool    { return id == listpack || id == packed }
func isTriplets(id store.LayoutID) bool { return id == listpackTTL || id == packedTTL }

// layoutFor returns the layout for a draft, which is sorted if Redis would use a table. recordNames says that all
// its names pass isRecordName.
func layoutFor(d *row.Draft, recordNames bool, maxEntries int) store.LayoutID {
	n, size := d.Len(), d.ContentBytes()
	shares := recordNames && enoughNames(n, len(d.Names.Text))
	switch {
	case n > maxEntries:
		return hashtable
	case !d.Sorted() && shares && n <= maxSharedFields && size <= maxSharedBytes:
		return shared
	case !d.Sorted():
		return listpack
	case shares && n <= maxSortedFields && size <= maxPackedBytes:
		return sharedSorted
	case fitsPacked(n, size):
		return packed
	}
	return hashtable
}

func enoughNames(fields, bytes int) bool {
	return fields >= minSharedFields && bytes >= minSharedNameBytes
}

// isLongMapEntry reports whether a field belongs to a map of long values. That is a table, because each change
// would copy its block.
func isLongMapEntry(name, value []byte, maxShort int) bool {
	return max(len(name), len(value)) > maxShort && !isRecordName(name)
}

func fitsPacked(fields, bytes int) bool { return fields <= MaxPackedFields && bytes <= maxPackedBytes }

// isRecordName reports whether a name may be shared. Numbers and IDs are the names of hashes that serve as maps or
// counters. Those change all the time and seldom repeat, so sharing would only make them slower.
func isRecordName(name []byte) bool {
	if len(name) > fieldnames.MaxNameBytes {
		return false
	}
	digits := 0
	for _, b := range name {
		digits += int((uint32(b-'0') - 10) >> 31) // 1 for a digit, without a branch
	}
	if digits > 0 && digits >= len(name)-1 {
		if _, isNumber := ds.ParseInt(name); isNumber {
			return false
		}
	}
	return digits < idDigits
}

// recordNameBytes returns the size of the names in a listpack of pairs. ok says that all of them pass isRecordName,
// and that the listpack is small enough for a draft.
func recordNameBytes(lp ds.LP) (size int, ok bool) {
	if len(lp) > ds.LPEmptySize+maxSharedBytes+maxSharedFields*row.MaxListpackOverhead || lp.Count() > 2*maxSharedFields {
		return 0, false
	}
	for off := ds.LPHeader; off < lp.End(); off = lp.After(lp.After(off)) {
		name := lp.Get(off)
		if name.IsInt || !isRecordName(name.Str) {
			return 0, false
		}
		size += len(name.Str)
	}
	return size, true
}

// mayShare reports whether the names in a listpack of pairs qualify for sharing.
func mayShare(lp ds.LP) bool {
	if lp.Count() < 2*minSharedFields {
		return false
	}
	size, ok := recordNameBytes(lp)
	return ok && size >= minSharedNameBytes
}

// saving estimates how many more bytes a hash takes in the layout that is named like its encoding. nameBytes is the size
// of its shared names.
func saving(id store.LayoutID, fields, nameBytes int) int {
	const bucketBytes, bucketFields, timeTreeBytes = 64, 7, 88
	table := ds.TableHeader + (fields+bucketFields-1)/bucketFields*bucketBytes
	switch id {
	case shared:
		return nameBytes + 3*fields + 2
	case sharedSorted:
		return nameBytes + 3*fields + table
	case packed:
		return table
	case packedTTL:
		return table + timeTreeBytes + 16*fields
	}
	return 0
}
