package aggregate

import (
	"math"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/search/expr"
	"github.com/skeindb/skein/internal/search/index"
	"github.com/skeindb/skein/internal/search/query"
)

// An Input is a document that the query has found.
type Input struct {
	Hit    index.Hit
	Values []expr.Value // as named by Plan.Loads
	All    []Pair       // with Plan.LoadAll
}

// A Pair is a property of a row.
type Pair struct {
	Name  string
	Value expr.Value
}

type row struct {
	cells []expr.Value
	all   []Pair
}

// An execution is the state of one Run.
type execution struct {
	rows   []row
	total  int
	limits Limits
	worked int // since the clock was read
	bytes  int64
}

type step func(*execution)

// Limits say when a pipeline fails.
type Limits struct {
	Deadline time.Time // none if zero
	Bytes    int64     // of the values that it creates; at most maxBytes counts
}

const maxBytes = 1 << 30

// spend counts a unit of work that has created values of some size.
func (e *execution) spend(bytes int) {
	most := min(e.limits.Bytes, maxBytes)
	if e.bytes += int64(bytes); e.bytes > most {
		query.Fail("Aggregation needs more than %d MB of memory", most>>20)
	}
	e.work(bytes)
}

// work counts a unit of work on values of some size, and checks the deadline now and then.
func (e *execution) work(bytes int) {
	const unit, betweenChecks = 1 << 10, 64 << 10
	if e.worked += unit + bytes; e.worked < betweenChecks {
		return
	}
	if e.worked = 0; !e.limits.Deadline.IsZero() && time.Until(e.limits.Deadline) < 0 {
		panic(index.ErrTimeout)
	}
}

func (e *execution) newCells(l *layout) []expr.Value {
	e.spend(len(l.names) * expr.Value{}.Bytes())
	return make([]expr.Value, len(l.names))
}

// Run passes documents through the pipeline. total counts the rows after the last GROUPBY or FILTER,
// whatever LIMIT follows.
func (p *Plan) Run(in []Input, limits Limits) (rows [][]Pair, total int, err error) {
	defer query.Catch(&err)
	e := &execution{rows: make([]row, len(in)), total: len(in), limits: limits}
	for i := range in {
		e.rows[i] = row{e.newCells(p.first), in[i].All}
		for _, s := range p.sources {
			e.rows[i].cells[s.column] = s.get(&in[i])
		}
	}
	for _, step := range p.steps {
		step(e)
	}
	rows = make([][]Pair, len(e.rows))
	for i, r := range e.rows {
		rows[i] = p.last.pairs(r)
	}
	return rows, e.total, nil
}

func (l *layout) pairs(r row) []Pair {
	pairs := make([]Pair, 0, len(r.cells)+len(r.all))
	for i, v := range r.cells {
		if v.Kind != expr.Missing {
			pairs = append(pairs, Pair{l.names[i], v})
		}
	}
	for _, pair := range r.all {
		if !slices.Contains(l.names, pair.Name) {
			pairs = append(pairs, pair)
		}
	}
	return pairs
}

func score(in *Input) expr.Value { return expr.Num(in.Hit.Score) }

func distance(i int) func(*Input) expr.Value {
	return func(in *Input) expr.Value {
		if math.IsNaN(in.Hit.Distances[i]) {
			return expr.Value{}
		}
		return expr.Num(in.Hit.Distances[i])
	}
}

func apply(x *expr.Expr, column int) step {
	return func(e *execution) {
		work := e.work
		for _, r := range e.rows {
			r.cells[column] = must(x.EvalMetered(r.cells, work))
			e.spend(r.cells[column].Bytes())
		}
	}
}

func filter(x *expr.Expr) step {
	return func(e *execution) {
		work := e.work
		e.rows = slices.DeleteFunc(e.rows, func(r row) bool {
			e.spend(0)
			return !must(x.EvalMetered(r.cells, work)).True()
		})
		e.total = len(e.rows)
	}
}

// An arrangement sorts rows and keeps some of them.
type arrangement struct {
	keys          []sortKey
	offset, count int
}

type sortKey struct {
	name   string
	column int
	desc   bool
}

// compare puts rows without a value last, in both directions.
func (k sortKey) compare(a, b row) int {
	x, y := a.cells[k.column], b.cells[k.column]
	if k.desc || x.IsNull() || y.IsNull() {
		x, y = y, x
	}
	return expr.Compare(x, y)
}

func (a *arrangement) run(e *execution) {
	order := make([]int, len(e.rows))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(i, j int) int {
		e.spend(0)
		for _, k := range a.keys {
			if c := k.compare(e.rows[i], e.rows[j]); c != 0 {
				return c
			}
		}
		return i - j
	})
	var kept []row
	for _, i := range order[min(a.offset, len(order)):min(a.offset+a.count, len(order))] {
		kept = append(kept, e.rows[i])
	}
	e.rows = kept
}
