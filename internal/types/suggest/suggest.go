// Package suggest is the dictionary of FT.SUGADD: weighted strings for completing what a user types.
//
// A dictionary is a ds.ZSet whose scores are all 0, so it is ordered by its members. Each member is a whole entry:
//
//	| text in lower case | 0 | text | 0 | weight f32 | payload |
package suggest

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
	"github.com/skeindb/skein/internal/types/module"
)

// TypeID is the number of the type.
const TypeID store.TypeID = 16

const (
	typeName = "trietype0"
	sorted   = store.LayoutID(TypeID * store.LayoutsPerType)
)

// The encodings in files. A value is a count and, for each entry, its text and weight. Strings end with a zero byte.
const (
	encodingPlain    = 0
	encodingPayloads = 1 // adds the payload
	encodingCounts   = 2 // adds a number that suggestions do not use
)

// Type implements command.DataType.
type Type struct{}

// Info implements store.Type.
func (Type) Info() store.TypeInfo {
	return store.TypeInfo{ID: TypeID, Name: typeName, DigestID: module.DigestID, Layouts: []store.Layout{layout{}},
		ModuleEncodings: []int{encodingPlain, encodingPayloads, encodingCounts}}
}

type entry struct {
	lower, text, payload []byte
	weight               float32
}

var zero = []byte{0}

func parseEntry(member []byte) (e entry) {
	e.lower, member, _ = bytes.Cut(member, zero)
	e.text, member, _ = bytes.Cut(member, zero)
	e.weight, e.payload = math.Float32frombits(binary.LittleEndian.Uint32(member)), member[4:]
	return e
}

// head returns the beginning of the member with a text.
func head(text []byte) []byte { return bytes.Join([][]byte{bytes.ToLower(text), text, nil}, zero) }

func (e *entry) member() []byte {
	return append(binary.LittleEndian.AppendUint32(head(e.text), math.Float32bits(e.weight)), e.payload...)
}

func validText(text []byte) bool { return len(text) > 0 && !bytes.Contains(text, zero) }

// find returns a copy of the member with a text, or nil.
func find(z ds.ZSet, text []byte) []byte {
	prefix := head(text)
	if it := z.SeekLex(prefix, false); it.Valid() && bytes.HasPrefix(it.Member(), prefix) {
		return bytes.Clone(it.Member())
	}
	return nil
}

func eachStored(v *rdb.Value, visit func(e *entry)) {
	for n := v.ItemUint(); n > 0 && v.Err() == nil; n-- {
		e := entry{text: bytes.Clone(bytes.TrimSuffix(v.ItemString(), zero)), weight: float32(v.ItemDouble())}
		if v.ModuleEncoding() >= encodingPayloads {
			e.payload = bytes.Clone(bytes.TrimSuffix(v.ItemString(), zero))
		}
		if v.ModuleEncoding() >= encodingCounts {
			v.ItemUint()
		}
		switch {
		case v.Err() != nil:
		case !validText(e.text):
			v.Corrupt("a suggestion that is empty or has a zero byte")
		default:
			visit(&e)
		}
	}
}

// Decode implements rdb.Codec.
func (Type) Decode(b *rdb.Builder, v *rdb.Value) error {
	z := ds.InitZSet(b.Arena(), b.Header(sorted, ds.ZSetHeader))
	eachStored(v, func(e *entry) {
		if find(z, e.text) != nil {
			v.Corrupt("the suggestion %.100q twice", e.text)
		} else if member := e.member(); b.Claim(v, len(member)) {
			z.Set(member, 0)
		}
	})
	if z.Len() == 0 {
		return rdb.ErrEmpty
	}
	return nil
}

// Check implements rdb.Codec.
func (Type) Check(v *rdb.Value) { eachStored(v, func(*entry) {}) }

// Rewrite implements rdb.Codec.
func (Type) Rewrite(w *rdb.CommandWriter, key []byte, v *rdb.Value) { w.Restore(key, v) }

// layout implements store.Layout.
type layout struct{}

func (layout) Info() store.LayoutInfo {
	return store.LayoutInfo{ID: sorted, Encoding: "raw", OwnsMemory: true}
}

func (layout) Len(a ds.Arena, v []byte) int                    { return ds.OpenZSet(a, v).Len() }
func (layout) MemUsage(a ds.Arena, v []byte, _ int) int        { return ds.OpenZSet(a, v).MemUsed() }
func (layout) Free(a ds.Arena, v []byte)                       { ds.OpenZSet(a, v).Free() }
func (layout) Relocate(a ds.Arena, v []byte, m *ds.Mover) bool { return ds.OpenZSet(a, v).Relocate(m) }
func (layout) RDBType([]byte, store.EncodeOptions) uint8       { return uint8(rdb.TypeModule) }
func (l layout) Big(a ds.Arena, v []byte) bool                 { return l.Len(a, v) > collection.BigElements }

func (layout) Copy(to ds.Arena, dst []byte, a ds.Arena, v []byte, _ *store.Limits) {
	z := ds.InitZSet(to, dst)
	for member := range ds.OpenZSet(a, v).Each {
		z.Set(member, 0)
	}
}

func (layout) Digest(d *store.Digest, a ds.Arena, v []byte) {
	for member := range ds.OpenZSet(a, v).Each {
		d.Add(member)
	}
}

func (layout) Encode(dst []byte, a ds.Arena, v []byte, opt store.EncodeOptions) []byte {
	z := ds.OpenZSet(a, v)
	dst = appendCount(dst, z)
	for member := range z.Each {
		dst = appendEntry(dst, member, opt)
	}
	return rdb.AppendModuleEnd(dst)
}

func (layout) BeginRead(a ds.Arena, v []byte, opt store.EncodeOptions, out store.PieceWriter) store.Reader {
	z := ds.OpenZSet(a, v)
	out.Extend(appendCount(out.Buffer(), z), 0)
	out.Tail(rdb.AppendModuleEnd(nil))
	return z.Read(func(member []byte, _ float64) { out.Extend(appendEntry(out.Buffer(), member, opt), len(member)) })
}

func appendCount(dst []byte, z ds.ZSet) []byte {
	return rdb.AppendItemUint(rdb.AppendModuleID(dst, typeName, encodingPayloads), uint64(z.Len()))
}

func appendEntry(dst, member []byte, opt store.EncodeOptions) []byte {
	e := parseEntry(member)
	dst = rdb.AppendItemDouble(rdb.AppendItemString(dst, e.text[:len(e.text)+1], opt.Compress), float64(e.weight))
	return append(append(rdb.AppendItemLen(dst, len(e.payload)+1), e.payload...), 0)
}
