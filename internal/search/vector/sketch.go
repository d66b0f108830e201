package vector

import (
	"math"

	"github.com/skeindb/skein/internal/search/schema"
	"github.com/skeindb/skein/internal/types/hnsw"
	"github.com/skeindb/skein/internal/types/module"
)

// A graph search mostly waits for the memory of vectors that turn out to be too far away. So a long FLOAT32
// vector is stored after a sketch, a copy with one byte for each element:
//
//	| sketch | elements / scale, int8 | padding to 16 bytes | vector |
//
// By the triangle inequality, two sketches give a lower bound on the distance. That rules out most vectors
// after a quarter of the reading, and never changes a result.
type sketch struct {
	squares     float64 // the squared length of the copy
	scale, loss float32 // loss is the distance between the copy and the vector
}

const sketchHeaderBytes, minSketchDim, maxSketchDim = 16, 256, math.MaxInt32 / (127 * 127)

func sketchBytes(o *schema.VectorOptions) int {
	if !o.HNSW || o.Element != schema.Float32 || o.Dim < minSketchDim || o.Dim > maxSketchDim {
		return 0
	}
	return sketchHeaderBytes + (o.Dim+15)&^15
}

func (s *Set) withSketch(blob []byte) []byte {
	out := make([]byte, s.sketchBytes+len(blob))
	copy(out[s.sketchBytes:], blob)
	largest := math.Float32bits(1e-30)
	for _, bits := range module.AsSlice[uint32](blob) {
		largest = max(largest, bits&^(1<<31))
	}
	scale := float64(math.Float32frombits(largest) / 127)
	inverse, squares, lost := 1/scale, 0, 0.0
	for i, x := range module.AsSlice[float32](blob) {
		n := int(float64(float64(x)*inverse)+128.5) - 128
		d := float64(x) - float64(float64(n)*scale)
		out[sketchHeaderBytes+i], squares, lost = byte(n), squares+n*n, lost+float64(d*d)
	}
	*module.As[sketch](out) = sketch{float64(squares) * scale * scale, float32(scale), float32(math.Sqrt(lost))}
	return out
}

// beyond reports whether the sketches prove that the distance is greater than bound.
func (s *Set) beyond(a, b hnsw.Vector, bound float32) bool {
	const rounding = 1e-4 // of Distance, relative
	p, q := module.As[sketch](a.Data), module.As[sketch](b.Data)
	steps := float64(hnsw.DotInt8(a.Data[sketchHeaderBytes:s.sketchBytes], b.Data[sketchHeaderBytes:s.sketchBytes]))
	dot := float64(steps * float64(p.scale) * float64(q.scale))
	if s.Metric == schema.IP {
		lp, lq := math.Sqrt(p.squares), math.Sqrt(q.squares)
		slack := float64((lp+float64(p.loss))*(lq+float64(q.loss))*(1+rounding)) - float64(lp*lq)
		return 1-dot-slack-rounding > float64(bound)
	}
	squared := float64(bound)
	if s.Metric == schema.Cosine { // which is half the squared distance of unit vectors
		squared = 2*squared + rounding
	}
	reach := math.Sqrt(squared) + float64(p.loss+q.loss)
	return p.squares+q.squares-float64(2*dot) > reach*reach*(1+rounding)
}
