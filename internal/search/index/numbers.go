package index

import (
	"math"

	"github.com/skeindb/skein/internal/base/libm"
	"github.com/skeindb/skein/internal/search/offheap"
	"github.com/skeindb/skein/internal/search/query"
	"github.com/skeindb/skein/internal/search/schema"
)

// A number is an entry of a NUMERIC field, or the cell of a point in a GEO field.
type number struct {
	value float64
	doc   uint32
}

// follows is the position of n.
func (n number) follows(o number) bool {
	return o.value < n.value || o.value == n.value && o.doc < n.doc
}

// Points are ordered by bands of latitude, about 11 km high, and by longitude within a band.
func band(lat float64) float64       { return math.Floor((lat + 90) * 10) }
func cell(band, lon float64) float64 { return float64(band*512) + lon }

// eachNumber visits the entries that a document has in f.numbers.
func (f *field) eachNumber(r record, position int, id uint32, visit func(number)) {
	switch {
	case f.NoIndex:
	case f.Type == schema.Numeric:
		for _, v := range r.numbers(position) {
			visit(number{v, id})
		}
	case f.Type == schema.Geo:
		for p := r.numbers(position); len(p) > 0; p = p[2:] {
			visit(number{cell(band(p[1]), p[0]), id})
		}
	}
}

// A numberMatcher evaluates a range or a circle.
type numberMatcher struct {
	r          *reader
	node       *query.Node
	size       int
	candidates docSet
}

func (r *reader) compileNumbers(n *query.Node) matcher {
	m := &numberMatcher{r: r, node: n}
	m.eachInterval(func(low, high float64) {
		m.size += offheap.Estimate(&r.arena, &r.fields[n.Field].numbers, number{low, 0}.follows, number{high, noDoc}.follows)
		r.spend(16)
	})
	return m
}

// eachInterval visits intervals of the field's entries that together contain all matches.
func (m *numberMatcher) eachInterval(visit func(low, high float64)) {
	n := m.node
	if n.Kind == query.Range {
		visit(n.Min, n.Max)
		return
	}
	angle := n.Radius/query.EarthRadius + 1e-9 // with a margin for rounding
	south, north := n.Lat-angle/query.Degree, n.Lat+angle/query.Degree
	if south <= -90 || north >= 90 { // around a pole
		visit(cell(band(south), -180), cell(band(north), 180))
		return
	}
	reach := libm.Asin(min(1, libm.Sin(angle)/libm.Cos(n.Lat*query.Degree))) / query.Degree
	for b := band(south); b <= band(north); b++ {
		for _, turn := range [...]float64{-360, 0, 360} {
			if west, east := max(n.Lon-reach+turn, -180), min(n.Lon+reach+turn, 180); west <= east {
				visit(cell(b, west), cell(b, east))
			}
		}
	}
}

func (m *numberMatcher) estimate() int { return m.size }

func (m *numberMatcher) next(from uint32) uint32 {
	if !m.candidates.ready {
		m.eachInterval(m.collect)
		m.candidates.finish(m.r)
	}
	return m.candidates.next(from)
}

func (m *numberMatcher) collect(low, high float64) {
	for from := (number{low, 0}); ; from.doc++ {
		m.r.spend(64)
		run := offheap.From(&m.r.arena, &m.r.fields[m.node.Field].numbers, from.follows)
		if len(run) == 0 {
			return
		}
		for _, from = range run {
			if from.value > high {
				return
			}
			m.candidates.add(m.r, from.doc)
		}
	}
}

func (m *numberMatcher) match(id uint32, d *document) (float64, bool) {
	n := m.node
	if m.candidates.ready && n.Kind == query.Range {
		return 0, m.candidates.has(id)
	}
	values := m.r.record(d).numbers(n.Field)
	m.r.work += 2 * len(values)
	for i, v := range values {
		if n.Kind == query.Range && n.Min <= v && v <= n.Max ||
			n.Kind == query.Circle && i%2 == 0 && query.Meters(n.Lon, n.Lat, v, values[i+1]) <= n.Radius {
			return 0, true
		}
	}
	return 0, false
}
