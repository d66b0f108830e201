package set

import (
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
)

const (
	intset = store.LayoutID(TypeID*store.LayoutsPerType) + iota
	listpack
	hashtable
	listpackTTL // the layouts with times come last
	hashtableTTL
)

// intsetLayout is a small set of integers: a ds.Intset.
type intsetLayout struct{ store.Inline }

func (intsetLayout) Info() store.LayoutInfo {
	return store.LayoutInfo{ID: intset, Encoding: "intset"}
}

func (intsetLayout) Len(_ ds.Arena, v []byte) int { return ds.Intset(v).Len() }

func (intsetLayout) Digest(d *store.Digest, _ ds.Arena, v []byte) { digestSmall(d, intset, v) }

func (intsetLayout) RDBType([]byte, store.EncodeOptions) uint8 { return uint8(rdb.TypeSetIntset) }

func (intsetLayout) Encode(dst []byte, _ ds.Arena, v []byte, opt store.EncodeOptions) []byte {
	return rdb.AppendString(dst, v, opt.Compress)
}

// listpackLayout is a small set: its members in one listpack. It is written member by member, because
// the RDB type for such a listpack needs version 11.
type listpackLayout struct{ collection.Listpack }

func (listpackLayout) Info() store.LayoutInfo {
	return store.LayoutInfo{ID: listpack, Encoding: "listpack"}
}

func (listpackLayout) Len(_ ds.Arena, v []byte) int { return ds.LP(v).Count() }

func (listpackLayout) Digest(d *store.Digest, _ ds.Arena, v []byte) { digestSmall(d, listpack, v) }

func (listpackLayout) RDBType([]byte, store.EncodeOptions) uint8 { return uint8(rdb.TypeSet) }

func (listpackLayout) Encode(dst []byte, _ ds.Arena, v []byte, opt store.EncodeOptions) []byte {
	lp := ds.LP(v)
	dst = rdb.AppendLen(dst, uint64(lp.Count()))
	for it := lp.Iter(); it.Next(); {
		if e := it.Elem(); e.IsInt {
			dst = rdb.AppendInt(dst, e.Int)
		} else {
			dst = rdb.AppendString(dst, e.Str, opt.Compress)
		}
	}
	return dst
}

func digestSmall(d *store.Digest, id store.LayoutID, v []byte) {
	var text [20]byte
	eachSmall(id, v, func(e ds.Elem) bool {
		d.Add(e.Text(text[:]))
		return true
	})
}

// tableLayout is a large set: a ds.Table whose values are empty.
type tableLayout struct{ collection.Table }

func (tableLayout) Info() store.LayoutInfo {
	return store.LayoutInfo{ID: hashtable, Encoding: "hashtable", OwnsMemory: true, StartsWithDict: true}
}

func (tableLayout) Relocate(a ds.Arena, v []byte, m *ds.Mover) bool {
	return ds.OpenTable(a, v).Relocate(m)
}

func (tableLayout) Digest(d *store.Digest, a ds.Arena, v []byte) {
	for member := range ds.OpenTable(a, v).Each {
		d.Add(member)
	}
}

func (tableLayout) RDBType([]byte, store.EncodeOptions) uint8 { return uint8(rdb.TypeSet) }

func (tableLayout) Encode(dst []byte, a ds.Arena, v []byte, opt store.EncodeOptions) []byte {
	t := ds.OpenTable(a, v)
	dst = rdb.AppendLen(dst, uint64(t.Len()))
	for member := range t.Each {
		dst = rdb.AppendString(dst, member, opt.Compress)
	}
	return dst
}

func (tableLayout) BeginRead(a ds.Arena, v []byte, opt store.EncodeOptions, out store.PieceWriter) store.Reader {
	t := ds.OpenTable(a, v)
	collection.BeginCount(out, t.Len())
	return t.Read(func(member, _ []byte, _ int64) {
		out.Extend(rdb.AppendString(out.Buffer(), member, opt.Compress), len(member))
	})
}
