package hnsw

import (
	"cmp"
	"math"
	"slices"
	"sync"
	"unsafe"

	"github.com/skeindb/skein/internal/data/mem"
)

// Match is a node and its distance from a query.
type Match struct {
	ID       ID
	Distance float32
}

func byDistance(a, b Match) int { return cmp.Compare(a.Distance, b.Distance) }

// queue is a binary heap with the least distance on top.
type queue []Match

func (q *queue) push(m Match) {
	h := append(*q, m)
	i := len(h) - 1
	for ; i > 0 && h[(i-1)/2].Distance > m.Distance; i = (i - 1) / 2 {
		h[i] = h[(i-1)/2]
	}
	h[i], *q = m, h
}

func (q *queue) pop() Match {
	h := *q
	top, last := h[0], h[len(h)-1]
	if *q = h[:len(h)-1]; len(h) > 1 {
		q.replaceTop(last)
	}
	return top
}

// replaceTop is pop followed by push.
func (q queue) replaceTop(m Match) {
	i := 0
	for child := 1; child < len(q); child = 2*i + 1 {
		if child+1 < len(q) {
			right := 0 // in this form it compiles without a branch, which could not be predicted
			if q[child+1].Distance < q[child].Distance {
				right = 1
			}
			child += right
		}
		if q[child].Distance >= m.Distance {
			break
		}
		q[i], i = q[child], child
	}
	q[i] = m
}

// Query says what to search for.
type Query struct {
	Vector Vector
	// Effort is how many matches are collected. More take longer, and are more likely the nearest.
	Effort int
	// Accept, unless it is nil, says which nodes may match. The search then expands at most Limit nodes,
	// and a multiple of that for twins.
	Accept func(ID) bool
	Limit  int
	// Proceed, unless it is nil, is called before each node is expanded, and ends the search by returning false.
	// The graph may change during the call, if accepted nodes stay and Accept refuses deleted ones.
	Proceed func() bool

	distinct bool // links between twins are not followed
}

// walk is the memory of a search.
type walk struct {
	seen       []uint64 // a bit for each ID
	visited    []ID
	lines      []uintptr
	twins      []Match // that have been put off
	candidates queue
	best       queue // with negated distances, so that the worst is on top
}

var walks = sync.Pool{New: func() any { return new(walk) }}

func (w *walk) offer(q *Query, m Match) (near bool) {
	if len(w.best) == q.Effort && m.Distance >= -w.best[0].Distance {
		return false
	}
	if q.Accept == nil || q.Accept(m.ID) {
		if len(w.best) < q.Effort {
			w.best.push(Match{m.ID, -m.Distance})
		} else {
			w.best.replaceTop(Match{m.ID, -m.Distance})
		}
	}
	return true
}

// matches empties best, and returns it in order.
func (w *walk) matches() []Match {
	out := make([]Match, len(w.best))
	for i := range slices.Backward(out) {
		out[i] = w.best.pop()
		out[i].Distance = -out[i].Distance
	}
	return out
}

// Search returns the nodes that are probably the nearest, in order. The graph must not be empty.
func (g *Graph) Search(q Query) []Match { return g.searchLevel(&q, g.descend(q.Vector, g.entry, 0), 0) }

// Scan is Search by looking at every node, which is exact.
func (g *Graph) Scan(q Query) []Match {
	var w walk
	for id := range ID(g.Len()) {
		if g.Has(id) {
			w.offer(&q, g.match(q.Vector, id))
		}
	}
	return w.matches()
}

func (g *Graph) match(v Vector, id ID) Match { return Match{id, g.Distance(v, g.Vector(id))} }

// descend goes greedily from a node through its levels above the given one.
func (g *Graph) descend(v Vector, from ID, level int) ID {
	at := g.match(v, from)
	for l := g.Level(from); l > level; {
		before := at.ID
		for _, id := range g.Links(before, l) {
			if g.Beyond != nil && g.Beyond(v, g.Vector(id), at.Distance) {
				continue
			}
			if m := g.match(v, id); m.Distance < at.Distance {
				at = m
			}
		}
		if at.ID == before {
			l--
		}
	}
	return at.ID
}

func (g *Graph) searchLevel(q *Query, from ID, level int) []Match {
	w := walks.Get().(*walk)
	defer walks.Put(w)
	g.visit(w, q, []ID{from}, noNode)
	g.expand(w, q, level, q.Limit, true)
	if len(w.twins) > 0 && !q.distinct {
		w.candidates = w.candidates[:0]
		for _, m := range w.twins {
			if w.offer(q, m) {
				w.candidates.push(m)
			}
		}
		g.expand(w, q, level, min(q.Limit, g.Len())*int(g.M), false) // a node in a chain leads to one more, not to M
	}
	for _, id := range w.visited {
		w.seen[id/64] = 0
	}
	w.visited, w.twins, w.candidates = w.visited[:0], w.twins[:0], w.candidates[:0]
	return w.matches()
}

// expand visits the neighbours of the nearest candidate, for as long as that can improve the result.
func (g *Graph) expand(w *walk, q *Query, level, limit int, putOffTwins bool) {
	for expanded := 0; len(w.candidates) > 0 && (q.Accept == nil || expanded < limit); expanded++ {
		next := w.candidates.pop()
		if len(w.best) == q.Effort && next.Distance > -w.best[0].Distance {
			break
		}
		if q.Proceed != nil {
			if !q.Proceed() {
				w.twins = w.twins[:0]
				return
			}
			if !g.Has(next.ID) {
				continue
			}
		}
		if putOffTwins {
			g.visit(w, q, g.Links(next.ID, level), next)
		} else {
			g.visit(w, q, g.Links(next.ID, level), noNode)
		}
	}
}

// belowAll is less than any distance.
var belowAll = float32(math.Inf(-1))

// noNode has no twins.
var noNode = Match{Distance: belowAll}

// visit offers those of the nodes that are new to the search. Most of the time goes to waiting for their
// vectors, so it first asks the processor for the start of each. Twins of the node from are put off.
func (g *Graph) visit(w *walk, q *Query, ids []ID, from Match) {
	const line = 64
	slots, region, size := g.All(g.Arena), g.Arena.Region(), nodeHeaderBytes+g.Space.Bytes()
	ahead := 4
	switch {
	case g.Beyond != nil: // which reads little more than this
		ahead = 12
	case size <= 16*line: // too short for the processor's own prefetching to help
		ahead = size/line + 2
	}
	fresh := w.markSeen(ids, len(slots))
	lines := slices.Grow(w.lines[:0], len(fresh)*ahead)
	for _, id := range fresh {
		start := uintptr(unsafe.Pointer(unsafe.SliceData(region))) + uintptr(slots[id].ref)
		for i := range uintptr(ahead) {
			lines = append(lines, start+i*line)
		}
	}
	w.lines = lines
	mem.Prefetch(lines)
	for _, id := range fresh {
		v := vectorOf(region[slots[id].ref:][:size])
		if g.Beyond != nil && len(w.best) == q.Effort && g.Beyond(q.Vector, v, -w.best[0].Distance) {
			continue
		}
		if m := (Match{id, g.Distance(q.Vector, v)}); m.Distance == from.Distance && sameVector(v, g.Vector(from.ID)) {
			w.twins = append(w.twins, m)
		} else if w.offer(q, m) {
			w.candidates.push(m)
		}
	}
}

// markSeen marks nodes as seen, and returns those that were not. All IDs are below limit.
func (w *walk) markSeen(ids []ID, limit int) []ID {
	if words := limit/64 + 1; len(w.seen) < words {
		w.seen = append(w.seen, make([]uint64, words-len(w.seen))...)
	}
	first, n, seen := len(w.visited), len(w.visited), w.seen
	visited := slices.Grow(w.visited, len(ids))[:n+len(ids)]
	for _, id := range ids { // without a branch, which could not be predicted
		visited[n] = id
		n += int(^seen[id/64] >> (id % 64) & 1)
		seen[id/64] |= 1 << (id % 64)
	}
	w.visited = visited[:n]
	return visited[first:n]
}
