package tdigest

import (
	"cmp"
	"container/heap"
	"math"
	"slices"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/types/module"
)

// Redis merges a digest before it saves it, so its format has no place for the buffer. Skein writes the buffer
// sorted in among the merged centroids, which for Redis is a valid digest that is less compressed than usual.
// The size of the buffer goes into the bits of the field "unmerged weight", a double that is 0 in Redis's files:
//
//	| 0, 3 bits | weight of the buffer, 34 bits | centroids in the buffer, 27 bits |
//
// As a number that is less than 2^-511, which adds nothing to any weight in Redis.
const (
	bufferCountBits  = 27 // enough for the capacity at maxCompression
	bufferWeightBits = 34
)

// fitBuffer merges a buffer whose weight does not fit its field, which takes a TDIGEST.MERGE of huge digests.
// Commands call it after they have added centroids.
func (d *digest) fitBuffer() {
	if d.unmergedWeight >= 1<<bufferWeightBits || d.unmergedWeight != math.Trunc(d.unmergedWeight) {
		d.merge()
	}
}

// Write implements module.Format.
func (Type) Write(w *module.Writer, v []byte) {
	h := module.As[header](v)
	count := h.merged + h.unmerged
	w.ID(typeName, 0)
	w.Double(float64(h.compression), h.min, h.max)
	w.Uint(uint64(h.capacity()), uint64(count), 0, uint64(h.merges))
	w.Double(h.weight, math.Float64frombits(uint64(h.unmergedWeight)<<bufferCountBits|uint64(h.unmerged)))
	w.Rest(&centroidStream{count: int(count), merge: runHeap{sorting: h.unmerged > 0}}, v)
}

// centroidStream writes all means and then all weights, as they were when the snapshot began. It is a merge
// sort in small steps: it copies and sorts one run of centroids after the other, and then merges the runs.
type centroidStream struct {
	count, copied int
	runs          []*run // copied but not sorted
	merge         runHeap
	weights       [][]byte // encoded, for the means that have been written
}

const runLength = module.PageBytes / 16

type run struct {
	nodes []centroid
	start int // its position in the digest
}

func (s *centroidStream) copyRun(nodes []centroid) {
	end := min(s.copied+runLength, s.count)
	s.runs, s.copied = append(s.runs, &run{slices.Clone(nodes[s.copied:end]), s.copied}), end
}

// changing must be called before any of a digest's centroids change. Appending needs no call. s may be nil.
func (s *centroidStream) changing(nodes []centroid) {
	for s != nil && s.copied < s.count {
		s.copyRun(nodes)
	}
}

// Next implements module.Stream.
func (s *centroidStream) Next(dst []byte, a ds.Arena, v []byte) (_ []byte, more bool) {
	switch {
	case s.copied < s.count:
		s.copyRun(module.As[header](v).open(a).nodes)
	case len(s.runs) > 0:
		if s.merge.sorting {
			slices.SortStableFunc(s.runs[0].nodes, byMean)
		}
		heap.Push(&s.merge, s.runs[0])
		s.runs[0], s.runs = nil, s.runs[1:]
	case s.merge.Len() > 0:
		var weights []byte
		for i := 0; i < runLength && s.merge.Len() > 0; i++ {
			c := s.merge.next()
			dst, weights = rdb.AppendItemDouble(dst, c.mean), rdb.AppendItemDouble(weights, c.weight)
		}
		s.weights = append(s.weights, weights)
	case len(s.weights) > 0:
		dst = append(dst, s.weights[0]...)
		s.weights[0], s.weights = nil, s.weights[1:]
	default:
		return dst, false
	}
	return dst, true
}

// runHeap is a heap.Interface whose first run has the next centroid.
type runHeap struct {
	runs    []*run
	sorting bool // false: the centroids keep their order
}

func (h *runHeap) Len() int      { return len(h.runs) }
func (h *runHeap) Swap(i, j int) { h.runs[i], h.runs[j] = h.runs[j], h.runs[i] }
func (h *runHeap) Push(r any)    { h.runs = append(h.runs, r.(*run)) }

func (h *runHeap) Pop() any {
	last := h.runs[len(h.runs)-1]
	h.runs = slices.Delete(h.runs, len(h.runs)-1, len(h.runs))
	return last
}

func (h *runHeap) Less(i, j int) bool {
	a, b, order := h.runs[i], h.runs[j], 0
	if h.sorting {
		order = byMean(a.nodes[0], b.nodes[0])
	}
	return cmp.Or(order, a.start-b.start) < 0
}

func (h *runHeap) next() centroid {
	r := h.runs[0]
	c := r.nodes[0]
	if r.nodes = r.nodes[1:]; len(r.nodes) == 0 {
		heap.Pop(h)
	} else {
		heap.Fix(h, 0)
	}
	return c
}

func read(v *rdb.Value) digest {
	compression := v.ItemDouble()
	d := digest{state: &state{compression: int64(compression), min: v.ItemDouble(), max: v.ItemDouble()}}
	capacity, count, _ := v.ItemUint(), v.ItemUint(), v.ItemUint() // no unmerged centroids follow, whatever their number
	d.merges, d.weight = int64(v.ItemUint()), v.ItemDouble()
	if buffer := math.Float64bits(v.ItemDouble()); buffer < 1<<(bufferWeightBits+bufferCountBits) {
		d.unmerged, d.unmergedWeight = int64(buffer%(1<<bufferCountBits)), float64(buffer>>bufferCountBits)
	}
	d.merged = int64(count) - d.unmerged
	if !(compression >= 1 && compression <= maxCompression) || capacity != uint64(d.capacity()) || count > capacity {
		v.Corrupt("t-digest of compression %g with %d of %d centroids", compression, count, capacity)
	} else if d.merged < 0 || !(d.weight >= d.unmergedWeight) {
		v.Corrupt("t-digest with %d centroids of weight %g, and %d of weight %g in its buffer", count, d.weight, d.unmerged, d.unmergedWeight)
	}
	for i := uint64(0); i < count && v.Err() == nil; i++ {
		d.nodes = append(d.nodes, centroid{mean: v.ItemDouble()})
	}
	for i := range d.nodes {
		if d.nodes[i].weight = v.ItemDouble(); !(d.nodes[i].weight > 0) || math.IsNaN(d.nodes[i].mean) {
			v.Corrupt("t-digest with the centroid %v", d.nodes[i])
		}
	}
	return d
}

// Decode implements rdb.Codec.
func (Type) Decode(b *rdb.Builder, v *rdb.Value) error {
	if d := read(v); b.Claim(v, d.sizeFor(len(d.nodes))) {
		module.Begin[header](b, TypeID).set(b.Arena(), d, len(d.nodes))
	}
	return nil
}

// Check implements rdb.Codec.
func (Type) Check(v *rdb.Value) { read(v) }

// Rewrite implements rdb.Codec.
func (Type) Rewrite(w *rdb.CommandWriter, key []byte, v *rdb.Value) { w.Restore(key, v) }
