package stream

import (
	"strconv"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
)

const tree = store.LayoutID(TypeID * store.LayoutsPerType)

// bigNodes is the number of nodes above which a stream is read in pieces.
const bigNodes = 16

// treeLayout is the only layout of streams: a ds.Stream.
type treeLayout struct{}

func (treeLayout) Info() store.LayoutInfo {
	return store.LayoutInfo{ID: tree, Encoding: "stream", OwnsMemory: true}
}

func (treeLayout) Len(a ds.Arena, v []byte) int { return ds.OpenStream(a, v).Len() }

func (treeLayout) MemUsage(a ds.Arena, v []byte, samples int) int {
	return ds.OpenStream(a, v).MemSampled(samples)
}

func (treeLayout) Free(a ds.Arena, v []byte) { ds.OpenStream(a, v).Free() }

func (treeLayout) Copy(to ds.Arena, dst []byte, a ds.Arena, v []byte, _ *store.Limits) {
	ds.OpenStream(a, v).CopyTo(ds.InitStream(to, dst))
}

func (l treeLayout) Relocate(a ds.Arena, v []byte, lim *store.Limits) {
	store.RelocateByCopy(l, a, v, lim)
}

func (treeLayout) Digest(d *store.Digest, a ds.Arena, v []byte) {
	var text [41]byte
	for it := ds.OpenStream(a, v).Range(ds.StreamID{}, ds.MaxStreamID, false); it.Next(); {
		id := strconv.AppendUint(text[:0], it.ID().Ms, 10)
		d.Mix(strconv.AppendUint(append(id, '.'), it.ID().Seq, 10))
		for pairs := it.Pairs(); ; {
			field, value, ok := pairs.Next()
			if !ok {
				break
			}
			d.Mix(field.Text(text[:]))
			d.Mix(value.Text(text[:]))
		}
	}
}

func (treeLayout) RDBType(opt store.EncodeOptions) uint8 { return uint8(format(opt)) }

func (treeLayout) Encode(dst []byte, a ds.Arena, v []byte, opt store.EncodeOptions) []byte {
	return rdb.AppendStream(dst, ds.OpenStream(a, v), format(opt), opt.Compress)
}

func (treeLayout) Big(a ds.Arena, v []byte) bool { return ds.OpenStream(a, v).NodeCount() > bigNodes }

func (treeLayout) BeginRead(a ds.Arena, v []byte, opt store.EncodeOptions, out store.PieceWriter) store.Reader {
	s := ds.OpenStream(a, v)
	collection.BeginCount(out, s.NodeCount())
	out.Tail(rdb.AppendStreamRest(nil, s, format(opt), opt.Compress))
	return s.Read(func(base ds.StreamID, node []byte) {
		out.Extend(rdb.AppendStreamNode(out.Buffer(), base, node, opt.Compress), len(node))
	})
}

// format returns the newest format that the reader knows. Only that of version 11 keeps when
// consumers were last active.
func format(opt store.EncodeOptions) rdb.Type {
	if opt.RDB11 {
		return rdb.TypeStream3
	}
	return rdb.TypeStream2
}
