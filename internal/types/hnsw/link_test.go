package hnsw

import (
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
)

// The graph holds the latest vectors on a few topics, with the levels and the search effort of a search index.
func TestGraphDoesNotDecayWithTurnover(t *testing.T) {
	const dim, topics, nodes, turnovers = 32, 12, 4000, 2
	heap, err := mem.New(mem.Options{Reserve: 64 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer heap.Close()
	g := &Graph{Header: &Header{Space: Space{Dim: dim}, M: 16}, Arena: ds.Arena{Heap: heap}}

	r := rand.New(rand.NewPCG(1, 2))
	vector := func() Vector {
		x, topic := make([]float32, dim), rand.New(rand.NewPCG(3, r.Uint64N(topics)))
		for i := range x {
			x[i] = float32(topic.NormFloat64() + r.NormFloat64()/2)
		}
		return g.Encode(x)
	}

	var live []ID
	missed := 0
	for range 1 + turnovers {
		for range nodes {
			v := vector()
			place := g.Locate(v, bits.TrailingZeros64(r.Uint64())/4, 100)
			live = append(live, g.Insert(v, nil, &place))
			if len(live) > nodes {
				g.Delete(live[0])
				live = live[1:]
			}
		}
		for _, id := range live {
			if !slices.ContainsFunc(g.Search(Query{Vector: g.Vector(id), Effort: 10}), func(m Match) bool { return m.ID == id }) {
				missed++
			}
		}
	}
	if searches := (1 + turnovers) * nodes; missed > searches/100 {
		t.Errorf("%d of %d searches for a node's own vector miss it", missed, searches)
	}
}
