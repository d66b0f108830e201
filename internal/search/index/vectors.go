package index

import (
	"cmp"
	"math"
	"slices"

	"github.com/skeindb/skein/internal/search/query"
	"github.com/skeindb/skein/internal/search/vector"
	"github.com/skeindb/skein/internal/types/hnsw"
)

// A probe measures distances from the vector of a query.
type probe struct {
	r      *reader
	field  int
	set    *vector.Set
	vector hnsw.Vector
	cost   int // the work of one distance
}

func (r *reader) newProbe(field int, blob string) probe {
	set := r.fields[field].vectors
	v, err := set.Prepare([]byte(blob))
	if err != nil {
		query.Fail("Error parsing vector similarity query: %v", err)
	}
	return probe{r, field, set, v, 4 + set.Dim/32}
}

// distance returns that of a document's nearest vector, or NaN if it has none.
func (p *probe) distance(d *document) float64 {
	least := math.NaN()
	for _, node := range p.r.record(d).nodes(p.field) {
		if x := p.set.Distance(p.vector, p.set.Graph.Vector(node)); !(x >= least) {
			least = x
		}
		p.r.work += p.cost
	}
	return least
}

// owner returns the visible document that has a vector, or 0.
func (p *probe) owner(node hnsw.ID) uint32 {
	r, newest := p.r, p.set.Owner(node)
	id := newest
	for id != 0 && r.docs.At(id).added&^removedFlag > r.version {
		id = r.older[id]
	}
	if id == 0 {
		return 0
	}
	if d := r.docs.At(id); r.exists(d) && r.allowed(d) && (id == newest || slices.Contains(r.record(d).nodes(p.field), node)) {
		return id
	}
	return 0
}

// scanIsBetter reports whether to measure the distance to each of some documents, rather than to search
// the graph for effort of them. The fewer they are, the more other nodes a search has to pass.
func (p *probe) scanIsBetter(docs, effort int) bool {
	const alwaysExact, distancesPerResult = 1000, 8
	all := float64(p.set.Graph.Count)
	n := min(float64(docs), all)
	parked, _ := p.set.Pending()
	return !p.set.HNSW || parked > 0 || n <= alwaysExact || n <= all/20 || n <= distancesPerResult*float64(effort)*all/n
}

// walk searches the graph for effort vectors of visible documents that pass a filter, which may be nil.
// It returns nil if it finds fewer, or has cost as much as a scan of docs documents.
func (p *probe) walk(effort, docs int, filter matcher) []hnsw.Match {
	r, steps := p.r, docs/8
	found := p.set.Graph.Search(hnsw.Query{
		Vector: p.vector, Effort: effort, Limit: math.MaxInt,
		Accept: func(node hnsw.ID) bool {
			id := p.owner(node)
			return id != 0 && (filter == nil || r.matchWithoutPause(filter, id))
		},
		Proceed: func() bool {
			steps--
			return steps >= 0 && r.err == nil && r.proceed(8*p.cost)
		},
	})
	if r.err != nil {
		panic(r.err)
	}
	if steps < 0 || len(found) < effort {
		return nil
	}
	return found
}

// matchWithoutPause tests a document while the graph must not change. An error is left in r.err.
func (r *reader) matchWithoutPause(m matcher, id uint32) (ok bool) {
	defer query.Catch(&r.err)
	r.noPause = true
	_, ok = m.match(id, r.docs.At(id))
	r.noPause, r.work = false, r.work+r.clauses
	return ok
}

// nearest returns the documents that a KNN clause selects, with their distances as ranks.
func (r *reader) nearest(k *query.KNN, filter matcher) []candidate {
	p, best := r.newProbe(k.Field, k.Vector), ranking{r: r, limit: k.K}
	if k.K == 0 {
		return nil
	}
	offer := func(id uint32, d *document, score float64) bool {
		if x := p.distance(d); !math.IsNaN(x) {
			best.offer(candidate{id: id, doc: d, rank: x, score: score})
		}
		return true
	}
	docs := filter.estimate()
	for effort := max(k.K, cmp.Or(k.Effort, p.set.EFRuntime)); !k.Exact && !p.scanIsBetter(docs, effort); effort *= 4 {
		found := p.walk(effort, docs, filter)
		if found == nil {
			break
		}
		seen := make(map[uint32]bool, k.K)
		best.all = make([]candidate, 0, k.K)
		for _, m := range found {
			if id := p.owner(m.ID); !seen[id] {
				score, _ := filter.match(id, r.docs.At(id))
				if seen[id] = offer(id, r.docs.At(id), score); len(seen) == k.K {
					return best.all
				}
			}
			r.spend(1)
		}
		best.all = nil // too few documents, because they have several vectors each
	}
	r.each(filter, offer)
	return best.all
}

// A vectorMatcher evaluates VECTOR_RANGE.
type vectorMatcher struct {
	probe
	node       *query.Node
	candidates docSet
	scan       bool // every document is a candidate
}

func (r *reader) compileVectorRange(n *query.Node) matcher {
	m := &vectorMatcher{probe: r.newProbe(n.Field, n.Text), node: n}
	if n.Yield != "" {
		r.ranges = append(r.ranges, m)
	}
	return m
}

// The number of matches is unknown. This estimate lets a selective filter lead, which is exact.
func (m *vectorMatcher) estimate() int {
	if n := int(m.set.Graph.Count); !m.scanIsBetter(n, 1) {
		return max(n/20, 1000)
	}
	return m.r.live
}

func (m *vectorMatcher) next(from uint32) uint32 {
	if !m.candidates.ready {
		m.scan = !m.collect()
		m.candidates.finish(m.r)
	}
	if m.scan {
		return from
	}
	return m.candidates.next(from)
}

// collect searches the graph with more and more effort, until half of what it finds is out of range.
func (m *vectorMatcher) collect() bool {
	docs, border := int(m.set.Graph.Count), m.node.Radius*(1+cmp.Or(m.node.Epsilon, m.set.Epsilon))
	for effort := 64; !m.scanIsBetter(docs, effort); effort *= 4 {
		found := m.walk(effort, docs, nil)
		if found == nil {
			break
		}
		if float64(found[effort/2].Distance) > border {
			for _, f := range found {
				m.candidates.add(m.r, m.owner(f.ID))
			}
			return true
		}
	}
	return false
}

func (m *vectorMatcher) match(_ uint32, d *document) (float64, bool) {
	return 0, m.distance(d) <= m.node.Radius
}
