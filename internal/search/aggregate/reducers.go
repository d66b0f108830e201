package aggregate

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/skeindb/skein/internal/search/expr"
	"github.com/skeindb/skein/internal/search/query"
)

// A reducer computes a value from the rows of a group. summarize gets those of one shard, at least one and in order.
// merge makes one state of several, and finish the result of that.
type reducer struct {
	summarize func(e *execution, rows []*Row) State
	merge     func(e *execution, states []State) State
	finish    func(e *execution, s State) expr.Value
}

// A State is what a reducer needs to know about some rows. Each reducer uses only a part of it.
type State struct {
	Count int
	Sums
	Tallies []Tally
	Items   []Item
}

// A Tally says how often a number occurs.
type Tally struct {
	Number float64
	Count  int
}

// An Item is a value that may become part of the result.
type Item struct {
	Origin
	Value, SortKey expr.Value
}

// bytes leaves out strings, which belong to the rows.
func (s *State) bytes() int {
	return 136*(1+len(s.Items)) + 16*len(s.Tallies) + 8*(len(s.Terms)+len(s.Squares)+len(s.Extremes))
}

var null = expr.Value{Kind: expr.Null}

func list(values []expr.Value) expr.Value { return expr.Value{Kind: expr.List, List: values} }

// reducer reads the arguments of a function.
func (p *planner) reducer(function string, a *args) reducer {
	column := func() int { return p.resolve(a.property(function), false) }
	switch function {
	case "COUNT":
		return reducer{
			func(_ *execution, rows []*Row) State { return State{Count: len(rows)} },
			mergeSums,
			func(_ *execution, s State) expr.Value { return expr.Num(float64(s.Count)) },
		}
	case "SUM":
		return ofSums(column(), false, math.NaN(), sum)
	case "AVG":
		return ofSums(column(), false, math.NaN(), mean)
	case "STDDEV":
		return ofSums(column(), true, 0, deviation)
	case "MIN":
		return extreme(column(), math.Inf(1), func(x, y float64) float64 { return min(x, y) })
	case "MAX":
		return extreme(column(), math.Inf(-1), func(x, y float64) float64 { return max(x, y) })
	case "QUANTILE":
		c, q := column(), a.number(function)
		if q > 1 {
			query.Fail("Percentage must be between 0.0 and 1.0")
		}
		if a.more() {
			a.count(function) // the resolution of an estimate; the result here is exact
		}
		return quantile(c, q)
	case "COUNT_DISTINCT", "COUNT_DISTINCTISH":
		return ofDistinct(column(), false, func(items []Item) expr.Value { return expr.Num(float64(len(items))) })
	case "TOLIST":
		return ofDistinct(column(), true, listOf)
	case "RANDOM_SAMPLE":
		return sample(column(), a.count(function))
	case "FIRST_VALUE":
		c := column()
		if !a.accept("BY") {
			return firstValue(c, nil)
		}
		return firstValue(c, &sortKey{column: column(), desc: !a.accept("ASC") && a.accept("DESC")})
	}
	panic(query.Errorf("No such reducer: %.64s", function))
}

// eachValue visits the values of a column that are not null, and the elements of those that are lists.
func (e *execution) eachValue(rows []*Row, column int, visit func(*Row, expr.Value)) {
	for _, r := range rows {
		v := r.Cells[column]
		if e.spend(0); v.Kind != expr.List && !v.IsNull() {
			visit(r, v)
		}
		for _, element := range v.List {
			e.spend(element.Bytes())
			visit(r, element)
		}
	}
}

func (e *execution) eachNumber(rows []*Row, column int, visit func(float64)) (n int) {
	e.eachValue(rows, column, func(_ *Row, v expr.Value) {
		if x, ok := v.Float(); ok {
			visit(x)
			n++
		}
	})
	return n
}

func count(states []State) (n float64) {
	for _, s := range states {
		n += float64(s.Count)
	}
	return n
}

func allTallies(states []State) (all []Tally) {
	for _, s := range states {
		all = append(all, s.Tallies...)
	}
	return all
}

// allItems returns the items in the order of their origins.
func allItems(e *execution, states []State) (all []Item) {
	if len(states) == 1 {
		return states[0].Items
	}
	for _, s := range states {
		all = append(all, s.Items...)
	}
	return sortStable(e, all, func(a, b *Item) int { return a.compare(b.Origin) })
}

func listOf(items []Item) expr.Value {
	values := make([]expr.Value, len(items))
	for i := range items {
		values[i] = items[i].Value
	}
	return list(values)
}

func ofSums(column int, withSquares bool, ifNone float64, f func(*execution, []State) float64) reducer {
	return reducer{func(e *execution, rows []*Row) (s State) {
		s.Count = e.eachNumber(rows, column, func(x float64) { s.add(x, withSquares) })
		return s
	}, mergeSums, func(e *execution, s State) expr.Value {
		if s.Count == 0 {
			return expr.Num(ifNone)
		}
		return expr.Num(f(e, []State{s}))
	}}
}

func extreme(column int, ifNone float64, pick func(x, y float64) float64) reducer {
	return reducer{func(e *execution, rows []*Row) State {
		best := ifNone
		e.eachNumber(rows, column, func(x float64) { best = pick(best, x) })
		return State{Tallies: []Tally{{Number: best}}}
	}, func(_ *execution, states []State) State {
		best := ifNone
		for _, t := range allTallies(states) {
			best = pick(best, t.Number)
		}
		return State{Tallies: []Tally{{Number: best}}}
	}, func(_ *execution, s State) expr.Value {
		return expr.Num(s.Tallies[0].Number)
	}}
}

func quantile(column int, q float64) reducer {
	return reducer{func(e *execution, rows []*Row) (s State) {
		numbers := make([]float64, 0, len(rows))
		s.Count = e.eachNumber(rows, column, func(x float64) { numbers = append(numbers, x) })
		slices.Sort(numbers)
		for i, x := range numbers {
			if i == 0 || cmp.Less(numbers[i-1], x) {
				s.Tallies = append(s.Tallies, Tally{Number: x})
			}
			s.Tallies[len(s.Tallies)-1].Count++
		}
		return s
	}, func(e *execution, states []State) (s State) {
		for _, t := range sortStable(e, allTallies(states), func(a, b *Tally) int { return cmp.Compare(a.Number, b.Number) }) {
			if s.Count += t.Count; len(s.Tallies) == 0 || cmp.Less(s.Tallies[len(s.Tallies)-1].Number, t.Number) {
				s.Tallies = append(s.Tallies, Tally{Number: t.Number})
			}
			s.Tallies[len(s.Tallies)-1].Count += t.Count
		}
		return s
	}, func(_ *execution, s State) expr.Value {
		rank := int(math.Ceil(q * float64(s.Count)))
		for _, t := range s.Tallies {
			if rank -= t.Count; rank <= 0 {
				return expr.Num(t.Number)
			}
		}
		return expr.Num(math.NaN())
	}}
}

// repeats returns a function that reports whether it has been given a value before.
func repeats(e *execution) func(expr.Value) bool {
	seen, key := map[string]bool{}, []byte(nil)
	return func(v expr.Value) bool {
		key = v.AppendKey(key[:0])
		if e.Work(len(key)); seen[string(key)] {
			return true
		}
		seen[string(key)] = true
		return false
	}
}

func ofDistinct(column int, ordered bool, f func([]Item) expr.Value) reducer {
	return reducer{func(e *execution, rows []*Row) (s State) {
		repeated := repeats(e)
		e.eachValue(rows, column, func(r *Row, v expr.Value) {
			item := Item{Value: v}
			if ordered {
				item.Origin = r.Origin
			}
			if !repeated(v) {
				s.Items = append(s.Items, item)
			}
		})
		return s
	}, func(e *execution, states []State) State {
		items := allItems(e, states)
		if len(states) > 1 {
			repeated := repeats(e)
			items = slices.DeleteFunc(items, func(item Item) bool { return repeated(item.Value) })
		}
		return State{Items: slices.Clone(items)}
	}, func(_ *execution, s State) expr.Value {
		return f(s.Items)
	}}
}

// sample gives each value a random score and keeps the n highest, which is fair to shards of any size.
func sample(column, n int) reducer {
	best := func(e *execution, items []Item) []Item {
		return sortStable(e, items, func(a, b *Item) int { return a.compare(b.Origin) })[:min(n, len(items))]
	}
	return reducer{func(e *execution, rows []*Row) State {
		var items []Item
		e.eachValue(rows, column, func(_ *Row, v expr.Value) {
			if items = append(items, Item{Origin: Origin{Score: rand.Float64()}, Value: v}); len(items) > 2*n {
				items = best(e, items)
			}
		})
		return State{Items: best(e, items)}
	}, func(e *execution, states []State) State {
		items := allItems(e, states)
		return State{Items: slices.Clone(items[:min(n, len(items))])}
	}, func(_ *execution, s State) expr.Value {
		return listOf(s.Items)
	}}
}

func firstValue(column int, by *sortKey) reducer {
	return reducer{func(e *execution, rows []*Row) State {
		first, key := rows[0], expr.Value{}
		if by != nil {
			first = slices.MinFunc(rows, func(a, b *Row) int {
				e.Work(0)
				return by.compare(a.Cells[by.column], b.Cells[by.column])
			})
			key = first.Cells[by.column]
		}
		return State{Items: []Item{{first.Origin, first.Cells[column], key}}}
	}, func(e *execution, states []State) State {
		var first Item
		for i, item := range allItems(e, states) {
			if i == 0 || by != nil && by.compare(item.SortKey, first.SortKey) < 0 {
				first = item
			}
		}
		return State{Items: []Item{first}}
	}, func(_ *execution, s State) expr.Value {
		if s.Items[0].Value.IsNull() {
			return null
		}
		return s.Items[0].Value
	}}
}
