package aggregate

import (
	"slices"

	"github.com/skeindb/skein/internal/search/query"
)

// A Stream makes the Partial of a shard from one page of documents after the other, in any order. It keeps only what
// the result needs: the groups, the best rows, or the keys of a large cursor.
type Stream struct {
	plan          *Plan
	limits        Limits
	part          Partial
	bytes, folded int64 // of part, now and after the last fold
	onlyKeys      bool
}

// leastFold is how many bytes a stream collects before it folds them, and keysAbove how many a cursor may have as rows.
const leastFold, keysAbove = 256 << 10, 4 << 20

// NewStream begins a stream for a plan that Splits.
func (p *Plan) NewStream(limits Limits) *Stream { return &Stream{plan: p, limits: limits} }

// Add takes a page.
func (s *Stream) Add(in []Input) (err error) {
	defer query.Catch(&err)
	slices.SortFunc(in, func(a, b Input) int { return a.origin().compare(b.origin()) })
	part := must(s.plan.Partial(in, s.limits))
	if s.onlyKeys {
		keepOnlyKeys(part.Rows)
	}
	s.part.Total, s.part.Rows = s.part.Total+part.Total, append(s.part.Rows, part.Rows...)
	if s.resize(s.bytes + rowBytes(part.Rows)); s.bytes > 2*s.folded+leastFold {
		s.fold()
	}
	return nil
}

// End returns the result.
func (s *Stream) End() (_ Partial, err error) {
	defer query.Catch(&err)
	s.fold()
	return s.part, nil
}

// Reset forgets all pages.
func (s *Stream) Reset() {
	s.resize(0)
	*s = *s.plan.NewStream(s.limits)
}

func (s *Stream) resize(bytes int64) {
	s.limits.check(bytes)
	s.limits.Account.Take(bytes - s.bytes)
	s.bytes = bytes
}

func (s *Stream) fold() {
	e := newExecution(s.limits)
	defer e.release()
	e.rows = s.part.Rows
	switch _, next, _ := s.plan.split(); next := next.(type) {
	case *arrangement:
		e.sortByOrigin()
		next.best().run(e)
		clear(e.rows[len(e.rows):cap(e.rows)])
	case *grouping:
		e.sortByOrigin()
		next.fold(e)
	default:
		if s.onlyKeys = s.onlyKeys || s.plan.Pageable && s.bytes > keysAbove; s.onlyKeys {
			keepOnlyKeys(e.rows)
		}
	}
	s.part.Rows, s.folded = e.rows, rowBytes(e.rows)
	s.resize(s.folded)
}

func keepOnlyKeys(rows []Row) {
	for i := range rows {
		rows[i] = Row{Origin: rows[i].Origin}
	}
}

// OnlyKeys returns the keys of all rows in their order, if a Stream has dropped the values of some. Plan.Page reads them again.
func (p *Plan) OnlyKeys(parts []Partial) (keys []string) {
	dropped := func(part Partial) bool {
		return len(part.Rows) > 0 && len(part.Rows[0].Cells)+len(part.Rows[0].All) == 0
	}
	if _, next, _ := p.split(); next != nil || !p.Cursor || len(p.first.names) == 0 && !p.LoadAll || !slices.ContainsFunc(parts, dropped) {
		return nil
	}
	var all []Origin
	for _, part := range parts {
		for i := range part.Rows {
			all = append(all, part.Rows[i].Origin)
		}
	}
	slices.SortFunc(all, Origin.compare)
	keys = make([]string, len(all))
	for i := range all {
		keys[i] = all[i].Key
	}
	return keys
}

func rowBytes(rows []Row) int64 {
	n := 0
	for i := range rows {
		r := &rows[i]
		n += 40 + len(r.Key) + list(r.Cells).Bytes()
		for _, pair := range r.All {
			n += 16 + len(pair.Name) + pair.Value.Bytes()
		}
		for j := range r.States {
			n += r.States[j].bytes()
			for _, item := range r.States[j].Items {
				n += len(item.Key) + len(item.Value.Str)
			}
		}
	}
	return int64(n)
}

// fold leaves one summary of each group.
func (g *grouping) fold(e *execution) {
	groups := g.regroup(e)
	e.rows = make([]Row, len(groups))
	var states []State
	for i, group := range groups {
		e.rows[i] = *group.members[0]
		for j := 0; j < len(g.reducers) && len(group.members) > 1; j++ {
			states = states[:0]
			for _, r := range group.members {
				states = append(states, r.States[j])
			}
			e.rows[i].States[j] = g.reducers[j].merge(e, states)
		}
	}
}
