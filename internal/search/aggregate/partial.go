package aggregate

import (
	"cmp"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/search/index"
	"github.com/skeindb/skein/internal/search/query"
)

// A Partial is what the start of a pipeline makes of one shard's documents. The shard runs the leading APPLY and FILTER
// steps. If SORTBY or LIMIT comes next, it keeps its best rows, and if GROUPBY does, it makes one row of each group.
type Partial struct {
	Total int // the rows that have passed the filters
	Rows  []Row
}

// An Origin is the first document behind a row or a value. Sorting by it restores the order that one server would have.
type Origin struct {
	Score float64
	Key   string
}

func (o Origin) compare(other Origin) int {
	return cmp.Or(cmp.Compare(other.Score, o.Score), strings.Compare(o.Key, other.Key))
}

// Splits reports whether Partial and Finish can replace Run. There is no need if the search itself limits the hits,
// and no way if scores are relative to the best of all shards.
func (p *Plan) Splits() bool {
	return (len(p.steps) > 0 || p.Cursor) && p.Limit < 0 && p.Query.KNN == nil && p.Scorer != index.BM25StdNorm
}

// split returns the leading steps that look at one row at a time, the next step or nil, and the others.
func (p *Plan) split() (leading []step, next step, rest []step) {
	for i, s := range p.steps {
		if _, ok := s.(rowStep); !ok {
			return p.steps[:i], s, p.steps[i+1:]
		}
	}
	return p.steps, nil, nil
}

// Partial runs the start of the pipeline on some of the documents, which are in the order of index.Merge.
func (p *Plan) Partial(in []Input, limits Limits) (part Partial, err error) {
	defer query.Catch(&err)
	leading, next, _ := p.split()
	e := p.begin(in, limits)
	defer e.release()
	e.run(leading)
	switch next := next.(type) {
	case *arrangement:
		next.best().run(e)
	case *grouping:
		next.summarize(e)
	}
	return Partial{e.total, e.rows}, nil
}

// Finish returns what Run would for the documents of all parts, which have none in common.
func (p *Plan) Finish(parts []Partial, limits Limits) (rows [][]Pair, total int, err error) {
	defer query.Catch(&err)
	_, next, rest := p.split()
	e, cells, states := newExecution(limits), len(p.first.names), 0
	if g, ok := next.(*grouping); ok {
		cells, states = len(g.keys), len(g.reducers)
	}
	for _, part := range parts {
		e.total, e.rows = e.total+part.Total, append(e.rows, part.Rows...)
	}
	for _, r := range e.rows {
		if e.spend(96); len(r.Cells) != cells || len(r.States) != states {
			query.Fail("A shard has sent rows that do not fit the aggregation")
		}
	}
	e.sortByOrigin()
	switch next := next.(type) {
	case *arrangement:
		next.run(e)
	case *grouping:
		next.combine(e)
	}
	e.run(rest)
	return p.output(e), e.total, nil
}

// sortStable returns a sorted copy. Unlike slices.SortStableFunc, it moves each element once and obeys the deadline.
func sortStable[T any](e *execution, all []T, compare func(a, b *T) int) []T {
	order := make([]int, len(all))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(i, j int) int {
		e.Work(0)
		return cmp.Or(compare(&all[i], &all[j]), i-j)
	})
	sorted := make([]T, len(all))
	for i, from := range order {
		sorted[i] = all[from]
	}
	return sorted
}
