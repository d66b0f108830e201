package hash

import (
	"math"
	"slices"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/fieldnames"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/hash/row"
)

// Setting and deleting fields of a hash that shares its names. One field is changed in place, and more in a draft.

// setShared is setPairs for such a hash. Overwriting values leaves the table of names alone.
func setShared(c *command.Ctx, o *store.Obj, pairs [][]byte) (added int) {
	sorted, maxFields, maxBytes := o.Layout() == sharedSorted, maxSharedFields, maxSharedBytes
	if sorted {
		maxFields, maxBytes = maxSortedFields, maxPackedBytes
	}
	table, maxFields := sorted || needsTable(c, pairs), min(maxFields, c.Limits().HashEntries)

	for ; table == sorted && len(pairs) > 0; pairs = pairs[2:] {
		var r row.Row
		openRow(o, &r)
		field, value := pairs[0], pairs[1]
		i, _ := r.Names.Index(field)
		if i < 0 && len(pairs) == 2 && servesAsMap(o) {
			unshare(o)
			markMap(o)
			return int(command.BoolInt(setOwn(c, o, field, value, 0)))
		}
		if i < 0 && len(pairs) == 2 && r.Len() < maxFields && r.Fits(field, value, maxBytes) && isRecordName(field) {
			insertShared(o, &r, field, value)
			return 1
		}
		if i < 0 || r.Len() > maxFields || !r.Replace(o, i, value, maxBytes) {
			break
		}
	}

	switch {
	case len(pairs) == 0:
		return 0
	case fitsDraft(c, pairs, table):
		return setByDraft(c, o, pairs, table)
	}
	unshare(o)
	added = setUnshared(c, o, pairs)
	share(o)
	return added
}

func insertShared(o *store.Obj, r *row.Row, field, value []byte) {
	d, old := row.NewDraft(false), r.Names
	r.Insert(o, field, value, o.Layout() == sharedSorted, &d.Names)
	changeNames(o, old, d.Names)
	d.Release()
}

// deleteOneShared is hashDelete for such a hash.
func deleteOneShared(o *store.Obj, field []byte) (deleted bool) {
	var r row.Row
	openRow(o, &r)
	i, at := r.Names.Index(field)
	if i < 0 {
		return false
	}
	if !enoughNames(r.Len()-1, len(r.Names.Text)-len(field)) || servesAsMap(o) {
		d := draftOf(o, o.Layout() == sharedSorted)
		d.Delete(field)
		storeDraft(o, d, layoutFor(d, false, math.MaxInt))
		d.Release()
		markMap(o)
		return true
	}

	d, old := row.NewDraft(false), r.Names
	r.Remove(o, i, at, &d.Names)
	changeNames(o, old, d.Names)
	d.Release()
	return true
}

// deleteShared is deleteFields for such a hash.
func deleteShared(o *store.Obj, fields [][]byte, gone func(i int)) {
	var r row.Row
	openRow(o, &r)
	first := slices.IndexFunc(fields, func(field []byte) bool {
		i, _ := r.Names.Index(field)
		return i >= 0
	})
	if first < 0 {
		return
	}

	d := draftOf(o, o.Layout() == sharedSorted)
	defer d.Release()
	for i := first; i < len(fields); i++ {
		if d.Delete(fields[i]) {
			gone(i)
		}
	}
	storeDraft(o, d, layoutFor(d, true, math.MaxInt))
}

// changeNames exchanges the list of a row that has been changed in place.
func changeNames(o *store.Obj, old, names fieldnames.List) {
	table, a, v, id := o.DB().Store().Names, o.Arena(), o.Bytes(), o.Layout()
	table.AddSaved(a, saving(id, len(names.Lens), len(names.Text))-saving(id, len(old.Lens), len(old.Text)))

	ref, misses := table.Acquire(a, names, nil), row.Misses(v)
	if len(names.Lens) < len(old.Lens) {
		misses++
	}
	table.Release(a, row.Ref(v))
	row.SetRef(v, ref)
	if table.References(ref) == 1 {
		row.SetMisses(v, misses)
	}
}

// servesAsMap reports whether a hash keeps losing fields, or was repacked, while no other has its names. It is faster with its own
// names, and about as large. Additions do not count, because jobs get many, and a long row takes them faster than a listpack.
func servesAsMap(o *store.Obj) bool {
	v := o.Bytes()
	return row.Misses(v) == row.MaxMisses && o.DB().Store().Names.References(row.Ref(v)) == 1
}
