// Package tdigest is the t-digest of Redis 8, which estimates quantiles. digest.go has the structure and the
// estimates, commands.go the commands, and rdb.go the file format.
//
// New values wait in a buffer, and queries need them merged. Estimates depend on when merges happen, so a
// primary tells its replicas of every merge that a query causes, and saving never merges.
package tdigest

import (
	"cmp"
	"math"
	"slices"

	"github.com/skeindb/skein/internal/base/libm"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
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

// header is the inline value. Its only block has the centroids: the merged ones in order, then the buffer. After
// a load the two are mixed, which makes no difference, because a merge begins with a stable sort of all.
type header struct {
	module.Blocks[mem.Ref]
	state
}

type state struct {
	compression, merged, unmerged, merges int64
	weight, unmergedWeight                float64 // weight includes unmergedWeight
	min, max                              float64
}

type centroid struct{ mean, weight float64 }

func byMean(a, b centroid) int { return cmp.Compare(a.mean, b.mean) }

const maxCompression = 1 << 24

func newState(compression int64) state {
	return state{compression: compression, min: math.MaxFloat64, max: -math.MaxFloat64}
}

func (s *state) capacity() int64 { return 6*s.compression + 10 }
func (s *state) size() int64     { return 16 * s.capacity() }

// digest is a t-digest in use. The conversions to float64 in its methods prevent fused multiply-adds, so
// that all processors get the same results.
type digest struct {
	*state
	nodes []centroid      // of length merged + unmerged
	out   *centroidStream // the snapshot that is writing the digest, or nil
}

func (h *header) open(a ds.Arena) digest {
	return digest{state: &h.state, nodes: module.AsSlice[centroid](a.Bytes(h.All(a)[0]))[:h.merged+h.unmerged]}
}

// clone returns a copy on the Go heap.
func (d *digest) clone() digest {
	s := *d.state
	return digest{state: &s, nodes: slices.Clone(d.nodes)}
}

func (d *digest) add(c centroid) {
	if int64(len(d.nodes)) >= d.capacity()-1 {
		d.compress() // also without a buffer: one that Redis has loaded and saved counts as merged centroids
	}
	d.min, d.max, d.weight = min(d.min, c.mean), max(d.max, c.mean), d.weight+c.weight
	if last := len(d.nodes) - 1; int64(len(d.nodes)) == d.capacity() { // only after a file with centroids that do not merge
		d.nodes[last].weight += c.weight
		return
	}
	d.nodes, d.unmerged, d.unmergedWeight = append(d.nodes, c), d.unmerged+1, d.unmergedWeight+c.weight
}

// merge empties the buffer.
func (d *digest) merge() {
	if d.unmerged > 0 {
		d.compress()
	}
}

// compress sorts all centroids and joins neighbours. There must be at least one.
func (d *digest) compress() {
	d.out.changing(d.nodes)
	slices.SortStableFunc(d.nodes, byMean)
	total, before, out := d.weight, 0.0, d.nodes[:1]
	scale := float64(d.compression) / (2 * math.Pi * total * libm.Log(total))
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
	d.nodes, d.merged, d.unmerged, d.unmergedWeight, d.merges = out, int64(len(out)), 0, 0, d.merges+1
}

// quantile needs a merged digest, as do the next methods. It interpolates between the centres of
// centroids, and takes one of weight 1 for an exact value.
func (d *digest) quantile(q float64) float64 {
	if len(d.nodes) == 0 {
		return math.NaN()
	}
	total, first, last := d.weight, d.nodes[0], d.nodes[len(d.nodes)-1]
	index := float64(q * total)
	switch {
	case len(d.nodes) == 1:
		return first.mean
	case index < 1:
		return d.min
	case first.weight > 1 && index < first.weight/2:
		return d.min + float64((index-1)/(float64(first.weight/2)-1)*(first.mean-d.min))
	case index > total-1:
		return d.max
	case last.weight > 2 && total-index <= last.weight/2:
		return d.max - float64((total-index-1)/(float64(last.weight/2)-1)*(d.max-last.mean))
	}
	at := float64(first.weight / 2)
	for i, right := range d.nodes[1:] {
		left := d.nodes[i]
		next := at + float64((left.weight+right.weight)/2)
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
	total, first, last := d.weight, d.nodes[0], d.nodes[len(d.nodes)-1]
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
		return (1 + float64((x-d.min)/(first.mean-d.min)*(float64(first.weight/2)-1))) / total
	case x > last.mean && x < d.max:
		return 1 - (1+float64((d.max-x)/(d.max-last.mean)*(float64(last.weight/2)-1)))/total
	}
	before := 0.0
	for i, right := range d.nodes[1:] {
		switch left := d.nodes[i]; {
		case left.mean == x:
			equal := 0.0
			for ; i < len(d.nodes) && d.nodes[i].mean == x; i++ {
				equal += d.nodes[i].weight
			}
			return (before + float64(equal/2)) / total
		case x < right.mean:
			between := float64((left.weight+right.weight)/2) - left.exact() - right.exact()
			return (before + float64(left.weight/2) + left.exact() + between*(x-left.mean)/(right.mean-left.mean)) / total
		default:
			before += left.weight
		}
	}
	return 1 - 0.5/total
}

func (d *digest) trimmedMean(low, high float64) float64 {
	from, to := math.Floor(d.weight*low), math.Ceil(d.weight*high)
	var before, sum, count float64
	for _, c := range d.nodes {
		part := min(max(0, to-before), c.weight-min(max(0, from-before), c.weight))
		before, sum, count = before+c.weight, sum+float64(c.mean*part), count+part
	}
	return sum / count
}

// sizeFor returns the size of a block for n centroids. It is far less than the whole buffer while n is small,
// so that a digest is as large after commands as after a load.
func (s *state) sizeFor(n int) int { return int(min(16*int64(n+n/16+1), s.size())) }

// set makes h a copy of d, which may be h's own digest, with room for n centroids.
func (h *header) set(a ds.Arena, d digest, n int) {
	block := h.Alloc(a, d.sizeFor(n))
	copy(module.AsSlice[centroid](a.Bytes(block)), d.nodes)
	h.state = *d.state
	h.Splice(a, nil, 0, h.Len(), block)
}

// shrink frees the room that a merge has left, if there is memory for the copy.
func (h *header) shrink(a ds.Arena) {
	d := h.open(a)
	size := a.SizeFor(d.sizeFor(len(d.nodes)))
	if size < a.Size(h.All(a)[0]) && a.Claim(int64(size), mem.Changing) {
		h.set(a, d, len(d.nodes))
		a.Unclaim(int64(size))
	}
}
