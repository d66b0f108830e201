package hnsw

import (
	"math"
	"math/bits"
	"slices"

	"github.com/skeindb/skein/internal/types/module"
)

// Quantization is how the components of vectors are stored. The numbers are those of Redis's files.
type Quantization uint8

const (
	Float  Quantization = iota // 4 bytes each
	Int8                       // 1 byte each, scaled by the largest
	Binary                     // 1 bit each, in 64-bit words
)

// Space describes the vectors of a graph.
type Space struct {
	Dim          uint32
	Quantization Quantization
}

// Vector is a vector of length 1 in its stored form.
type Vector struct {
	Data   []byte
	Length float32 // before it was scaled to 1
	Range  float32 // with Int8, the component that 127 stands for
}

// Bytes returns the length of Vector.Data.
func (s Space) Bytes() int {
	switch s.Quantization {
	case Float:
		return 4 * int(s.Dim)
	case Int8:
		return int(s.Dim)
	}
	return (int(s.Dim) + 63) / 64 * 8
}

// Encode returns the stored form of x, which has s.Dim finite components.
func (s Space) Encode(x []float32) Vector {
	// Single precision, as in Redis, so that components near a tie are rounded the same way.
	var sum, largest float32
	for four := range slices.Chunk(x, 4) {
		var part float32
		for _, c := range four {
			part += float32(c * c)
			if size := math.Float32frombits(math.Float32bits(c) &^ (1 << 31)); size > largest {
				largest = size
			}
		}
		sum += part
	}
	squares := float64(sum)
	if sum < 0x1p-100 || sum > math.MaxFloat32 { // beyond its range
		squares = 0
		for _, c := range x {
			squares += float64(float64(c) * float64(c))
		}
	}
	v := Vector{Data: make([]byte, s.Bytes()), Length: float32(min(math.Sqrt(squares), math.MaxFloat32))}
	if v.Length == 0 {
		return v
	}
	switch s.Quantization {
	case Float:
		out := module.AsSlice[float32](v.Data)
		for i, c := range x {
			out[i] = c / v.Length
		}
	case Int8:
		v.Range = largest / v.Length
		scale := 127 / v.Range
		for i, c := range x {
			scaled := float64(float32(c / v.Length * scale))
			v.Data[i] = byte(int8(scaled + math.Copysign(0.5, scaled))) // for a float32 this equals math.Round, and is faster
		}
	default:
		for i, c := range x {
			if c > 0 {
				v.Data[i/8] |= 1 << (i % 8)
			}
		}
	}
	return v
}

// Component returns approximately what Encode was given at position i; for Binary only its sign.
func (s Space) Component(v Vector, i int) float32 {
	switch s.Quantization {
	case Float:
		return module.AsSlice[float32](v.Data)[i] * v.Length
	case Int8:
		return float32(int8(v.Data[i])) * v.Range / 127 * v.Length
	}
	return float32(v.Data[i/8]>>(i%8)&1)*2 - 1
}

// Distance returns 1 minus the cosine of the angle between two vectors: from 0 to 2.
func (s Space) Distance(a, b Vector) float32 {
	var cos float32
	switch s.Quantization {
	case Float:
		cos = dotFloat(a.Data, b.Data)
	case Int8:
		cos = float32(dotInt8(a.Data, b.Data)) * (a.Range / 127) * (b.Range / 127)
	default:
		differing, y := 0, module.AsSlice[uint64](b.Data)
		for i, x := range module.AsSlice[uint64](a.Data) {
			differing += bits.OnesCount64(x ^ y[i])
		}
		cos = 1 - 2*float32(differing)/float32(s.Dim)
	}
	if cos > -1 { // which NaN from a damaged file is not
		return max(1-cos, 0)
	}
	return 2
}

// wideBlock is the size of a register of AVX-512.
const wideBlock = 64

func dotInt8(a, b []byte) (sum int32) {
	if n := len(a); wide && n >= wideBlock {
		return dotInt8Wide(&a[0], &b[:n][0], n)
	}
	if n := len(a) &^ (int8Block - 1); accelerated && n > 0 {
		sum, a, b = dotInt8Blocks(&a[0], &b[:n][0], n), a[n:], b[n:]
	}
	b = b[:len(a)]
	for i, x := range a {
		sum += int32(int8(x)) * int32(int8(b[i]))
	}
	return sum
}

func dotFloat(a, b []byte) (sum float32) {
	if n := len(a) &^ (2*wideBlock - 1); wide && n > 0 {
		sum, a, b = dotFloatWide(&a[0], &b[:n][0], n), a[n:], b[n:]
	}
	if n := len(a) &^ 31; accelerated && n > 0 {
		sum, a, b = sum+dotFloatBlocks(&a[0], &b[:n][0], n), a[n:], b[n:]
	}
	y := module.AsSlice[float32](b)
	for i, x := range module.AsSlice[float32](a) {
		sum += float32(x * y[i])
	}
	return sum
}

// Dot returns the inner product of two vectors of float32.
func Dot(a, b []byte) float32 { return dotFloat(a, b) }

// DotInt8 returns the inner product of two vectors of int8, which must not contain -128.
func DotInt8(a, b []byte) int32 { return dotInt8(a, b) }

// SquaredDistance returns the square of the Euclidean distance between two vectors of float32.
func SquaredDistance(a, b []byte) (sum float32) {
	if n := len(a) &^ 31; accelerated && n > 0 {
		sum, a, b = squaredBlocks(&a[0], &b[:n][0], n), a[n:], b[n:]
	}
	y := module.AsSlice[float32](b)
	for i, x := range module.AsSlice[float32](a) {
		sum += float32((x - y[i]) * (x - y[i]))
	}
	return sum
}
