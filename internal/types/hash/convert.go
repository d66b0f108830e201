package hash

import (
	"math"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/expiring/ttlpack"
	"github.com/skeindb/skein/internal/types/hash/row"
)

// Changes of layout. They keep the store's sum of savings exact: Obj.Reset takes the old value out of it.

func openRow(o *store.Obj, r *row.Row) { r.Open(o.DB().Store().Heap, o.Bytes()) }

func addSaved(o *store.Obj, bytes int) {
	if bytes != 0 {
		o.DB().Store().Names.AddSaved(o.Arena(), bytes)
	}
}

// countFields must be called after a listpack has gained so many fields, or lost them if added is negative.
func countFields(o *store.Obj, added int) {
	if id := o.Layout(); id == packed || id == packedTTL {
		n := hashLen(o)
		addSaved(o, saving(id, n, 0)-saving(id, n-added, 0))
	}
}

// relabel changes from one listpack layout to another. The hash has n fields.
func relabel(o *store.Obj, id store.LayoutID, n int) {
	addSaved(o, saving(id, n, 0)-saving(o.Layout(), n, 0))
	o.SetLayout(id)
}

// draftOf returns a draft of a hash that is shared, or whose listpack has passed recordNameBytes.
func draftOf(o *store.Obj, sorted bool) *row.Draft {
	d := row.NewDraft(sorted)
	if isPairs(o.Layout()) {
		d.LoadListpack(o.Bytes())
		return d
	}
	var r row.Row
	openRow(o, &r)
	d.LoadRow(&r, o.Layout() == sharedSorted)
	return d
}

// storeDraft replaces the hash by a draft, in the given layout.
func storeDraft(o *store.Obj, d *row.Draft, id store.LayoutID) {
	was := o.Layout()
	writeDraft(o, d, id, func(size int) []byte { return o.Reset(id, size) })
	if id != was {
		o.Shrink()
	}
}

// writeDraft writes a draft to the inline value that place returns, on which o is afterwards.
func writeDraft(o *store.Obj, d *row.Draft, id store.LayoutID, place func(size int) []byte) {
	switch {
	case isShared(id):
		v := place(d.Size())
		d.Encode(v, o.DB().Store().Names.Acquire(o.Arena(), d.Names, nil))
	case isPairs(id):
		lp := d.Listpack(&d.Row)
		copy(place(len(lp)), lp)
	default:
		header := place(ds.TableHeader)
		fillTable(ds.InitTable(o.Arena(), header), d)
	}
	addSaved(o, saving(id, d.Len(), len(d.Names.Text)))
}

func fillTable(t ds.Table, d *row.Draft) {
	t.Reserve(d.Len())
	var digits [20]byte
	for field, value := range d.Each {
		t.Set(field, value.Text(digits[:]))
	}
}

// share makes a listpack of pairs share its names, if it qualifies. It leaves other layouts alone.
func share(o *store.Obj) {
	if !isPairs(o.Layout()) || !mayShare(o.Bytes()) || o.Arena().Exhausted() {
		return
	}
	d := draftOf(o, o.Layout() == packed)
	defer d.Release()
	if id := layoutFor(d, true, math.MaxInt); isShared(id) {
		storeDraft(o, d, id)
	}
}

// unshare gives a hash its own names, if it shares them.
func unshare(o *store.Obj) {
	if isShared(o.Layout()) {
		d := draftOf(o, o.Layout() == sharedSorted)
		storeDraft(o, d, layoutFor(d, false, math.MaxInt))
		d.Release()
	}
}

// hashConvert turns a listpack, with or without times, into a table with room for n fields.
func hashConvert(o *store.Obj, n int) {
	var header [ds.TTLTableHeader]byte
	var digits [2][20]byte
	t, timed := ds.InitTTLTable(o.Arena(), header[:]), o.FieldsExpire()
	t.Reserve(n)
	for it := ds.LP(o.Bytes()).Iter(); it.Next(); {
		field := it.Elem().Text(digits[0][:])
		it.Next()
		value := it.Elem().Text(digits[1][:])
		if timed {
			it.Next()
			t.Set(field, value, it.Elem().Int)
		} else {
			t.Table.Set(field, value)
		}
	}

	if timed {
		copy(o.Reset(hashtableTTL, ds.TTLTableHeader), header[:])
	} else {
		copy(o.Reset(hashtable, ds.TableHeader), header[:])
	}
}

// hashTimed gives a hash a layout in which fields may expire. The caller must then add a field that does.
func hashTimed(o *store.Obj) {
	unshare(o)
	switch o.Layout() {
	case hashtable:
		clear(o.Resize(ds.TTLTableHeader)[ds.TableHeader:])
		o.SetLayout(hashtableTTL)
		return
	case packed:
		relabel(o, packedTTL, hashLen(o))
	default:
		o.SetLayout(listpackTTL)
	}
	ttlpack.AddTimes(o)
}

// settleFields gives a hash whose fields no longer expire the layout of an ordinary hash.
func settleFields(o *store.Obj) {
	if !o.FieldsExpire() || o.FieldTime() != 0 {
		return
	}
	switch o.Layout() {
	case hashtableTTL:
		o.SetLayout(hashtable)
		o.Resize(ds.TableHeader) // the tree is empty and has no memory
		return
	case packedTTL:
		relabel(o, packed, hashLen(o))
	default:
		o.SetLayout(listpack)
	}
	ttlpack.DropTimes(o)
}
