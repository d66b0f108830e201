package list

import (
	"fmt"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
	"github.com/skeindb/skein/internal/types/list/quicklist"
)

const (
	listpack = store.LayoutID(TypeID*store.LayoutsPerType) + iota
	linked
)

// listpackLayout is a short list: its elements in one listpack.
type listpackLayout struct{ collection.Listpack }

func (listpackLayout) Info() store.LayoutInfo {
	return store.LayoutInfo{ID: listpack, Encoding: "listpack"}
}

func (listpackLayout) Len(_ ds.Arena, v []byte) int { return ds.LP(v).Count() }

func (listpackLayout) Digest(d *store.Digest, _ ds.Arena, v []byte) {
	var text [20]byte
	for it := ds.LP(v).Iter(); it.Next(); {
		d.Mix(it.Elem().Text(text[:]))
	}
}

func (listpackLayout) RDBType(v []byte, _ store.EncodeOptions) uint8 {
	if ds.LP(v).HasBorderline() {
		return uint8(rdb.TypeList)
	}
	return uint8(rdb.TypeListQuicklist2)
}

func (listpackLayout) Encode(dst []byte, _ ds.Arena, v []byte, opt store.EncodeOptions) []byte {
	p := ds.LP(v)
	if !p.HasBorderline() {
		return appendNode(rdb.AppendLen(dst, 1), v, false, opt)
	}

	var text [20]byte
	dst = rdb.AppendLen(dst, uint64(p.Count()))
	for it := p.Iter(); it.Next(); {
		dst = rdb.AppendString(dst, it.Elem().Text(text[:]), opt.Compress)
	}
	return dst
}

// bigNodes is the number of nodes above which a list is read in pieces.
const bigNodes = 4

// quicklistLayout is a long list: a quicklist.List.
type quicklistLayout struct{}

func (quicklistLayout) Info() store.LayoutInfo {
	return store.LayoutInfo{ID: linked, Encoding: "quicklist", OwnsMemory: true}
}

func (quicklistLayout) Len(a ds.Arena, v []byte) int { return quicklist.Open(a, v).Len() }

func (quicklistLayout) MemUsage(a ds.Arena, v []byte, samples int) int {
	return quicklist.Open(a, v).MemSampled(samples)
}

func (quicklistLayout) Free(a ds.Arena, v []byte) { quicklist.Open(a, v).Free() }

func (quicklistLayout) Copy(to ds.Arena, dst []byte, a ds.Arena, v []byte, lim *store.Limits) {
	q := quicklist.Init(to, dst)
	for data, plain := range quicklist.Open(a, v).Nodes {
		if plain {
			q.AppendPlain(data, lim.ListSize)
		} else {
			q.AppendPacked(data, lim.ListSize)
		}
		q.Compress(lim.ListCompress)
	}
}

func (quicklistLayout) Relocate(a ds.Arena, v []byte, m *ds.Mover) bool {
	return quicklist.Open(a, v).Relocate(m)
}

func (quicklistLayout) Digest(d *store.Digest, a ds.Arena, v []byte) {
	var text [20]byte
	for it := quicklist.Open(a, v).Iter(0, false); it.Valid(); it.Next() {
		d.Mix(it.Elem().Text(text[:]))
	}
}

func (quicklistLayout) RDBType([]byte, store.EncodeOptions) uint8 {
	return uint8(rdb.TypeListQuicklist2)
}

func (quicklistLayout) Encode(dst []byte, a ds.Arena, v []byte, opt store.EncodeOptions) []byte {
	q := quicklist.Open(a, v)
	dst = rdb.AppendLen(dst, uint64(q.NodeCount()))
	for data, plain := range q.Nodes {
		dst = appendNode(dst, data, plain, opt)
	}
	return dst
}

func (quicklistLayout) Big(a ds.Arena, v []byte) bool {
	return quicklist.Open(a, v).NodeCount() > bigNodes
}

func (quicklistLayout) BeginRead(a ds.Arena, v []byte, opt store.EncodeOptions, out store.PieceWriter) store.Reader {
	q := quicklist.Open(a, v)
	collection.BeginCount(out, q.NodeCount())
	return q.Read(func(data []byte, plain bool) { out.Extend(appendNode(out.Buffer(), data, plain, opt), len(data)) })
}

func (quicklistLayout) Debug(subcommand string, o *store.Obj, lim *store.Limits) string {
	q := quicklist.Open(o.Arena(), o.Bytes())
	switch subcommand {
	case "quicklist":
		return fmt.Sprintf("{count : %d} {nodes : %d} {bytes : %d}", q.Len(), q.NodeCount(), q.MemUsed())
	case "object":
		size := 0
		for data := range q.Nodes {
			size += len(data)
		}
		return fmt.Sprintf(" ql_nodes:%d ql_avg_node:%.2f ql_listpack_max:%d ql_compressed:%d ql_uncompressed_size:%d",
			q.NodeCount(), float64(q.Len())/float64(q.NodeCount()), lim.ListSize, min(lim.ListCompress, 1), size)
	}
	return ""
}

// appendNode appends a node in the RDB format: a listpack, or one element if plain is set.
func appendNode(dst, data []byte, plain bool, opt store.EncodeOptions) []byte {
	container := byte(rdb.NodePacked)
	if plain {
		container = rdb.NodeSingle
	}
	return rdb.AppendString(append(dst, container), data, opt.Compress)
}
