package vector

import (
	"math/rand/v2"
	"testing"

	"github.com/skeindb/skein/internal/search/schema"
	"github.com/skeindb/skein/internal/types/hnsw"
	"github.com/skeindb/skein/internal/types/module"
)

func TestBeyondAgreesWithDistance(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for _, metric := range []schema.Metric{schema.L2, schema.IP, schema.Cosine} {
		s := NewSet(&schema.VectorOptions{HNSW: true, Dim: 301, Metric: metric}, nil)
		random := func() hnsw.Vector {
			x := make([]float32, s.Dim)
			for i := range x {
				x[i] = r.Float32() - 0.25
			}
			v, _ := s.Prepare(module.BytesOf(x))
			return v
		}
		for range 100 {
			a, b := random(), random()
			if d := s.Graph.Distance(a, b); s.Graph.Beyond(a, b, d) || !s.Graph.Beyond(a, b, d-max(d, -d)/10) {
				t.Fatalf("%v: Beyond disagrees with the distance %v", metric, d)
			}
		}
	}
}

func TestFloat16(t *testing.T) {
	for x, want := range map[float64]uint16{1: 0x3c00, -2: 0xc000, 0.1: 0x2e66, 65504: 0x7bff, 1e6: 0x7c00, 0x1p-24: 1} {
		b, _ := AppendElements(nil, schema.Float16, []float64{x})
		if got := module.AsSlice[uint16](b)[0]; got != want {
			t.Errorf("%v = %#x, want %#x", x, got, want)
		}
	}
}
