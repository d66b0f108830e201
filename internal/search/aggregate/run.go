package aggregate

import (
	"math"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/search/expr"
	"github.com/skeindb/skein/internal/search/index"
	"github.com/skeindb/skein/internal/search/query"
	"github.com/skeindb/skein/internal/search/text"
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

// A Row is a document or a group on its way through the pipeline.
type Row struct {
	Origin
	Cells  []expr.Value
	All    []Pair
	States []State // of a group in a Partial, one for each reducer
}

// An execution is the state of one Run.
type execution struct {
	index.Timer
	rows         []Row
	total        int
	limits       Limits
	bytes, taken int64 // taken from the account
}

type step interface{ run(*execution) }

// A rowStep treats each row by itself.
type rowStep func(*execution)

func (s rowStep) run(e *execution) { s(e) }

// Limits say when a pipeline fails.
type Limits struct {
	Deadline time.Time // none if zero
	Bytes    int64     // of the values that it creates; at most maxBytes counts
	Account  *index.Account
}

func (l *Limits) check(bytes int64) {
	if most := min(l.Bytes, maxBytes); bytes > most {
		query.Fail("Aggregation needs more than %d MB of memory", most>>20)
	}
}

const maxBytes = 1 << 30

func newExecution(limits Limits) *execution {
	return &execution{Timer: index.Timer{Deadline: limits.Deadline}, limits: limits}
}

// spend counts a unit of work that has created values of some size.
func (e *execution) spend(bytes int) {
	if e.bytes += int64(bytes); e.bytes-e.taken > 1<<16 || e.bytes > e.limits.Bytes {
		e.limits.check(e.bytes)
		e.limits.Account.Take(e.bytes - e.taken)
		e.taken = e.bytes
	}
	e.Work(bytes)
}

// release gives back what the execution has taken.
func (e *execution) release() { e.limits.Account.Add(-e.taken) }

func (in *Input) origin() Origin { return Origin{in.Hit.Score, in.Hit.Key} }

func (e *execution) sortByOrigin() {
	e.rows = sortStable(e, e.rows, func(a, b *Row) int { return a.compare(b.Origin) })
}

func (e *execution) newCells(l *layout) []expr.Value {
	e.spend(len(l.names) * expr.Value{}.Bytes())
	return make([]expr.Value, len(l.names))
}

// Run passes documents through the pipeline. total counts the rows after the last GROUPBY or FILTER,
// whatever LIMIT follows.
func (p *Plan) Run(in []Input, limits Limits) (rows [][]Pair, total int, err error) {
	defer query.Catch(&err)
	e := p.begin(in, limits)
	e.run(p.steps)
	return p.output(e), e.total, nil
}

func (p *Plan) begin(in []Input, limits Limits) *execution {
	e := newExecution(limits)
	e.rows, e.total = make([]Row, len(in)), len(in)
	for i := range in {
		e.rows[i] = Row{Origin: in[i].origin(), Cells: e.newCells(p.first), All: in[i].All}
		for _, s := range p.sources {
			e.rows[i].Cells[s.column] = s.get(&in[i])
		}
	}
	return e
}

func (e *execution) run(steps []step) {
	for _, s := range steps {
		s.run(e)
	}
}

func (p *Plan) output(e *execution) [][]Pair {
	rows := make([][]Pair, len(e.rows))
	for i, r := range e.rows {
		rows[i] = p.last.pairs(r)
	}
	return rows
}

func (l *layout) pairs(r Row) []Pair {
	pairs := make([]Pair, 0, len(r.Cells)+len(r.All))
	for i, v := range r.Cells[:len(r.Cells)-len(l.shown)] {
		if column, ok := l.shown[i]; ok {
			v = r.Cells[column]
		}
		if v.Kind != expr.Missing {
			pairs = append(pairs, Pair{l.names[i], v})
		}
	}
	for _, pair := range r.All {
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

func apply(x *expr.Expr, column int) rowStep {
	return func(e *execution) {
		work := e.Work
		for _, r := range e.rows {
			r.Cells[column] = must(x.Eval(r.Cells, work))
			e.spend(r.Cells[column].Bytes())
		}
	}
}

func filter(x *expr.Expr) rowStep {
	return func(e *execution) {
		work := e.Work
		e.rows = slices.DeleteFunc(e.rows, func(r Row) bool {
			e.spend(0)
			return !must(x.Eval(r.Cells, work)).True()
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
	name           string
	column         int
	desc, caseless bool
}

// compare puts rows without a value last, in both directions.
func (k sortKey) compare(x, y expr.Value) int {
	if k.desc || x.IsNull() || y.IsNull() {
		x, y = y, x
	}
	if k.caseless && x.Kind == expr.String && y.Kind == expr.String {
		return text.CompareLower(x.Str, y.Str)
	}
	return expr.Compare(x, y)
}

// best returns the step that keeps all rows which a can keep of more.
func (a *arrangement) best() *arrangement {
	return &arrangement{keys: a.keys, count: a.offset + a.count}
}

func (a *arrangement) run(e *execution) {
	rows := sortStable(e, e.rows, func(x, y *Row) int {
		for _, k := range a.keys {
			if c := k.compare(x.Cells[k.column], y.Cells[k.column]); c != 0 {
				return c
			}
		}
		return 0
	})
	e.rows = rows[min(a.offset, len(rows)):min(a.offset+a.count, len(rows))]
}
