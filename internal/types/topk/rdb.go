package topk

import (
	"bytes"
	"math"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/types/module"
)

// savedEntry is a place of the heap in the RDB format.
type savedEntry struct {
	fingerprint, length uint32
	_                   uint64 // Redis writes an address
	count               uint32
	draws               uint32 // in the first place; padding for Redis
}

// Write implements module.Format.
func (Type) Write(w *module.Writer, v []byte) {
	s := module.As[sketch](v)
	k := s.Len() - 1
	w.ID(typeName, 0)
	w.Uint(uint64(k), s.width, s.depth)
	w.Double(s.decay)
	w.Block(s.All(w.Arena)[0].ref, s.size())
	w.BeginString(k * module.SizeOf[savedEntry]())
	w.Rest(&heapStream{draws: s.draws, compress: w.Options.Compress}, v)
}

// heapStream writes the heap as it was when the snapshot began: all places as one string, and then the
// item of each place.
type heapStream struct {
	draws         uint32
	compress      bool
	places, items int              // how many have been written
	old           map[int]oldPlace // the places that have changed before their item was written
}

type oldPlace struct {
	entry
	block []byte
}

var noItem = []byte{0}

// place returns place i as it was.
func (h *heapStream) place(a ds.Arena, heap []entry, i int) oldPlace {
	if p, ok := h.old[i]; ok {
		return p
	}
	if e := heap[i]; e.ref != 0 {
		return oldPlace{e, a.At(e.ref, int(e.length)+1)}
	}
	return oldPlace{heap[i], noItem}
}

// changing must be called before place i of the heap changes. h may be nil.
func (h *heapStream) changing(a ds.Arena, heap []entry, i int) {
	if h == nil || i < h.items {
		return
	}
	if h.old == nil {
		h.old = map[int]oldPlace{}
	}
	if _, ok := h.old[i]; !ok {
		p := h.place(a, heap, i)
		h.old[i] = oldPlace{p.entry, bytes.Clone(p.block)}
	}
}

// Next implements module.Stream.
func (h *heapStream) Next(dst []byte, a ds.Arena, v []byte) (_ []byte, more bool) {
	heap, end := module.As[sketch](v).heap(a), len(dst)+module.PageBytes
	for ; h.places < len(heap) && len(dst) < end; h.places++ {
		p := h.place(a, heap, h.places)
		saved := [1]savedEntry{{fingerprint: p.fingerprint, length: p.length, count: p.count}}
		if h.places == 0 {
			saved[0].draws = h.draws
		}
		dst = append(dst, module.BytesOf(saved[:])...)
	}
	for ; h.items < len(heap) && len(dst) < end; h.items++ {
		dst = rdb.AppendItemString(dst, h.place(a, heap, h.items).block, h.compress)
		delete(h.old, h.items)
	}
	return dst, h.items < len(heap)
}

// read passes each entry, beginning with that of the cells, to add with the content of its block.
func (s *sketch) read(v *rdb.Value, add func(e entry, content []byte)) {
	k := v.ItemUint()
	s.width, s.depth, s.decay = v.ItemUint(), v.ItemUint(), v.ItemDouble()
	cells := v.ItemString()
	if !s.valid(k) || len(cells) != s.size() {
		v.Corrupt("top-%d list with %d by %d cells in %d bytes", k, s.width, s.depth, len(cells))
	}
	add(entry{}, cells)
	saved := module.AsSlice[savedEntry](bytes.Clone(v.ItemString()))
	if uint64(len(saved)) != k {
		v.Corrupt("top-%d list with %d places", k, len(saved))
	}
	for i := 0; i < len(saved) && v.Err() == nil; i++ {
		e, item := saved[i], v.ItemString()
		if s.draws = saved[0].draws; len(item) == 0 || len(item) > math.MaxInt32 {
			v.Corrupt("top-k item of %d bytes", len(item))
		} else if len(item) == 1 && e.count == 0 && e.fingerprint != fingerprint(nil) {
			add(entry{}, nil)
		} else {
			add(entry{cell: cell{e.fingerprint, e.count}, length: uint32(len(item) - 1)}, item)
		}
	}
}

// Decode implements rdb.Codec.
func (Type) Decode(b *rdb.Builder, v *rdb.Value) error {
	s := module.Begin[sketch](b, TypeID)
	s.read(v, func(e entry, content []byte) {
		e.ref = s.Load(b, v, content)
		s.Append(b.Arena(), e)
	})
	return nil
}

// Check implements rdb.Codec.
func (Type) Check(v *rdb.Value) { new(sketch).read(v, func(entry, []byte) {}) }

// Rewrite implements rdb.Codec.
func (Type) Rewrite(w *rdb.CommandWriter, key []byte, v *rdb.Value) { w.Restore(key, v) }
