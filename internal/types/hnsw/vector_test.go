package hnsw

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/skeindb/skein/internal/types/module"
)

// The kernels agree with plain arithmetic for every length of the remainder.
func TestDotProducts(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for n := range 200 {
		a, b, x, y := make([]int8, n), make([]int8, n), make([]float32, n), make([]float32, n)
		var want int32
		for i := range n {
			a[i], b[i] = int8(rnd.IntN(255)-127), int8(rnd.IntN(255)-127)
			if n%2 == 0 { // the largest sums
				a[i], b[i] = -127, 127
			}
			x[i], y[i], want = float32(a[i]), float32(b[i]), want+int32(a[i])*int32(b[i])
		}
		if got := dotInt8(module.BytesOf(a), module.BytesOf(b)); got != want {
			t.Errorf("dotInt8 of %d = %d, want %d", n, got, want)
		}
		if got := dotFloat(module.BytesOf(x), module.BytesOf(y)); math.Abs(float64(got)-float64(want)) > 0.5 {
			t.Errorf("dotFloat of %d = %v, want %d", n, got, want)
		}
	}
}
