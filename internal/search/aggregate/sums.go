package aggregate

import (
	"math"
	"math/big"

	"github.com/skeindb/skein/internal/search/query"
)

// Sums has the sum of some numbers, and of their squares, without rounding. So SUM, AVG and STDDEV do not depend on
// how the numbers are spread over shards.
type Sums struct {
	// Each is an expansion: a few terms whose bits do not overlap (Shewchuk, "Adaptive Precision Floating-Point Arithmetic").
	Terms, Squares []float64
	Extremes       []float64 // the numbers whose squares could overflow or underflow
	NotFinite      float64   // the sum of the infinities and NaNs
}

func (s *Sums) add(x float64, withSquare bool) {
	switch size := math.Abs(x); {
	case x == 0:
	case !finite(x):
		s.NotFinite += x
	case size > 1e140 || size < 1e-140:
		s.Extremes = append(s.Extremes, x)
	default:
		if s.Terms = expand(s.Terms, x); withSquare {
			square := float64(x * x) // the conversion keeps the compiler from fusing it with an addition
			s.Squares = expand(expand(s.Squares, square), math.FMA(x, x, -square))
		}
	}
}

func mergeSums(_ *execution, states []State) (all State) {
	for _, s := range states {
		all.Count, all.NotFinite, all.Extremes = all.Count+s.Count, all.NotFinite+s.NotFinite, append(all.Extremes, s.Extremes...)
		for _, x := range s.Terms {
			all.Terms = expand(all.Terms, x)
		}
		for _, x := range s.Squares {
			all.Squares = expand(all.Squares, x)
		}
	}
	return all
}

func finite(x float64) bool { return math.Abs(x) <= math.MaxFloat64 }

// expand adds x to an expansion.
func expand(terms []float64, x float64) []float64 {
	kept := terms[:0]
	for _, y := range terms {
		if math.Abs(x) < math.Abs(y) {
			x, y = y, x
		}
		rounded := x + y
		if lost := y - (rounded - x); lost != 0 {
			kept = append(kept, lost)
		}
		x = rounded
	}
	return append(kept, x)
}

// exact returns x with enough precision for any sum of products of two float64 values.
func exact(x float64) *big.Float {
	if !finite(x) {
		query.Fail("A shard has sent a sum that is not a number")
	}
	return new(big.Float).SetPrec(4500).SetFloat64(x)
}

func addUp(e *execution, states []State) (sum, squares *big.Float, notFinite float64) {
	sum, squares = exact(0), exact(0)
	for _, s := range states {
		notFinite += s.NotFinite
		for _, x := range s.Terms {
			sum.Add(sum, exact(x))
		}
		for _, x := range s.Squares {
			squares.Add(squares, exact(x))
		}
		for _, x := range s.Extremes {
			y := exact(x)
			sum.Add(sum, y)
			squares.Add(squares, y.Mul(y, y))
			e.Work(0)
		}
	}
	return sum, squares, notFinite
}

func sum(e *execution, states []State) float64 {
	total, _, notFinite := addUp(e, states)
	if notFinite != 0 {
		return notFinite
	}
	x, _ := total.Float64()
	return x
}

func mean(e *execution, states []State) float64 { return sum(e, states) / count(states) }

// deviation returns the standard deviation of a sample.
func deviation(e *execution, states []State) float64 {
	total, squares, notFinite := addUp(e, states)
	if notFinite != 0 {
		return math.NaN()
	}
	n := count(states)
	spread := squares.Sub(squares.Mul(squares, exact(n)), total.Mul(total, total)).SetPrec(64)
	variance, _ := spread.Quo(spread, exact(n*max(n-1, 1))).Float64()
	return math.Sqrt(variance)
}
