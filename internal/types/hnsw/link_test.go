package hnsw

import (
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
)

func emptyGraph(t *testing.T) *Graph {
	heap, err := mem.New(mem.Options{Reserve: 64 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { heap.Close() })
	return &Graph{Header: &Header{Space: Space{Dim: 32}, M: 16}, Arena: ds.Arena{Heap: heap}}
}

func nearATopic(g *Graph, r *rand.Rand) Vector {
	const topics = 12
	x, topic := make([]float32, g.Dim), rand.New(rand.NewPCG(3, r.Uint64N(topics)))
	for i := range x {
		x[i] = float32(topic.NormFloat64() + r.NormFloat64()/2)
	}
	return g.Encode(x)
}

// The graph holds the latest vectors on a few topics, with the levels and the search effort of a search index.
func TestGraphDoesNotDecayWithTurnover(t *testing.T) {
	const nodes, turnovers = 4000, 2
	g, r := emptyGraph(t), rand.New(rand.NewPCG(1, 2))

	var live []ID
	missed := 0
	for range 1 + turnovers {
		for range nodes {
			v := nearATopic(g, r)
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

func anywhere(g *Graph, r *rand.Rand) Vector {
	x := make([]float32, g.Dim)
	for i := range x {
		x[i] = float32(r.NormFloat64())
	}
	return g.Encode(x)
}

func TestShrinkingGraphKeepsItsRecall(t *testing.T) {
	for _, tt := range []struct {
		name   string
		vector func(*Graph, *rand.Rand) Vector
		least  float64
	}{
		{"vectors on a few topics", nearATopic, 0.99},
		{"vectors without clusters", anywhere, 0.87},
	} {
		if got := recallAfterShrinking(t, tt.vector); got < tt.least {
			t.Errorf("%s: the recall is %.3f, want at least %.2f", tt.name, got, tt.least)
		}
	}
}

// recallAfterShrinking deletes three quarters of a graph, and returns the share of nearest neighbours that searches find.
func recallAfterShrinking(t *testing.T, vector func(*Graph, *rand.Rand) Vector) float64 {
	const nodes, left, queries, nearest = 4000, 1000, 200, 10
	g, r := emptyGraph(t), rand.New(rand.NewPCG(1, 2))
	var live []ID
	for range nodes {
		live = append(live, g.Add(vector(g, r), nil, r.Uint64(), 100))
	}
	for _, id := range live[left:] {
		g.Delete(id)
	}

	found := 0
	for range queries {
		v, exact := vector(g, r), []Match{}
		for _, id := range live[:left] {
			exact = append(exact, g.match(v, id))
		}
		slices.SortFunc(exact, byDistance)
		for _, m := range g.Search(Query{Vector: v, Effort: nearest}) {
			if slices.Contains(exact[:nearest], m) {
				found++
			}
		}
	}
	return float64(found) / (queries * nearest)
}

// A new topic is far from all other nodes. It stays reachable only if the upper levels are searched widely enough to link it to other topics.
func TestTopicsThatAreAddedInTurnStayReachable(t *testing.T) {
	const topics, each = 100, 40
	g, r := emptyGraph(t), rand.New(rand.NewPCG(1, 2))
	g.M = 4
	for range topics {
		centre := make([]float32, g.Dim)
		for i := range centre {
			centre[i] = float32(r.NormFloat64())
		}
		for range each {
			x := slices.Clone(centre)
			for i := range x {
				x[i] += float32(r.NormFloat64() / 20)
			}
			g.Add(g.Encode(x), nil, r.Uint64(), 40)
		}
	}

	lost := 0
	for id := range ID(topics * each) {
		if g.Search(Query{Vector: g.Vector(id), Effort: 10})[0].ID/each != id/each {
			lost++
		}
	}
	if lost > topics*each/6 { // 13 % with so few links, and 23 % if the upper levels get a quarter of the effort
		t.Errorf("%d of %d searches end in another topic", lost, topics*each)
	}
}
