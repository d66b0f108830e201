package stream

import (
	"strconv"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
)

// All layouts of streams are a ds.Stream. They differ in the RDB format that the stream needs, so that
// a file gets a newer version only if it must.
const (
	tree           = store.LayoutID(TypeID*store.LayoutsPerType) + iota
	treeIdempotent // it has used idempotent XADD
	treeReleased   // it has pending entries that XNACK has released
)

// layoutFor returns the layout that fits the stream's content.
func layoutFor(s ds.Stream) store.LayoutID {
	switch {
	case s.HasReleased():
		return treeReleased
	case s.Idempotence().Used():
		return treeIdempotent
	}
	return tree
}

// releasedMayBeGone must be called after pending entries have been claimed or removed.
func releasedMayBeGone(o *store.Obj) {
	if o.Layout() == treeReleased {
		o.SetLayout(layoutFor(streamAt(o)))
	}
}

// bigNodes is the number of nodes above which a stream is read in pieces.
const bigNodes = 16

type treeLayout struct{ id store.LayoutID }

func (l treeLayout) Info() store.LayoutInfo {
	info := store.LayoutInfo{ID: l.id, Encoding: "stream", OwnsMemory: true}
	if l.id != tree {
		info.RDBVersion = l.format(store.EncodeOptions{}).MinVersion()
	}
	return info
}

func (treeLayout) Len(a ds.Arena, v []byte) int { return ds.OpenStream(a, v).Len() }

func (treeLayout) MemUsage(a ds.Arena, v []byte, samples int) int {
	return ds.OpenStream(a, v).MemSampled(samples)
}

func (treeLayout) Free(a ds.Arena, v []byte) { ds.OpenStream(a, v).Free() }

func (treeLayout) Copy(to ds.Arena, dst []byte, a ds.Arena, v []byte, _ *store.Limits) {
	ds.OpenStream(a, v).CopyTo(ds.InitStream(to, dst))
}

func (treeLayout) Relocate(a ds.Arena, v []byte, m *ds.Mover) bool {
	return ds.OpenStream(a, v).Relocate(m)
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

func (l treeLayout) RDBType(_ []byte, opt store.EncodeOptions) uint8 { return uint8(l.format(opt)) }

func (l treeLayout) Encode(dst []byte, a ds.Arena, v []byte, opt store.EncodeOptions) []byte {
	return rdb.AppendStream(dst, ds.OpenStream(a, v), l.format(opt), opt)
}

func (treeLayout) Big(a ds.Arena, v []byte) bool { return ds.OpenStream(a, v).NodeCount() > bigNodes }

func (l treeLayout) BeginRead(a ds.Arena, v []byte, opt store.EncodeOptions, out store.PieceWriter) store.Reader {
	s := ds.OpenStream(a, v)
	collection.BeginCount(out, s.NodeCount())
	out.Tail(rdb.AppendStreamRest(nil, s, l.format(opt), opt.Compress))
	return s.Read(func(base ds.StreamID, node []byte) {
		out.Extend(rdb.AppendStreamNode(out.Buffer(), base, node, opt), len(node))
	})
}

// format returns the oldest format that can hold the stream, or that of version 11 if the reader
// knows it, because older ones lose when consumers were last active.
func (l treeLayout) format(opt store.EncodeOptions) rdb.Type {
	switch {
	case l.id == treeReleased:
		return rdb.TypeStream5
	case l.id == treeIdempotent:
		return rdb.TypeStream4
	case opt.RDB11:
		return rdb.TypeStream3
	}
	return rdb.TypeStream2
}
