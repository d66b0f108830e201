package json

import (
	"math"
	"strconv"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/module"
)

// The encodings of a document in the RDB format.
const (
	encodingTree    = 0 // an item or two for each value
	encodingIndexed = 2 // the text, then a count and possibly two strings about an index
	encodingText    = 3 // the text; every maintained server reads it, so it is the one written
	encodingCBOR    = 4 // Redis 8.8
)

const (
	chunked = store.LayoutID(TypeID*store.LayoutsPerType) + iota
	flat
)

// flatLayout is a small document, whose text is in its record.
type flatLayout struct{ store.Inline }

func (flatLayout) Info() store.LayoutInfo                       { return store.LayoutInfo{ID: flat, Encoding: "raw"} }
func (flatLayout) Len(ds.Arena, []byte) int                     { return 1 }
func (flatLayout) Digest(d *store.Digest, _ ds.Arena, v []byte) { d.Mix(withoutMarks(v)) }
func (flatLayout) RDBType([]byte, store.EncodeOptions) uint8    { return uint8(rdb.TypeModule) }

func (flatLayout) Encode(dst []byte, _ ds.Arena, v []byte, opt store.EncodeOptions) []byte {
	return rdb.AppendModuleEnd(rdb.AppendItemString(rdb.AppendModuleID(dst, typeName, encodingText), v, opt.Compress))
}

// chunkedLayout is a big document.
type chunkedLayout struct{ module.Layout[chunk, Type] }

// Len does not count chunks, because equal documents may be cut differently.
func (chunkedLayout) Len(a ds.Arena, v []byte) int { return max(chunkedDoc(a, v).size/chunkBytes-1, 1) }

// Big counts text, because packed numbers take longest to write.
func (chunkedLayout) Big(a ds.Arena, v []byte) bool { return chunkedDoc(a, v).size > module.BigBytes }

func (chunkedLayout) Digest(d *store.Digest, a ds.Arena, v []byte) {
	doc := chunkedDoc(a, v)
	d.Mix(withoutMarks(doc.value(node{})))
}

func (chunkedLayout) Encode(dst []byte, a ds.Arena, v []byte, opt store.EncodeOptions) []byte {
	if opt.Compress {
		d := chunkedDoc(a, v)
		return flatLayout{}.Encode(dst, a, d.value(node{}), opt)
	}
	return module.Layout[chunk, Type]{}.Encode(dst, a, v, opt)
}

// Write implements module.Format.
func (Type) Write(w *module.Writer, v []byte) {
	d := chunkedDoc(w.Arena, v)
	w.ID(typeName, encodingText)
	w.BeginString(d.size)
	d.each(d.root, func(id chunkID) {
		if c := &d.chunks[id]; c.stored < c.length {
			w.Part(c.ref, int(c.stored), unpack)
		} else {
			w.Part(c.ref, int(c.stored), nil)
		}
	})
}

// read returns the canonical text of a document, which is valid until v is read again, or nil.
func read(v *rdb.Value, valkey bool) []byte {
	var text []byte
	switch v.ModuleEncoding() {
	case encodingTree:
		text = appendTree(nil, v, 0)
	case encodingIndexed:
		if text = append(text, v.ItemString()...); v.ItemUint() > 0 {
			v.ItemString()
			v.ItemString()
		}
	case encodingText:
		text = v.ItemString()
	case encodingCBOR:
		var ok bool
		if text, ok = fromCBOR(v.ItemString()); !ok {
			v.Corrupt("JSON document with invalid CBOR")
		}
	}
	p := parser{valkey: valkey, limit: maxStoredDepth, anyBytes: true}
	if text, _ = p.parse(text); text == nil {
		v.Corrupt("JSON document: %s at byte %d", p.fault, p.faultAt)
	} else if len(text) > maxDocument {
		v.Corrupt("JSON document of %d bytes", len(text))
	}
	if v.Err() != nil {
		return nil
	}
	return text
}

// appendTree reads a value of encodingTree.
func appendTree(dst []byte, v *rdb.Value, depth int) []byte {
	const tagNull, tagString, tagDouble, tagInteger, tagBool, tagObject, tagArray, tagMember = 1, 2, 4, 8, 16, 32, 64, 128
	tag := v.ItemUint()
	switch {
	case tag == tagNull:
		return append(dst, "null"...)
	case tag == tagString:
		return appendQuoted(dst, v.ItemString(), false)
	case tag == tagDouble:
		return appendAnyFloat(dst, v.ItemDouble(), 64)
	case tag == tagInteger:
		return strconv.AppendInt(dst, int64(v.ItemUint()), 10)
	case tag == tagBool:
		return strconv.AppendBool(dst, string(v.ItemString()) == "1")
	case tag != tagObject && tag != tagArray || depth == maxStoredDepth:
		v.Corrupt("JSON value with the tag %d at depth %d", tag, depth)
		return dst
	}
	brackets := "[]"
	if tag == tagObject {
		brackets = "{}"
	}
	dst = append(dst, brackets[0])
	for i, n := uint64(0), v.ItemUint(); i < n && v.Err() == nil; i++ {
		if i > 0 {
			dst = append(dst, ',')
		}
		if tag == tagObject {
			if v.ItemUint() != tagMember {
				v.Corrupt("JSON object without a member")
			}
			dst = append(appendQuoted(dst, v.ItemString(), false), ':')
		}
		dst = appendTree(dst, v, depth+1)
	}
	return append(dst, brackets[1])
}

// appendAnyFloat appends a number from a file. For one that JSON cannot express it appends text that the
// parser refuses.
func appendAnyFloat(dst []byte, f float64, bits int) []byte {
	if math.IsInf(f, 0) || math.IsNaN(f) {
		return append(dst, "NaN"...)
	}
	return appendFloat(dst, f, bits)
}

// Decode implements rdb.Codec.
func (Type) Decode(b *rdb.Builder, v *rdb.Value) error {
	text := read(v, b.Limits.Valkey)
	switch {
	case !b.Claim(v, documentRoom(text)+spareBytes):
	case len(text) <= maxFlat:
		b.Packed.B = append(b.Packed.B[:0], text...)
		b.Set(flat, b.Packed.B)
	default:
		(&editor{consumed: v.Consumed}).build(b.Arena(), b.Header(chunked, module.SizeOf[header]()), text)
	}
	return nil
}

// Check implements rdb.Codec.
func (Type) Check(v *rdb.Value) { read(v, true) }

// Rewrite implements rdb.Codec.
func (Type) Rewrite(w *rdb.CommandWriter, key []byte, v *rdb.Value) {
	if text := read(v, true); text != nil {
		w.Put([]byte("JSON.SET"), key, legacyRoot, text)
	}
}
