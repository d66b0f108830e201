package index

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/skeindb/skein/internal/search/vector"
)

func TestDistances(t *testing.T) {
	const dim = 171 // takes every path of the kernels
	for _, element := range []string{"FLOAT32", "FLOAT64", "FLOAT16", "BFLOAT16", "INT8", "UINT8"} {
		var a, b []float64
		var ab, aa, bb float64
		for i := range dim {
			p, q := float64(i*7%100), float64(i*13%90-40)
			if element == "UINT8" {
				q += 200
			}
			a, b, ab, aa, bb = append(a, p), append(b, q), ab+p*q, aa+p*p, bb+q*q
		}
		for metric, want := range map[string]float64{"L2": aa + bb - 2*ab, "IP": 1 - ab, "COSINE": 1 - ab/math.Sqrt(aa*bb)} {
			t.Run(element+metric, func(t *testing.T) {
				x := newIndex(t, fmt.Sprint("v VECTOR FLAT 6 DIM ", dim, " TYPE ", element, " DISTANCE_METRIC ", metric))
				put(x, &Doc{Key: []byte("k"), Fields: []Value{{Present: true, Numbers: a}}})
				v := must(vector.AppendElements(nil, x.fields[0].Vector.Element, b))
				if got := search(x, request(x, "*=>[KNN 1 @v $v]", string(v))).Hits[0].Distances[0]; math.Abs(got-want) > 1e-6 {
					t.Errorf("distance %v, want %v", got, want)
				}
			})
		}
	}
}

func randomVector(r *rand.Rand) (blobOf string, first float32) {
	v := make([]float32, 8)
	for i := range v {
		v[i] = float32(r.NormFloat64())
	}
	return blob(v...), v[0]
}

// After many replacements the graph must find nearly what a FLAT field finds, and never too few, also with
// filters that lead away from the query.
func TestRecall(t *testing.T) {
	for metric, radius := range map[string]string{"L2": "3", "IP": "0", "COSINE": "0.2"} {
		r, options := rand.New(rand.NewPCG(1, 1)), " TYPE FLOAT32 DIM 8 DISTANCE_METRIC "+metric
		x := newIndex(t, "n NUMERIC flat VECTOR FLAT 6"+options+" graph VECTOR HNSW 10 EF_CONSTRUCTION 40 EF_RUNTIME 30"+options)
		for i := range 4000 {
			v, first := randomVector(r)
			b := x.NewBatch()
			b.Park = i%3 != 2
			b.Put(newDoc(fmt.Sprint(r.IntN(3500)), fmt.Sprint(first), v, v))
			if must(b.Commit()); i%50 == 10 {
				x.Link(4)
			}
		}
		v, _ := randomVector(r)
		if got, want := keys(search(x, request(x, "*=>[KNN 30 @graph $v]", v))), keys(search(x, request(x, "*=>[KNN 30 @flat $v]", v))); !slices.Equal(got, want) {
			t.Errorf("%s: with parked vectors: %v, want %v", metric, got, want)
		}
		for x.Backlog().Parked > 0 {
			x.Link(4)
		}
		for _, q := range []string{"*=>[KNN 10 @%s $v]", "@n:[0 inf]=>[KNN 10 @%s $v]", "@n:[2 inf]=>[KNN 10 @%s $v]",
			"(-@n:[-inf 2.5])=>[KNN 10 @%s $v]", "@%s:[VECTOR_RANGE " + radius + " $v]"} {
			found, all := 0, 0
			for range 20 {
				v, _ := randomVector(r)
				req := request(x, fmt.Sprintf(q, "graph"), v)
				got, want := keys(search(x, req)), keys(search(x, request(x, fmt.Sprintf(q, "flat"), v)))
				if req.Query.KNN != nil && len(got) != len(want) {
					t.Fatalf("%s %s: %d hits, want %d", metric, q, len(got), len(want))
				}
				slices.Sort(got)
				for _, key := range want {
					if _, ok := slices.BinarySearch(got, key); ok {
						found++
					}
				}
				all += len(want)
			}
			if found <= all*95/100 {
				t.Errorf("%s %s: found %d of %d", metric, q, found, all)
			}
		}
	}
}

// Writers swap the tags of pairs of documents, with and without new vectors, and move the index's memory. Every query must see each pair once.
func TestConcurrentBatchesAreSeenWhole(t *testing.T) {
	const pairs = 1100
	x := newIndex(t, "t TAG v VECTOR HNSW 8 TYPE FLOAT32 DIM 8 DISTANCE_METRIC L2 EF_CONSTRUCTION 20")
	write := func(r *rand.Rand, pair int) {
		v, _ := randomVector(rand.New(rand.NewPCG(uint64(pair), r.Uint64N(2))))
		side := r.IntN(2)
		put(x, newDoc(fmt.Sprint(side, pair), "on", v), newDoc(fmt.Sprint(1-side, pair), "off", v))
	}
	for pair := range pairs {
		write(rand.New(rand.NewPCG(0, 0)), pair)
	}
	var wg sync.WaitGroup
	var writes atomic.Int32
	var moving sync.Mutex
	for i := range uint64(4) {
		wg.Go(func() {
			for r := rand.New(rand.NewPCG(i, 0)); writes.Load() < 1000; {
				if i%2 == 0 {
					write(r, r.IntN(pairs))
					if writes.Add(1)%50 == 0 {
						moving.Lock()
						moveAll(x)
						moving.Unlock()
					}
					continue
				}
				v, _ := randomVector(r)
				for q, want := range map[string]int{"@t:{on}": pairs, "@t:{on}=>[KNN 20 @v $v]": 20} {
					res, seen := must(x.Search(request(x, q, v))), map[string]bool{}
					for _, key := range keys(res) {
						seen[key[2:]] = true
					}
					if len(seen) != want || res.Total != want {
						t.Errorf("%s: %d hits of %d pairs, want %d", q, res.Total, len(seen), want)
					}
				}
			}
		})
	}
	for wg.Wait(); x.Backlog().Dead > 0; {
		x.Repair()
	}
	if x.fields[1].vectors.Graph.Count != 2*pairs {
		t.Errorf("%d vectors are left, want %d", x.fields[1].vectors.Graph.Count, 2*pairs)
	}
}

func TestLongVectorGetsItsSketchWhenItIsLinked(t *testing.T) {
	x, v := newIndex(t, "v VECTOR HNSW 6 TYPE FLOAT32 DIM 256 DISTANCE_METRIC L2"), blob(slices.Repeat([]float32{1, 2}, 128)...)
	b, set := x.NewBatch(), x.fields[0].vectors
	b.Park = true
	b.Put(newDoc("k", v))
	must(b.Commit())
	if x.Link(1); x.Backlog().Parked != 0 || !slices.Equal(set.Graph.Vector(0).Data, must(set.Prepare([]byte(v))).Data) {
		t.Error("it differs from a vector that was linked at once")
	}
}
