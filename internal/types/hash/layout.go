package hash

import (
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
)

const (
	listpack = store.LayoutID(TypeID*store.LayoutsPerType) + iota
	hashtable
	listpackTTL
	hashtableTTL
	packed
	packedTTL
	shared
	sharedSorted
)

// listpackLayout is a small hash: field, value, field, value ... in one listpack.
type listpackLayout struct{ collection.Listpack }

func (listpackLayout) Info() store.LayoutInfo {
	return store.LayoutInfo{ID: listpack, Encoding: "listpack"}
}

func (listpackLayout) Len(_ ds.Arena, v []byte) int { return ds.LP(v).Count() / 2 }

func (listpackLayout) Digest(d *store.Digest, _ ds.Arena, v []byte) {
	p := ds.LP(v)
	var field, value [20]byte
	for off := p.First(); off >= 0; off = p.Next(p.Next(off)) {
		digestField(d, p.Get(off).Text(field[:]), p.Get(p.Next(off)).Text(value[:]), 0)
	}
}

func (listpackLayout) RDBType(v []byte, _ store.EncodeOptions) uint8 {
	if ds.LP(v).HasBorderline() {
		return uint8(rdb.TypeHash)
	}
	return uint8(rdb.TypeHashListpack)
}

func (listpackLayout) Encode(dst []byte, a ds.Arena, v []byte, opt store.EncodeOptions) []byte {
	if ds.LP(v).HasBorderline() {
		return packedLayout{}.Encode(dst, a, v, opt)
	}
	return rdb.AppendString(dst, v, opt.Compress)
}

// tableLayout is a large hash: a ds.Table.
type tableLayout struct{ collection.Table }

func (tableLayout) Info() store.LayoutInfo {
	return store.LayoutInfo{ID: hashtable, Encoding: "hashtable", OwnsMemory: true, StartsWithDict: true}
}

func (tableLayout) Relocate(a ds.Arena, v []byte, m *ds.Mover) bool {
	return ds.OpenTable(a, v).Relocate(m)
}

func (tableLayout) Digest(d *store.Digest, a ds.Arena, v []byte) {
	for field, value := range ds.OpenTable(a, v).Each {
		digestField(d, field, value, 0)
	}
}

func (tableLayout) RDBType([]byte, store.EncodeOptions) uint8 { return uint8(rdb.TypeHash) }

func (tableLayout) Encode(dst []byte, a ds.Arena, v []byte, opt store.EncodeOptions) []byte {
	t := ds.OpenTable(a, v)
	dst = rdb.AppendLen(dst, uint64(t.Len()))
	for field, value := range t.Each {
		dst = appendPair(dst, field, value, opt)
	}
	return dst
}

func (tableLayout) BeginRead(a ds.Arena, v []byte, opt store.EncodeOptions, out store.PieceWriter) store.Reader {
	t := ds.OpenTable(a, v)
	collection.BeginCount(out, t.Len())
	return t.Read(func(field, value []byte, _ int64) {
		out.Extend(appendPair(out.Buffer(), field, value, opt), len(field)+len(value))
	})
}

func appendPair(dst, field, value []byte, opt store.EncodeOptions) []byte {
	return rdb.AppendString(rdb.AppendString(dst, field, opt.Compress), value, opt.Compress)
}

// digestField adds a field with its value, and whether it expires (at is not 0).
func digestField(d *store.Digest, field, value []byte, at int64) {
	var e store.Digest
	e.Mix(field)
	e.Mix(value)
	if at != 0 {
		e.Add([]byte("!!hexpire!!"))
	}
	d.Add(e[:])
}
