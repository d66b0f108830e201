package aggregate

import (
	"math"
	"math/rand/v2"
	"slices"

	"github.com/skeindb/skein/internal/search/expr"
	"github.com/skeindb/skein/internal/search/query"
)

// A reducer sums up the rows of a group, of which there is at least one.
type reducer func(e *execution, rows []*row) expr.Value

var null = expr.Value{Kind: expr.Null}

func list(values []expr.Value) expr.Value { return expr.Value{Kind: expr.List, List: values} }

// reducer reads the arguments of a function.
func (p *planner) reducer(function string, a *args) reducer {
	column := func() int { return p.resolve(a.property(function), false) }
	switch function {
	case "COUNT":
		return func(_ *execution, rows []*row) expr.Value { return expr.Num(float64(len(rows))) }
	case "SUM":
		return ofNumbers(column(), math.NaN(), sum)
	case "AVG":
		return ofNumbers(column(), math.NaN(), mean)
	case "MIN":
		return ofNumbers(column(), math.Inf(1), slices.Min)
	case "MAX":
		return ofNumbers(column(), math.Inf(-1), slices.Max)
	case "STDDEV":
		return ofNumbers(column(), 0, deviation)
	case "QUANTILE":
		c, q := column(), a.number(function)
		if q > 1 {
			query.Fail("Percentage must be between 0.0 and 1.0")
		}
		if a.more() {
			a.count(function) // the resolution of an estimate; the result here is exact
		}
		return ofNumbers(c, math.NaN(), func(x []float64) float64 {
			slices.Sort(x)
			return x[max(int(math.Ceil(q*float64(len(x))))-1, 0)]
		})
	case "COUNT_DISTINCT", "COUNT_DISTINCTISH":
		return ofValues(column(), func(v []expr.Value) expr.Value { return expr.Num(float64(len(distinct(v)))) })
	case "TOLIST":
		return ofValues(column(), func(v []expr.Value) expr.Value { return list(distinct(v)) })
	case "RANDOM_SAMPLE":
		c, n := column(), a.count(function)
		return ofValues(c, func(v []expr.Value) expr.Value {
			rand.Shuffle(len(v), func(i, j int) { v[i], v[j] = v[j], v[i] })
			return list(slices.Clone(v[:min(n, len(v))]))
		})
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
func (e *execution) eachValue(rows []*row, column int, visit func(expr.Value)) {
	for _, r := range rows {
		v := r.cells[column]
		if e.spend(0); v.Kind != expr.List && !v.IsNull() {
			visit(v)
		}
		for _, element := range v.List {
			e.spend(element.Bytes())
			visit(element)
		}
	}
}

func ofValues(column int, f func([]expr.Value) expr.Value) reducer {
	return func(e *execution, rows []*row) expr.Value {
		values := make([]expr.Value, 0, len(rows))
		e.eachValue(rows, column, func(v expr.Value) { values = append(values, v) })
		return f(values)
	}
}

func ofNumbers(column int, ifNone float64, f func([]float64) float64) reducer {
	return func(e *execution, rows []*row) expr.Value {
		numbers := make([]float64, 0, len(rows))
		e.eachValue(rows, column, func(v expr.Value) {
			if x, ok := v.Float(); ok {
				numbers = append(numbers, x)
			}
		})
		if len(numbers) == 0 {
			return expr.Num(ifNone)
		}
		return expr.Num(f(numbers))
	}
}

func sum(numbers []float64) (total float64) {
	for _, x := range numbers {
		total += x
	}
	return total
}

func mean(numbers []float64) float64 { return sum(numbers) / float64(len(numbers)) }

// deviation returns the standard deviation of a sample.
func deviation(numbers []float64) float64 {
	m, squares := mean(numbers), 0.0
	for _, x := range numbers {
		squares += (x - m) * (x - m)
	}
	return math.Sqrt(squares / float64(max(len(numbers)-1, 1)))
}

func distinct(values []expr.Value) (out []expr.Value) {
	seen, key := map[string]bool{}, []byte(nil)
	for _, v := range values {
		if key = v.AppendKey(key[:0]); !seen[string(key)] {
			seen[string(key)], out = true, append(out, v)
		}
	}
	return out
}

func firstValue(column int, by *sortKey) reducer {
	return func(e *execution, rows []*row) expr.Value {
		first := rows[0]
		if by != nil {
			first = slices.MinFunc(rows, func(a, b *row) int {
				e.spend(0)
				return by.compare(*a, *b)
			})
		}
		if first.cells[column].IsNull() {
			return null
		}
		return first.cells[column]
	}
}
