package libm

import (
	"encoding/binary"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"testing"
)

type function = func(x, y float64) float64

func unary(f func(float64) float64) function { return func(x, _ float64) float64 { return f(x) } }

var functions = []struct {
	name         string
	ours, theirs function
}{
	{"Exp", unary(Exp), unary(math.Exp)},
	{"Log", unary(Log), unary(math.Log)},
	{"Log2", unary(Log2), unary(math.Log2)},
	{"Log10", unary(Log10), unary(math.Log10)},
	{"Sin", unary(Sin), unary(math.Sin)},
	{"Cos", unary(Cos), unary(math.Cos)},
	{"Tan", unary(Tan), unary(math.Tan)},
	{"Asin", unary(Asin), unary(math.Asin)},
	{"Acos", unary(Acos), unary(math.Acos)},
	{"Atan", unary(Atan), unary(math.Atan)},
	{"Sinh", unary(Sinh), unary(math.Sinh)},
	{"Cosh", unary(Cosh), unary(math.Cosh)},
	{"Tanh", unary(Tanh), unary(math.Tanh)},
	{"Pow", Pow, math.Pow},
	{"Atan2", Atan2, math.Atan2},
}

func TestWholeResultsAreExact(t *testing.T) {
	for i := 1.0; i <= 1000; i++ {
		if got := Pow(i*i, 1.5); got != i*i*i {
			t.Errorf("Pow(%v, 1.5) = %v", i*i, got)
		}
	}
	for n := -22; n <= 22; n++ {
		if x := math.Pow10(n); Log10(x) != float64(n) || Pow(10, float64(n)) != x {
			t.Errorf("Log10(%v) = %v, and Pow(10, %d) = %v", x, Log10(x), n, Pow(10, float64(n)))
		}
	}
	for n := -1074; n <= 1023; n++ {
		if x := math.Ldexp(1, n); Log2(x) != float64(n) || Pow(2, float64(n)) != x {
			t.Errorf("Log2(%v) = %v, and Pow(2, %d) = %v", x, Log2(x), n, Pow(2, float64(n)))
		}
	}
	if got := Pow(8, 1.0/3); got != 2 {
		t.Errorf("Pow(8, 1/3) = %v", got)
	}
}

func TestEdgesAreThoseOfPackageMath(t *testing.T) {
	edges := []float64{math.NaN()}
	for _, x := range []float64{0, 1e-100, 0.5, 1, 1.5, 2, 3, 22, 700, 800, 1e15, 1e100, math.Inf(1)} {
		edges = append(edges, x, -x)
	}

	for _, f := range functions {
		for _, x := range edges {
			for _, y := range edges {
				got, want := f.ours(x, y), f.theirs(x, y)
				same := math.Float64bits(got) == math.Float64bits(want) || (math.IsNaN(got) && math.IsNaN(want))
				if !same && !(math.Abs(got/want-1) < 1e-12) {
					t.Fatalf("%s(%v, %v) = %v, want about %v", f.name, x, y, got, want)
				}
			}
		}
	}
}

// The checksum is from amd64. A change of it changes what replicas compute. Package lualib compares the values with Redis.
func TestEveryProcessorGetsTheSameBits(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	number := func(i int) float64 {
		if i%4 == 0 {
			return math.Float64frombits(r.Uint64())
		}
		return math.Ldexp(float64(int64(r.Uint64())), r.IntN(20)-73)
	}

	var results []byte
	for _, f := range functions {
		for i := range 10_000 {
			if v := f.ours(number(i), number(i)); !math.IsNaN(v) {
				results = binary.LittleEndian.AppendUint64(results, math.Float64bits(v))
			}
		}
	}
	if got, want := crc32.ChecksumIEEE(results), uint32(0xbbe72f57); got != want {
		t.Errorf("the checksum is %#x, want %#x", got, want)
	}
}
