package index

import (
	"cmp"
	"math"
	"math/bits"
	"slices"

	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/search/lexicon"
	"github.com/skeindb/skein/internal/search/query"
)

// A matcher evaluates a clause. The most selective clauses of a query propose candidates, and all test them.
// Documents may come in any order, but ascending is fastest. Any method may call reader.spend.
type matcher interface {
	// estimate returns about how many candidates there are.
	estimate() int
	// next returns the first candidate from this number on, or noDoc. Every match is a candidate.
	next(from uint32) uint32
	// match tests a document that exists.
	match(id uint32, d *document) (score float64, ok bool)
}

const noDoc = lexicon.End

// compile returns the matcher for n, with its scores multiplied by weight.
func (r *reader) compile(n *query.Node, weight float64) matcher {
	r.clauses++
	r.spend(16)
	weight = min(weight*n.Weight, math.MaxFloat32)
	switch n.Kind {
	case query.Nothing:
		return &union{}
	case query.Everything:
		return &everything{r.live, weight}
	case query.Not:
		return &negation{everything{docs: r.live}, r.compile(n.Children[0], 0)}
	case query.Optional:
		return &optional{everything{docs: r.live}, r.compile(n.Children[0], weight)}
	case query.Range, query.Circle:
		return r.compileNumbers(n)
	case query.VectorRange:
		return r.compileVectorRange(n)
	case query.And, query.Or:
		children, clauses := make([]matcher, len(n.Children)), r.clauses
		for i, c := range n.Children {
			children[i] = r.compile(c, weight)
		}
		if n.Kind == query.Or {
			if terms, ok := termsOfLongUnion(children); ok {
				children, r.clauses = terms, clauses+len(terms)
			}
			return r.anyOf(children)
		}
		byCost := slices.Clone(children)
		slices.SortStableFunc(byCost, func(a, b matcher) int { return cmp.Compare(a.estimate(), b.estimate()) })
		others := slices.DeleteFunc(byCost[1:], func(c matcher) bool { return !eachTerm(c, func(*termMatcher) {}) })
		return &intersection{r: r, node: n, children: children, leaders: byCost[:1+len(others)], from: noDoc}
	}
	return r.compileTerms(n, weight)
}

type everything struct {
	docs  int
	score float64
}

func (m *everything) estimate() int                           { return m.docs }
func (m *everything) next(from uint32) uint32                 { return from }
func (m *everything) match(uint32, *document) (float64, bool) { return m.score, true }

type negation struct {
	everything
	child matcher
}

func (m *negation) match(id uint32, d *document) (float64, bool) {
	_, ok := m.child.match(id, d)
	return 0, !ok
}

type optional struct {
	everything
	child matcher
}

func (m *optional) match(id uint32, d *document) (float64, bool) {
	if score, ok := m.child.match(id, d); ok {
		return score, true
	}
	return 0, true
}

type intersection struct {
	r           *reader
	node        *query.Node
	children    []matcher
	leaders     []matcher // the most selective child, and the others that can skip ahead cheaply
	from, found uint32    // the last call of next, which a union repeats
	proximity
}

func (m *intersection) estimate() int { return m.leaders[0].estimate() }

func (m *intersection) next(from uint32) uint32 {
	if m.from <= from && from <= m.found {
		return m.found
	}
	m.from = from
	for i, agreed := 0, 0; agreed < len(m.leaders) && from != noDoc; agreed++ {
		if id := m.leaders[i].next(from); id != from {
			from, agreed = id, 0
			m.r.spend(m.r.clauses)
		}
		if i++; i == len(m.leaders) {
			i = 0
		}
	}
	m.found = from
	return from
}

// Scores are added in the order of the query, because rounding must not depend on a shard's estimates.
func (m *intersection) match(id uint32, d *document) (sum float64, ok bool) {
	if m.from <= id && id < m.found {
		return 0, false
	}
	for _, c := range m.children {
		score, ok := c.match(id, d)
		if !ok {
			return 0, false
		}
		sum += score
	}
	return sum, m.node.Slop < 0 && !m.node.InOrder || m.nearEnough(id, d)
}

type union struct {
	children []matcher
	terms    []*termMatcher // the children, if all are terms
	size     int
	best     bool // the score is the highest, not the sum
}

// manyTerms is the size of a union of terms from which a heap pays.
const manyTerms = 4

func (r *reader) anyOf(children []matcher) matcher {
	if len(children) == 1 {
		return children[0]
	}
	u, terms := &union{children: children, best: r.scorer == DisMax}, make([]*termMatcher, 0, len(children))
	for _, c := range children {
		u.size += c.estimate()
		if t, ok := c.(*termMatcher); ok {
			terms = append(terms, t)
		}
	}
	if len(terms) == len(children) {
		u.terms = terms
	}
	if len(u.terms) < manyTerms {
		return u
	}
	r.clauses -= len(terms) - manyTerms
	return &termUnion{union: u, from: noDoc}
}

// longUnion is the number of clauses from which a union is worth taking apart.
const longUnion = 64

// termsOfLongUnion returns the terms of many clauses, if they consist of nothing else. One heap can then merge
// them, and a document is not tested against each clause.
func termsOfLongUnion(children []matcher) (terms []matcher, ok bool) {
	if len(children) < longUnion {
		return nil, false
	}
	ok = eachTerm(&union{children: children}, func(t *termMatcher) { terms = append(terms, t) })
	return terms, ok
}

// eachTerm visits the terms of a term or a union, and reports whether it consists of nothing else.
func eachTerm(m matcher, visit func(*termMatcher)) (onlyTerms bool) {
	switch m := m.(type) {
	case *termMatcher:
		visit(m)
		return true
	case *termUnion:
		return eachTerm(m.union, visit)
	case *union:
		return !slices.ContainsFunc(m.children, func(c matcher) bool { return !eachTerm(c, visit) })
	}
	return false
}

func (m *union) estimate() int { return m.size }

func (m *union) next(from uint32) uint32 {
	first := uint32(noDoc)
	if m.terms != nil { // mostly the forms of one word, of which few have to move
		for _, t := range m.terms {
			if from < t.from || from > t.cursor.Doc {
				t.next(from)
			}
			first = min(first, t.cursor.Doc)
		}
		return first
	}
	for _, c := range m.children {
		first = min(first, c.next(from))
	}
	return first
}

func (m *union) match(id uint32, d *document) (total float64, found bool) {
	for _, c := range m.children {
		if score, ok := c.match(id, d); ok {
			total, found = m.combine(total, score), true
		}
	}
	return total, found
}

func (m *union) combine(total, score float64) float64 {
	if m.best {
		return max(total, score)
	}
	return total + score
}

// A docSet has the candidates of a clause that does not find them in order. It is a list while that is
// cheaper than a bitmap.
type docSet struct {
	list   []uint32
	bitmap []uint64
	ready  bool

	from, found uint32 // the last call of next, which a union repeats
}

func (s *docSet) add(r *reader, id uint32) {
	switch {
	case id > r.lastDoc:
	case s.bitmap != nil:
		s.bitmap[id/64] |= 1 << (id % 64)
	case len(s.list) < 16+int(r.lastDoc/1024):
		s.list = append(s.list, id)
	default:
		s.bitmap = make([]uint64, r.lastDoc/64+1)
		for _, id := range append(s.list, id) {
			s.add(r, id)
		}
		s.list = nil
	}
}

func (s *docSet) finish(r *reader) {
	slices.Sort(s.list)
	s.ready, r.lines = true, r.lines[:0]
	for _, id := range s.list[:min(len(s.list), 64)] {
		r.lines = r.docs.AppendLines(r.lines, id)
	}
	mem.Prefetch(r.lines)
	r.hold(4*len(s.list) + 8*len(s.bitmap))
}

func (s *docSet) next(from uint32) uint32 {
	if from < s.from || from > s.found {
		s.from, s.found = from, s.find(from)
	}
	return s.found
}

func (s *docSet) find(from uint32) uint32 {
	mask := ^uint64(0) << (from % 64)
	for i := int(from / 64); i < len(s.bitmap); i++ {
		if w := s.bitmap[i] & mask; w != 0 {
			return uint32(64*i + bits.TrailingZeros64(w))
		}
		mask = ^uint64(0)
	}
	if i, _ := slices.BinarySearch(s.list, from); i < len(s.list) {
		return s.list[i]
	}
	return noDoc
}

func (s *docSet) has(id uint32) bool {
	if s.bitmap != nil {
		return s.bitmap[id/64]&(1<<(id%64)) != 0
	}
	return s.next(id) == id
}
