package zset

import (
	"math"
	"strconv"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
	"github.com/skeindb/skein/internal/types/zset/zpack"
)

const (
	listpack = store.LayoutID(TypeID*store.LayoutsPerType) + iota
	skiplist
)

// listpackLayout is a small sorted set: member, score, member, score ... in one listpack.
type listpackLayout struct{ collection.Listpack }

func (listpackLayout) Info() store.LayoutInfo {
	return store.LayoutInfo{ID: listpack, Encoding: "listpack"}
}

func (listpackLayout) Len(_ ds.Arena, v []byte) int { return ds.LP(v).Count() / 2 }

func (listpackLayout) Digest(d *store.Digest, _ ds.Arena, v []byte) {
	p := ds.LP(v)
	var text [20]byte
	for off := p.First(); off >= 0; off = p.Next(p.Next(off)) {
		digestMember(d, p.Get(off).Text(text[:]), zpack.Score(p, p.Next(off)))
	}
}

func (listpackLayout) RDBType(v []byte, _ store.EncodeOptions) uint8 {
	if ds.LP(v).HasBorderline() {
		return uint8(rdb.TypeZSet)
	}
	return uint8(rdb.TypeZSetListpack)
}

func (l listpackLayout) Encode(dst []byte, a ds.Arena, v []byte, opt store.EncodeOptions) []byte {
	p := ds.LP(v)
	if !p.HasBorderline() {
		return rdb.AppendString(dst, v, opt.Compress)
	}

	var text [20]byte
	dst = rdb.AppendLen(dst, uint64(l.Len(a, v)))
	for off := p.First(); off >= 0; off = p.Next(p.Next(off)) {
		dst = appendMember(dst, p.Get(off).Text(text[:]), zpack.Score(p, p.Next(off)), opt)
	}
	return dst
}

// skiplistLayout is a large sorted set: a ds.ZSet. That is a B+ tree with a hash table, but clients know
// the encoding as "skiplist".
type skiplistLayout struct{}

func (skiplistLayout) Info() store.LayoutInfo {
	return store.LayoutInfo{ID: skiplist, Encoding: "skiplist", OwnsMemory: true, StartsWithDict: true}
}

func (skiplistLayout) Len(a ds.Arena, v []byte) int { return ds.OpenZSet(a, v).Len() }

func (skiplistLayout) MemUsage(a ds.Arena, v []byte, _ int) int { return ds.OpenZSet(a, v).MemUsed() }

func (skiplistLayout) Free(a ds.Arena, v []byte) { ds.OpenZSet(a, v).Free() }

func (skiplistLayout) Copy(to ds.Arena, dst []byte, a ds.Arena, v []byte, _ *store.Limits) {
	z := ds.InitZSet(to, dst)
	for member, score := range ds.OpenZSet(a, v).Each {
		z.Set(member, score)
	}
}

func (skiplistLayout) Relocate(a ds.Arena, v []byte, m *ds.Mover) bool {
	return ds.OpenZSet(a, v).Relocate(m)
}

func (skiplistLayout) Digest(d *store.Digest, a ds.Arena, v []byte) {
	for member, score := range ds.OpenZSet(a, v).Each {
		digestMember(d, member, score)
	}
}

func (skiplistLayout) RDBType([]byte, store.EncodeOptions) uint8 { return uint8(rdb.TypeZSet) }

func (skiplistLayout) Encode(dst []byte, a ds.Arena, v []byte, opt store.EncodeOptions) []byte {
	// From the highest score down, as other servers do, since this is fastest for a
	// reader that inserts at the front of its order.
	z := ds.OpenZSet(a, v)
	dst = rdb.AppendLen(dst, uint64(z.Len()))
	for it := z.ByRank(z.Len() - 1); it.Valid(); it.Prev() {
		dst = appendMember(dst, it.Member(), it.Score(), opt)
	}
	return dst
}

func (skiplistLayout) Big(a ds.Arena, v []byte) bool {
	return ds.OpenZSet(a, v).Len() > collection.BigElements
}

func (skiplistLayout) BeginRead(a ds.Arena, v []byte, opt store.EncodeOptions, out store.PieceWriter) store.Reader {
	z := ds.OpenZSet(a, v)
	collection.BeginCount(out, z.Len())
	return z.Read(func(member []byte, score float64) {
		out.Extend(appendMember(out.Buffer(), member, score, opt), len(member))
	})
}

func (skiplistLayout) Debug(subcommand string, o *store.Obj, lim *store.Limits) string {
	return collection.Table{}.Debug(subcommand, o, lim)
}

func appendMember(dst, member []byte, score float64, opt store.EncodeOptions) []byte {
	return rdb.AppendDouble(rdb.AppendString(dst, member, opt.Compress), score)
}

// digestMember adds a member with its score, printed as C's "%.17g" does.
func digestMember(d *store.Digest, member []byte, score float64) {
	var e store.Digest
	var text [40]byte
	e.Mix(member)
	switch {
	case math.IsInf(score, 1):
		e.Mix([]byte("inf"))
	case math.IsInf(score, -1):
		e.Mix([]byte("-inf"))
	default:
		e.Mix(strconv.AppendFloat(text[:0], score, 'g', 17, 64))
	}
	d.Add(e[:])
}
