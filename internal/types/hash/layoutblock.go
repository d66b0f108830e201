package hash

import (
	"fmt"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/fieldnames"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
	"github.com/skeindb/skein/internal/types/expiring/ttlpack"
	"github.com/skeindb/skein/internal/types/hash/row"
)

// The layouts that Redis does not have (choose.go). To clients and in files they look like a listpack or a table.
// Each value counts in the store's sum of savings, so all of them need Free.

// sharedLayout is a row of values with a reference to its names: shared or sharedSorted.
type sharedLayout struct {
	store.Inline
	id    store.LayoutID
	names *fieldnames.Table
}

func (l sharedLayout) Bind(st *store.Store) store.Layout {
	return sharedLayout{id: l.id, names: st.Names}
}

func (l sharedLayout) Info() store.LayoutInfo {
	info := store.LayoutInfo{ID: l.id, Encoding: "listpack", OwnsMemory: true, OneBlock: true}
	if l.id == sharedSorted {
		info.Encoding = "hashtable"
	}
	return info
}

func (sharedLayout) Len(a ds.Arena, v []byte) int {
	return fieldnames.Count(a.Region(), row.Ref(v))
}

func (l sharedLayout) MemUsage(_ ds.Arena, v []byte, _ int) int { return l.names.Share(row.Ref(v)) }

func (l sharedLayout) saving(a ds.Arena, v []byte) int {
	names := fieldnames.At(a.Region(), row.Ref(v))
	return saving(l.id, len(names.Lens), len(names.Text))
}

func (l sharedLayout) Free(a ds.Arena, v []byte) {
	l.names.AddSaved(a, -l.saving(a, v))
	l.names.Release(a, row.Ref(v))
}

func (l sharedLayout) Copy(to ds.Arena, dst []byte, a ds.Arena, v []byte, _ *store.Limits) {
	copy(dst, v)
	row.SetRef(dst, l.names.Acquire(to, fieldnames.At(a.Region(), row.Ref(v)), nil))
	l.names.AddSaved(to, l.saving(a, v))
}

func (l sharedLayout) Relocate(a ds.Arena, v []byte, m *ds.Mover) bool {
	row.SetRef(v, l.names.Relocate(a, row.Ref(v), m))
	return true
}

func (sharedLayout) Digest(d *store.Digest, a ds.Arena, v []byte) {
	var r row.Row
	var digits [20]byte
	r.Open(a.Heap, v)
	for field, value := range r.Each {
		digestField(d, field, value.Text(digits[:]), 0)
	}
}

func (l sharedLayout) RDBType([]byte, store.EncodeOptions) uint8 {
	if l.id == shared {
		return uint8(rdb.TypeHashListpack)
	}
	return uint8(rdb.TypeHash)
}

func (l sharedLayout) Encode(dst []byte, a ds.Arena, v []byte, opt store.EncodeOptions) []byte {
	var r row.Row
	r.Open(a.Heap, v)
	if l.id == shared {
		d := row.NewDraft(false)
		defer d.Release()
		return rdb.AppendString(dst, d.Listpack(&r), opt.Compress)
	}

	dst = rdb.AppendLen(dst, uint64(r.Len()))
	for field, value := range r.Each {
		dst = appendElem(rdb.AppendString(dst, field, opt.Compress), value, opt)
	}
	return dst
}

func (l sharedLayout) Debug(subcommand string, o *store.Obj, _ *store.Limits) string {
	if l.id == sharedSorted {
		return debugAsTable(subcommand, o)
	}
	d := draftOf(o, false)
	defer d.Release()
	return collection.DebugListpack(subcommand, d.Listpack(&d.Row))
}

// packedLayout is a listpack of pairs for which Redis would use a table, because of a long name or value.
type packedLayout struct {
	listpackLayout
	names *fieldnames.Table
}

func (packedLayout) Bind(st *store.Store) store.Layout { return packedLayout{names: st.Names} }

func (packedLayout) Info() store.LayoutInfo {
	return store.LayoutInfo{ID: packed, Encoding: "hashtable", OwnsMemory: true, OneBlock: true}
}

func (l packedLayout) Free(a ds.Arena, v []byte) {
	l.names.AddSaved(a, -saving(packed, l.Len(a, v), 0))
}

func (l packedLayout) Copy(to ds.Arena, dst []byte, a ds.Arena, v []byte, _ *store.Limits) {
	copy(dst, v)
	l.names.AddSaved(to, saving(packed, l.Len(a, v), 0))
}

func (packedLayout) RDBType([]byte, store.EncodeOptions) uint8 { return uint8(rdb.TypeHash) }

func (l packedLayout) Encode(dst []byte, a ds.Arena, v []byte, opt store.EncodeOptions) []byte {
	dst = rdb.AppendLen(dst, uint64(l.Len(a, v)))
	for it := ds.LP(v).Iter(); it.Next(); {
		dst = appendElem(dst, it.Elem(), opt)
	}
	return dst
}

func (packedLayout) Debug(subcommand string, o *store.Obj, _ *store.Limits) string {
	return debugAsTable(subcommand, o)
}

// packedTTLLayout is packedLayout with fields that expire.
type packedTTLLayout struct {
	listpackTTLLayout
	names *fieldnames.Table
}

func (packedTTLLayout) Bind(st *store.Store) store.Layout { return packedTTLLayout{names: st.Names} }

func (packedTTLLayout) Info() store.LayoutInfo {
	return store.LayoutInfo{ID: packedTTL, Encoding: "hashtable", OwnsMemory: true, OneBlock: true}
}

func (l packedTTLLayout) Free(a ds.Arena, v []byte) {
	l.names.AddSaved(a, -saving(packedTTL, l.Len(a, v), 0))
}

func (l packedTTLLayout) Copy(to ds.Arena, dst []byte, a ds.Arena, v []byte, _ *store.Limits) {
	copy(dst, v)
	l.names.AddSaved(to, saving(packedTTL, l.Len(a, v), 0))
}

func (packedTTLLayout) RDBType(v []byte, opt store.EncodeOptions) uint8 {
	return tableTTLLayout{}.RDBType(v, opt)
}

func (l packedTTLLayout) Encode(dst []byte, a ds.Arena, v []byte, opt store.EncodeOptions) []byte {
	base := ttlpack.FirstTime(v)
	dst = appendTimedHead(dst, base, l.Len(a, v), opt)
	var digits [2][20]byte
	for it := ds.LP(v).Iter(); it.Next(); {
		field := it.Elem().Text(digits[0][:])
		it.Next()
		value := it.Elem().Text(digits[1][:])
		it.Next()
		dst = appendTimedField(dst, field, value, it.Elem().Int, base, opt)
	}
	return dst
}

func (packedTTLLayout) Debug(subcommand string, o *store.Obj, _ *store.Limits) string {
	return debugAsTable(subcommand, o)
}

func appendElem(dst []byte, e ds.Elem, opt store.EncodeOptions) []byte {
	if e.IsInt {
		return rdb.AppendInt(dst, e.Int)
	}
	return rdb.AppendString(dst, e.Str, opt.Compress)
}

// debugAsTable describes a block as a table without free places.
func debugAsTable(subcommand string, o *store.Obj) string {
	if subcommand != "htstats-key" {
		return ""
	}
	return fmt.Sprintf(collection.TableStats, o.Len(), o.Len(), len(o.Bytes()))
}
