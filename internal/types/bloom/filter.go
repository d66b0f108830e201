// Package bloom is the scalable Bloom filter of Redis 8: a list of layers, each bigger and stricter than
// the one before. filter.go has its structure and formats, and commands.go the commands.
package bloom

import (
	"encoding/binary"
	"math"

	"github.com/skeindb/skein/internal/base/libm"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/module"
	"github.com/skeindb/skein/internal/types/prob"
)

// TypeID is the number of the type.
const TypeID store.TypeID = 9

const typeName = "MBbloom--"

// Type implements command.DataType.
type Type struct{}

// Info implements store.Type.
func (Type) Info() store.TypeInfo {
	return prob.Info(TypeID, typeName, module.Layout[layer, Type]{}, 0, 1, 2, 3, 4)
}

// filter is the inline value.
type filter struct {
	module.Blocks[layer]
	items              uint64
	options, expansion uint32
}

// The options of a filter. Only filters from old versions of Redis lack the first two.
const (
	notRounded = 1
	hash64     = 4
	nonScaling = 8
)

type layer struct {
	ref mem.Ref
	layerHeader
}

// layerHeader is a layer as SCANDUMP has it.
type layerHeader struct {
	Bytes, Bits, Items uint64
	Rate, BitsPerItem  float64
	Hashes             uint32
	Capacity           uint64
	Log2               uint8 // if not 0, positions are taken modulo 2^Log2
}

// dumpHeader begins the first chunk of SCANDUMP.
type dumpHeader struct {
	Items                      uint64
	Layers, Options, Expansion uint32
}

const (
	maxLayers = 1 << 12 // the rate halves with each, and would be 0 long before
	maxHashes = 1 << 12
	ln2       = 0.693147180559945 // with the digits that Redis uses
	ln2Square = 0.480453013918201
)

// newLayer returns the shape of a layer, or false if it would be too big.
func newLayer(capacity uint64, rate float64, options uint32) (l layerHeader, ok bool) {
	l = layerHeader{Capacity: capacity, Rate: rate, BitsPerItem: -libm.Log(rate) / ln2Square}
	bits := float64(float64(capacity) * l.BitsPerItem)
	if !(bits < 4*prob.MaxBytes) {
		return l, false
	}
	if l.Bits = max(uint64(bits), 1); options&notRounded == 0 {
		l.Log2 = uint8(max(math.Logb(bits), 0)) + 1
		l.Bits = 1 << l.Log2
		l.Capacity += uint64((float64(l.Bits) - bits) / l.BitsPerItem)
	}
	l.Bits = (l.Bits + 63) &^ 63
	l.Bytes, l.Hashes = l.Bits/8, uint32(math.Ceil(ln2*l.BitsPerItem))
	return l, l.valid()
}

func (l *layerHeader) valid() bool {
	return l.Bytes > 0 && l.Bytes <= prob.MaxBytes && l.Bits > 0 && l.Bits <= 8*l.Bytes && l.Log2 < 64 && 1<<l.Log2 <= 8*l.Bytes &&
		l.Hashes > 0 && l.Hashes <= maxHashes && l.Rate > 0 && l.Rate < 1 && l.Capacity > 0 && l.Capacity < 1<<48
}

func (l *layerHeader) modulus() uint64 {
	if l.Log2 > 0 {
		return 1 << l.Log2
	}
	return l.Bits
}

func (f *filter) addLayer(a ds.Arena, l layerHeader) {
	f.Append(a, layer{f.AllocZero(a, int(l.Bytes)), l})
}

// hash returns the first position of an item and the distance to each next one.
func (f *filter) hash(item []byte) (first, step uint64) {
	if f.options&hash64 == 0 {
		h := prob.Hash32(item, 0x9747b28c)
		return uint64(h), uint64(prob.Hash32(item, h))
	}
	first = prob.Hash64(item, 0xc6a4a7935bd1e995)
	return first, prob.Hash64(item, first)
}

func (f *filter) has(a ds.Arena, first, step uint64) bool {
	layers := f.All(a)
	for i := len(layers) - 1; i >= 0; i-- {
		l := &layers[i]
		bitmap, m, left := a.At(l.ref, int(l.Bytes)), l.modulus(), l.Hashes
		for h := first; left > 0; h, left = h+step, left-1 {
			if bit := h % m; bitmap[bit/8]&(1<<(bit%8)) == 0 {
				break
			}
		}
		if left == 0 {
			return true
		}
	}
	return false
}

func (l *layer) set(a ds.Arena, rd *module.Reader, first, step uint64) {
	bitmap, m := a.At(l.ref, int(l.Bytes)), l.modulus()
	for h, left := first, l.Hashes; left > 0; h, left = h+step, left-1 {
		bit := h % m
		rd.Changing(a, l.ref, int(bit/8), 1)
		bitmap[bit/8] |= 1 << (bit % 8)
	}
	l.Items++
}

// dump returns the first chunk of SCANDUMP.
func (f *filter) dump(a ds.Arena) []byte {
	b, _ := binary.Append(nil, binary.LittleEndian, dumpHeader{f.items, uint32(f.Len()), f.options, f.expansion})
	for _, l := range f.All(a) {
		b, _ = binary.Append(b, binary.LittleEndian, l.layerHeader)
	}
	return b
}

// parseDump is the reverse of dump. It also returns the bytes of the bitmaps.
func parseDump(b []byte) (h dumpHeader, layers []layerHeader, size int64, ok bool) {
	n, err := binary.Decode(b, binary.LittleEndian, &h)
	if err != nil || !h.valid() || len(b) != n+int(h.Layers)*binary.Size(layerHeader{}) {
		return h, nil, 0, false
	}
	layers = make([]layerHeader, h.Layers)
	if _, err := binary.Decode(b[n:], binary.LittleEndian, layers); err != nil {
		return h, nil, 0, false
	}
	for _, l := range layers {
		if size += int64(l.Bytes); !l.valid() {
			return h, nil, 0, false
		}
	}
	return h, layers, size, true
}

func (h *dumpHeader) valid() bool {
	return h.Layers > 0 && h.Layers <= maxLayers && h.Options < 16 && h.Expansion <= maxExpansion && (h.Expansion > 0 || h.Options&nonScaling != 0)
}

// Write implements module.Format.
func (Type) Write(w *module.Writer, v []byte) {
	f := module.As[filter](v)
	w.ID(typeName, 4)
	w.Uint(f.items, uint64(f.Len()), uint64(f.options), uint64(f.expansion))
	for _, l := range f.All(w.Arena) {
		w.Uint(l.Capacity)
		w.Double(l.Rate)
		w.Uint(uint64(l.Hashes))
		w.Double(l.BitsPerItem)
		w.Uint(l.Bits, uint64(l.Log2))
		w.Block(l.ref, int(l.Bytes))
		w.Uint(l.Items)
	}
}

// read passes each bitmap to keep, and then its layer with what keep has returned to add.
func read(v *rdb.Value, keep func(bitmap []byte) mem.Ref, add func(layer)) dumpHeader {
	small := func() uint32 { return uint32(min(v.ItemUint(), math.MaxUint32)) }
	h := dumpHeader{Items: v.ItemUint(), Layers: small(), Expansion: 2}
	if v.ModuleEncoding() >= 2 {
		h.Options = small()
	}
	if v.ModuleEncoding() >= 4 {
		h.Expansion = small()
	}
	if !h.valid() {
		v.Corrupt("Bloom filter with %+v", h)
	}
	for i := uint32(0); i < h.Layers && v.Err() == nil; i++ {
		l := layer{layerHeader: layerHeader{Capacity: v.ItemUint(), Rate: v.ItemDouble(), Hashes: small(), BitsPerItem: v.ItemDouble()}}
		if v.ModuleEncoding() > 0 {
			l.Bits, l.Log2 = v.ItemUint(), uint8(min(v.ItemUint(), 64))
		} else if bits := float64(l.Capacity) * l.BitsPerItem; bits > 0 && bits < 8*prob.MaxBytes {
			l.Bits = uint64(bits)
		}
		bitmap := v.ItemString()
		if l.Bytes = uint64(len(bitmap)); !l.valid() {
			v.Corrupt("Bloom filter with the layer %+v", l.layerHeader)
		}
		l.ref = keep(bitmap)
		l.Items = v.ItemUint()
		add(l)
	}
	return h
}

// Decode implements rdb.Codec.
func (Type) Decode(b *rdb.Builder, v *rdb.Value) error {
	f, a := module.Begin[filter](b, TypeID), b.Arena()
	h := read(v, func(bitmap []byte) mem.Ref { return f.Load(b, v, bitmap) }, func(l layer) { f.Append(a, l) })
	f.items, f.options, f.expansion = h.Items, h.Options, h.Expansion
	return nil
}

// Check implements rdb.Codec.
func (Type) Check(v *rdb.Value) { read(v, func([]byte) mem.Ref { return 0 }, func(layer) {}) }

// Rewrite implements rdb.Codec.
func (Type) Rewrite(w *rdb.CommandWriter, key []byte, v *rdb.Value) { w.Restore(key, v) }
