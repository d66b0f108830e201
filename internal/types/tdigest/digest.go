// Package tdigest is the t-digest of Redis 8, which estimates quantiles. digest.go has the structure and the
// estimates, and commands.go the commands.
//
// New values wait in a buffer, and queries and files need them merged. Estimates depend on when merges
// happen, so a primary tells its replicas of every merge that the values alone do not cause.
package tdigest

import (
	"cmp"
	"math"
	"slices"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/module"
	"github.com/skeindb/skein/internal/types/prob"
)

// TypeID is the number of the type.
const TypeID store.TypeID = 13

const typeName = "TDIS-TYPE"

// Type implements command.DataType.
type Type struct{}

// Info implements store.Type.
func (Type) Info() store.TypeInfo {
	return prob.Info(TypeID, typeName, module.Layout[mem.Ref, Type]{}, 0)
}

// header is the inline value. Its only block has the centroids: the merged ones in order, then the others.
type header struct {
	module.Blocks[mem.Ref]
	state
}

type state struct {
	compression, merged, unmerged, merges int64
	mergedWeight, unmergedWeight          float64
	min, max                              float64
	// saved says that the value was written or loaded with its buffer merged, so some nodes may have it that
	// way and others not. The next TDIGEST.ADD makes all of them merge first.
	saved bool
}

type centroid struct{ mean, weight float64 }

const maxCompression = 1 << 24

func newState(compression int64) state {
	return state{compression: compression, min: math.MaxFloat64, max: -math.MaxFloat64}
}

func (s *state) capacity() int64 { return 6*s.compression + 10 }
func (s *state) size() int64     { return 16 * s.capacity() }
func (s *state) weight() float64 { return s.mergedWeight + s.unmergedWeight }

// digest is a t-digest in use. The conversions to float64 in its methods prevent fused multiply-adds, so
// that all processors get the same results.
type digest struct {
	*state
	nodes []centroid // of length merged + unmerged
}

func (h *header) open(a ds.Arena) digest {
	return digest{&h.state, module.AsSlice[centroid](a.Bytes(h.All(a)[0]))[:h.merged+h.unmerged]}
}

// clone returns a copy on the Go heap.
func (d *digest) clone() digest {
	s := *d.state
	return digest{&s, slices.Clone(d.nodes)}
}

func (d *digest) add(c centroid) {
	if int64(len(d.nodes)) >= d.capacity()-1 {
		d.merge()
	}
	d.min, d.max, d.unmergedWeight = min(d.min, c.mean), max(d.max, c.mean), d.unmergedWeight+c.weight
	if last := len(d.nodes) - 1; int64(len(d.nodes)) == d.capacity() { // only after a file with centroids that do not merge
		d.nodes[last].weight += c.weight
		d.mergedWeight, d.unmergedWeight = d.weight(), 0
		return
	}
	d.nodes, d.unmerged = append(d.nodes, c), d.unmerged+1
}

func (d *digest) merge() {
	if d.saved = false; d.unmerged == 0 {
		return
	}
	slices.SortStableFunc(d.nodes, func(a, b centroid) int { return cmp.Compare(a.mean, b.mean) })
	total, before, out := d.weight(), 0.0, d.nodes[:1]
	scale := float64(d.compression) / (2 * math.Pi * total * math.Log(total))
	for _, c := range d.nodes[1:] {
		last := &out[len(out)-1]
		joint := last.weight + c.weight
		q0, q2, shift := before/total, (before+joint)/total, (c.mean-last.mean)*c.weight/joint
		if z := joint * scale; z > q0*(1-q0) || z > q2*(1-q2) {
			before, out = before+last.weight, append(out, c)
		} else if math.IsInf(shift, 0) {
			*last = centroid{float64(last.mean*(last.weight/joint)) + float64(c.mean*(c.weight/joint)), joint}
		} else {
			*last = centroid{last.mean + shift, joint}
		}
	}
	d.nodes, d.merged, d.unmerged, d.mergedWeight, d.unmergedWeight, d.merges = out, int64(len(out)), 0, total, 0, d.merges+1
}

// quantile needs a merged digest, as do the next methods. It interpolates between the centres of
// centroids, and takes one of weight 1 for an exact value.
func (d *digest) quantile(q float64) float64 {
	if len(d.nodes) == 0 {
		return math.NaN()
	}
	total, first, last := d.mergedWeight, d.nodes[0], d.nodes[len(d.nodes)-1]
	index := float64(q * total)
	switch {
	case len(d.nodes) == 1:
		return first.mean
	case index < 1:
		return d.min
	case first.weight > 1 && index < first.weight/2:
		return d.min + float64((index-1)/(first.weight/2-1)*(first.mean-d.min))
	case index > total-1:
		return d.max
	case last.weight > 2 && total-index <= last.weight/2:
		return d.max - float64((total-index-1)/(last.weight/2-1)*(d.max-last.mean))
	}
	at := first.weight / 2
	for i, right := range d.nodes[1:] {
		left := d.nodes[i]
		next := at + (left.weight+right.weight)/2
		if next <= index {
			at = next
			continue
		}
		toLeft, toRight := index-at-left.exact(), next-index-right.exact()
		if left.weight == 1 && toLeft < 0 {
			return left.mean
		} else if right.weight == 1 && toRight <= 0 {
			return right.mean
		}
		return min(max((float64(left.mean*toRight)+float64(right.mean*toLeft))/(toRight+toLeft), left.mean), right.mean)
	}
	return d.max
}

// exact returns the weight on each side of c that is known to lie at its mean.
func (c centroid) exact() float64 {
	if c.weight == 1 {
		return 0.5
	}
	return 0
}

// cdf returns the share of values below x, plus half the share of those equal to it.
func (d *digest) cdf(x float64) float64 {
	if len(d.nodes) == 0 {
		return math.NaN()
	}
	total, first, last := d.mergedWeight, d.nodes[0], d.nodes[len(d.nodes)-1]
	switch {
	case x < d.min:
		return 0
	case x > d.max:
		return 1
	case len(d.nodes) == 1:
		return 0.5
	case x < first.mean && x == d.min:
		return 0.5 / total
	case x < first.mean:
		return (1 + float64((x-d.min)/(first.mean-d.min)*(first.weight/2-1))) / total
	case x > last.mean && x < d.max:
		return 1 - (1+float64((d.max-x)/(d.max-last.mean)*(last.weight/2-1)))/total
	}
	before := 0.0
	for i, right := range d.nodes[1:] {
		switch left := d.nodes[i]; {
		case left.mean == x:
			equal := 0.0
			for ; i < len(d.nodes) && d.nodes[i].mean == x; i++ {
				equal += d.nodes[i].weight
			}
			return (before + equal/2) / total
		case x < right.mean:
			between := (left.weight+right.weight)/2 - left.exact() - right.exact()
			return (before + left.weight/2 + left.exact() + between*(x-left.mean)/(right.mean-left.mean)) / total
		default:
			before += left.weight
		}
	}
	return 1 - 0.5/total
}

func (d *digest) trimmedMean(low, high float64) float64 {
	from, to := math.Floor(d.mergedWeight*low), math.Ceil(d.mergedWeight*high)
	var before, sum, count float64
	for _, c := range d.nodes {
		part := min(max(0, to-before), c.weight-min(max(0, from-before), c.weight))
		before, sum, count = before+c.weight, sum+float64(c.mean*part), count+part
	}
	return sum / count
}

// Write implements module.Format. The format has no place for the buffer.
func (Type) Write(w *module.Writer, v []byte) {
	h := module.As[header](v)
	d := h.open(w.Arena)
	if d.unmerged > 0 {
		d, h.saved = d.clone(), h.saved || !w.ForDigest
		d.merge()
	}
	w.ID(typeName, 0)
	w.Double(float64(d.compression), d.min, d.max)
	w.Uint(uint64(d.capacity()), uint64(d.merged), 0, uint64(d.merges))
	w.Double(d.mergedWeight, 0)
	for _, c := range d.nodes {
		w.Double(c.mean)
	}
	for _, c := range d.nodes {
		w.Double(c.weight)
	}
}

func read(v *rdb.Value) digest {
	compression := v.ItemDouble()
	d := digest{state: &state{compression: int64(compression), min: v.ItemDouble(), max: v.ItemDouble(), saved: true}}
	capacity, merged, _ := v.ItemUint(), v.ItemUint(), v.ItemUint() // Redis saves no unmerged centroids
	d.merged, d.merges, d.mergedWeight, _ = int64(merged), int64(v.ItemUint()), v.ItemDouble(), v.ItemDouble()
	if !(compression >= 1 && compression <= maxCompression) || capacity != uint64(d.capacity()) || merged > capacity || !(d.mergedWeight >= 0) {
		v.Corrupt("t-digest of compression %g with %d of %d centroids", compression, merged, capacity)
	}
	for i := uint64(0); i < merged && v.Err() == nil; i++ {
		d.nodes = append(d.nodes, centroid{mean: v.ItemDouble()})
	}
	for i := range d.nodes {
		if d.nodes[i].weight = v.ItemDouble(); !(d.nodes[i].weight > 0) || math.IsNaN(d.nodes[i].mean) {
			v.Corrupt("t-digest with the centroid %v", d.nodes[i])
		}
	}
	return d
}

// set makes h a copy of d, with size bytes for centroids.
func (h *header) set(a ds.Arena, d digest, size int64) {
	h.state = *d.state
	h.Splice(a, nil, 0, h.Len(), h.AllocZero(a, int(size)))
	copy(h.open(a).nodes, d.nodes)
}

// Decode implements rdb.Codec. It leaves the buffer to the first TDIGEST.ADD, so that a short payload cannot
// take much memory.
func (Type) Decode(b *rdb.Builder, v *rdb.Value) error {
	d := read(v)
	if size := 16 * (len(d.nodes) + 1); b.Claim(v, size) {
		module.Begin[header](b, TypeID).set(b.Arena(), d, int64(size))
	}
	return nil
}

// Check implements rdb.Codec.
func (Type) Check(v *rdb.Value) { read(v) }

// Rewrite implements rdb.Codec.
func (Type) Rewrite(w *rdb.CommandWriter, key []byte, v *rdb.Value) { w.Restore(key, v) }
