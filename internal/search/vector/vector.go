// Package vector holds the vectors of one field of a search index, and measures distances between them.
// Package hnsw stores them and provides the graph; a FLAT field is a graph without links.
// The caller does the locking.
package vector

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/search/schema"
	"github.com/skeindb/skein/internal/types/hnsw"
	"github.com/skeindb/skein/internal/types/module"
)

// A Set is the vectors of one field. Each has an owner, the number of a document.
type Set struct {
	Graph hnsw.Graph
	*schema.VectorOptions
	random      *rand.Rand
	sketchBytes int // before each vector

	parked, dead []hnsw.ID // see pending.go
	removals     int       // rises when nodes leave the graph
	scratch      []byte
}

// NewSet returns an empty set.
func NewSet(o *schema.VectorOptions, h *mem.Heap) *Set {
	s := &Set{VectorOptions: o, sketchBytes: sketchBytes(o), random: rand.New(rand.NewPCG(1, 2))}
	s.Graph = hnsw.Graph{
		// To the graph, a vector is a string of bytes.
		Header: &hnsw.Header{Space: hnsw.Space{Dim: uint32(s.sketchBytes + o.Bytes()), Quantization: hnsw.Int8}},
		Parked: s.isParked,
		Arena:  ds.Arena{Heap: h},
		Metric: func(a, b hnsw.Vector) float32 { return max(float32(s.Distance(a, b)), -math.MaxFloat32) },
	}
	if o.HNSW {
		s.Graph.M = uint32(max(o.M, 2))
	}
	if s.sketchBytes > 0 {
		s.Graph.Beyond = s.beyond
	}
	return s
}

// Prepare checks a blob and converts it to the form in which it is stored and compared. It may change and keep blob.
func (s *Set) Prepare(blob []byte) (hnsw.Vector, error) {
	v, err := s.Check(blob)
	if err == nil && s.sketchBytes > 0 {
		v.Data = s.withSketch(blob)
	}
	return v, err
}

// Check is Prepare without the sketch, for Park or a FLAT set.
func (s *Set) Check(blob []byte) (hnsw.Vector, error) {
	v := hnsw.Vector{Data: blob, Length: 1}
	if len(blob) != s.Bytes() {
		return v, fmt.Errorf("could not add vector with blob size %d (expected size %d)", len(blob), s.Bytes())
	}
	if s.sum(blob, blob, true) != 0 {
		return v, errors.New("vector has an element that is infinite or not a number")
	}
	switch {
	case s.Metric != schema.Cosine:
	case s.Element == schema.Float32:
		normalize(module.AsSlice[float32](blob))
	case s.Element == schema.Float64:
		normalize(module.AsSlice[float64](blob))
	default: // too coarse to be scaled
		if length := float32(math.Sqrt(s.sum(blob, blob, false))); length > 0 {
			v.Length = length
		}
	}
	return v, nil
}

func normalize[T float32 | float64](v []T) {
	var squares float64
	for _, x := range v {
		squares += float64(float64(x) * float64(x))
	}
	if length := T(math.Sqrt(squares)); length > 0 {
		for i := range v {
			v[i] /= length
		}
	}
}

// Distance returns the distance between two prepared vectors. It is never NaN.
func (s *Set) Distance(a, b hnsw.Vector) float64 {
	d := s.sum(a.Data[s.sketchBytes:], b.Data[s.sketchBytes:], s.Metric == schema.L2)
	if s.Metric != schema.L2 {
		d = 1 - d/(float64(a.Length)*float64(b.Length))
	}
	switch {
	case math.IsNaN(d): // after an overflow
		return math.Inf(1)
	case s.Element == schema.Float64:
		return d
	}
	return float64(float32(d))
}

// sum adds up the squared differences of the elements, or else their products.
func (s *Set) sum(a, b []byte, differences bool) (sum float64) {
	switch s.Element {
	case schema.Float32:
		return sumFloat32(a, b, differences)
	case schema.Float64:
		y := module.AsSlice[float64](b)
		for i, x := range module.AsSlice[float64](a) {
			if differences {
				sum += float64((x - y[i]) * (x - y[i]))
			} else {
				sum += float64(x * y[i])
			}
		}
		return sum
	}
	var x, y [128]float32
	for len(a) > 0 {
		n := min(len(a), len(x)*s.Element.Size())
		sum += sumFloat32(widen(x[:], s.Element, a[:n]), widen(y[:], s.Element, b[:n]), differences)
		a, b = a[n:], b[n:]
	}
	return sum
}

func sumFloat32(a, b []byte, differences bool) float64 {
	if differences {
		return float64(hnsw.SquaredDistance(a, b))
	}
	return float64(hnsw.Dot(a, b))
}

// Locate does the part of adding v that only reads the graph. Searches may run meanwhile, other writers not.
func (s *Set) Locate(v hnsw.Vector) (place hnsw.Place) {
	if !s.HNSW {
		return place
	}
	return s.Graph.Locate(v, s.nextLevel(), s.EFConstruction)
}

func (s *Set) nextLevel() (level int) {
	for level < hnsw.MaxLevel && s.random.Uint32N(s.Graph.M) == 0 {
		level++
	}
	return level
}

// Insert adds v, without an owner, at the place that Locate has returned.
func (s *Set) Insert(v hnsw.Vector, place *hnsw.Place) hnsw.ID {
	var payload [payloadBytes]byte
	return s.Graph.Insert(v, payload[:], place)
}

// Owner returns the owner of a vector, or 0 if it has none or has been deleted.
func (s *Set) Owner(id hnsw.ID) uint32 {
	if !s.Graph.Has(id) {
		return 0
	}
	return binary.LittleEndian.Uint32(s.Graph.Payload(id))
}

// SetOwner changes the owner of a vector.
func (s *Set) SetOwner(id hnsw.ID, doc uint32) {
	binary.LittleEndian.PutUint32(s.Graph.Payload(id), doc)
}

// Free empties the set.
func (s *Set) Free() {
	s.parked, s.dead, s.removals = nil, nil, s.removals+1
	s.Graph.Free(s.Graph.Arena)
	*s.Graph.Header = hnsw.Header{Space: s.Graph.Space, M: s.Graph.M}
}
