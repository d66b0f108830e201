package hash

import (
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/fieldnames"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/expiring/ttlpack"
	"github.com/skeindb/skein/internal/types/hash/row"
)

// Commands leave a hash with its own names, or in a table, where a change would cost them time. These methods later give
// it the layout that a load would. A listpack keeps its order; a hash that looks like a table may get another (order.go).

var _, _, _ store.RepackingLayout = listpackLayout{}, tableLayout{}, tableTTLLayout{}

// Repack implements store.RepackingLayout, also for packedLayout.
func (listpackLayout) Repack(o *store.Obj, _ *store.Limits) {
	share(o)
	suspectMap(o)
}

// Repack implements store.RepackingLayout.
func (tableLayout) Repack(o *store.Obj, l *store.Limits) {
	t := hashTable(o)
	fits, recordNames := tableFitsBlock(t, min(l.HashValue, maxRepackedMapEntry))
	if !fits {
		return
	}

	d := row.NewDraft(true)
	defer d.Release()
	for field, value := range t.Each {
		d.Set(field, value)
	}
	if id := layoutFor(d, recordNames, l.HashEntries); id != hashtable {
		storeDraft(o, d, id)
		suspectMap(o)
	}
}

// Repack implements store.RepackingLayout.
func (tableTTLLayout) Repack(o *store.Obj, l *store.Limits) {
	t := ttlTable(o)
	n := t.Len()
	fits, size := ttlTableFitsBlock(t, min(l.HashValue, maxRepackedMapEntry))
	if !fits || n > l.HashEntries {
		return
	}

	const overhead = 3 * 10 // of a field, its value and its time
	block := ds.SliceBuf{B: make([]byte, 0, ds.LPEmptySize+size+n*overhead)}
	ds.LPInit(&block)
	t.Each(func(field, value []byte, at int64) bool {
		ttlpack.Append(&block, field, value, at)
		return true
	})
	if !fitsPacked(n, len(block.B)) {
		return
	}
	ttlpack.Sort(block.B)
	copy(o.Reset(packedTTL, len(block.B)), block.B)
	addSaved(o, saving(packedTTL, n, 0))
}

// maxRepackedMapEntry is the longest name or value with which a map is repacked, however high hash-max-listpack-value is.
const maxRepackedMapEntry = 64

// tableFitsBlock reports whether a table may become a block, and whether all its names pass isRecordName. It stops at the
// first field that rules a block out, which in a map is usually its first.
func tableFitsBlock(t ds.Table, maxShort int) (fits, recordNames bool) {
	n, size := t.Len(), 0
	if n > maxSortedFields || t.Marked() {
		return false, false
	}

	recordNames = true
	for field, value := range t.Each {
		size += len(field) + len(value)
		recordNames = recordNames && isRecordName(field)
		if size > maxPackedBytes {
			return false, false
		}
		if !recordNames && (n > MaxPackedFields || len(field) > fieldnames.MaxNameBytes || isLongMapEntry(field, value, maxShort)) {
			return false, false
		}
	}
	return true, recordNames
}

// ttlTableFitsBlock is tableFitsBlock for fields that expire. size is that of the names and values.
func ttlTableFitsBlock(t ds.TTLTable, maxShort int) (fits bool, size int) {
	if t.Len() > MaxPackedFields {
		return false, 0
	}

	fits = true
	t.Each(func(field, value []byte, at int64) bool {
		size += len(field) + len(value)
		// When only such entries are left, a load makes a table of them, which must not come as a surprise.
		lastingMapEntry := at == 0 && isLongMapEntry(field, value, maxShort)
		fits = size <= maxPackedBytes && !lastingMapEntry
		return fits
	})
	return fits, size
}

// suspectMap makes a hash that has just begun to share take back its names at the next change of them, unless another hash
// has come to use them (servesAsMap).
func suspectMap(o *store.Obj) {
	if isShared(o.Layout()) && o.DB().Store().Names.References(row.Ref(o.Bytes())) == 1 {
		row.SetMisses(o.Bytes(), row.MaxMisses)
	}
}

// markMap keeps a hash that has taken back its names from being repacked again, if it is a table. Each of its changes would undo that.
func markMap(o *store.Obj) {
	if o.Layout() == hashtable {
		hashTable(o).Mark()
	}
}

var _ store.PackingLayout = tableLayout{}

// PackedLen implements store.PackingLayout, for a table that is one only because of a few long values, such as an embedding.
// It leaves out those that Repack handles, or that would be listed in another order as a block (order.go).
func (tableLayout) PackedLen(a ds.Arena, v []byte) (size int) {
	t := ds.OpenTable(a, v)
	if t.Len() > MaxPackedFields || t.Marked() {
		return 0
	}

	recordNames := true
	for field, value := range t.Each {
		size += ds.LPSizeAtMost(field) + ds.LPSizeAtMost(value)
		recordNames = recordNames && isRecordName(field)
	}
	const slack = 2 * MaxPackedFields * (10 + 20) // of LPSizeAtMost, and of numbers, which a block does not keep as text
	if fits, _ := tableFitsBlock(t, maxRepackedMapEntry); fits || (recordNames && size <= maxPackedBytes+slack) {
		return 0
	}
	return ds.LPEmptySize + size
}

// Pack implements store.PackingLayout. The block may exceed maxPackedBytes; a write that adds to it makes it a table again.
func (l tableLayout) Pack(o *store.Obj) {
	t := hashTable(o)
	n, block := t.Len(), ds.SliceBuf{B: make([]byte, 0, l.PackedLen(o.Arena(), o.Bytes()))}
	ds.LPInit(&block)
	for field, value := range t.Each {
		ds.LPAppendPair(&block, field, value)
	}
	copy(o.Reset(packed, len(block.B)), block.B)
	addSaved(o, saving(packed, n, 0))
}
