package index

import (
	"math"
	"slices"
)

// A Page has some matches of a query. It is valid during the call that gets it.
type Page struct {
	Version uint64
	Hits    []Hit
	Values  []SortValue // for each hit, those of the fields
}

const pageHits = 256

// Pages evaluates a request without KNN, order and limit, and passes all matches to visit, with their values in some
// fields for which KeepsValue holds. The index is not locked during visit, but all pages are of one version.
func (x *Index) Pages(req *Request, fields []int, visit func(*Page) error) (err error) {
	failure := x.read(req.Scope, func(r *reader) {
		r.beginScoring(req)
		root, p := r.compile(req.Query.Root, 1), Page{Version: r.version}
		flush := func() bool {
			if r.pauseFor(func() { err = visit(&p) }); r.closed {
				panic(ErrClosed)
			}
			p.Hits, p.Values = p.Hits[:0], p.Values[:0]
			return err == nil
		}
		r.each(root, func(id uint32, d *document, score float64) bool {
			p.Hits = append(p.Hits, r.hit(req, &candidate{doc: d, score: r.finalScore(root, id, d, score)}, -1))
			for _, field := range fields {
				p.Values = append(p.Values, r.copyValue(d, field))
			}
			return len(p.Hits) < pageHits || flush()
		})
		if len(p.Hits) > 0 {
			flush()
		}
	})
	if failure != nil {
		return failure
	}
	return err
}

func (r *reader) copyValue(d *document, field int) SortValue {
	if sorted, written := r.record(d).sortText(field); sorted != nil {
		return SortValue{Present: true, IsText: true, Text: string(written)}
	}
	return r.copySortValue(d, field)
}

func (r *reader) copySortValue(d *document, field int) SortValue {
	if x, text := r.sortValue(d, field); text != nil {
		return SortValue{Present: true, IsText: true, Text: string(text[1:])}
	} else if !math.IsNaN(x) {
		return SortValue{Present: true, Number: x}
	}
	return SortValue{}
}

// eachOfKeys is each for Scope.Only.
func (r *reader) eachOfKeys(m matcher, visit func(uint32, *document, float64) bool) {
	for _, id := range r.only {
		if d := r.docs.At(id); r.exists(d) && r.allowed(d) {
			if score, ok := m.match(id, d); ok && !visit(id, d, score) {
				return
			}
		}
		r.spend(1 + r.clauses)
	}
}

// findOnly must be called before the first pause.
func (r *reader) findOnly() {
	for _, key := range r.Only {
		if id := r.findDoc(key); id != 0 {
			r.only = append(r.only, id)
		}
	}
	slices.Sort(r.only)
}
