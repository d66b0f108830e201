// Package libm has the elementary functions for results that are stored, replicated or compared.
//
// Those of package math differ between processors, and are often wrong in the last digit, so that 8^(1/3) is less
// than 2. These give the same bits everywhere. They work with about 68 bits, so they nearly always round correctly,
// as the C library under Redis does. Log10 and the hyperbolic functions follow that library's less exact formulas,
// which come from fdlibm; see fdlibm-notice.txt.
// Infinities, zeros and NaNs are treated as in package math.
//
// On some processors, Go fuses a product with a later sum unless the product is converted, as in float64(a*b).
// So each product here is either converted or inside math.FMA, which rounds in the same way everywhere.
//
// Read wide.go, exp.go, log.go, trig.go, arc.go. Any goroutine may call the functions.
package libm

import "math"

// wide is the number hi + lo, where lo is what rounding to hi has lost (Dekker, 1971).
type wide struct{ hi, lo float64 }

// sum returns a + b exactly.
func sum(a, b float64) wide {
	s := a + b
	part := s - a
	return wide{s, (a - (s - part)) + (b - part)}
}

// orderedSum is sum for an a that is 0, or at least as large as b.
func orderedSum(a, b float64) wide {
	s := a + b
	return wide{s, b - (s - a)}
}

// product returns a * b exactly.
func product(a, b float64) wide {
	p := float64(a * b)
	return wide{p, math.FMA(a, b, -p)}
}

func (w wide) negated() wide { return wide{-w.hi, -w.lo} }

// nudged adds a number that is much smaller than w.
func (w wide) nudged(small float64) wide { return orderedSum(w.hi, w.lo+small) }

func (w wide) plus(x wide) wide { return sum(w.hi, x.hi).nudged(w.lo + x.lo) }

func (w wide) times(x wide) wide {
	return product(w.hi, x.hi).nudged(float64(w.hi*x.lo) + float64(w.lo*x.hi))
}

func (w wide) over(x wide) wide {
	q := w.hi / x.hi
	rest := math.FMA(-q, x.hi, w.hi)
	return orderedSum(q, (rest+w.lo-float64(q*x.lo))/x.hi)
}

// cubic returns a + bx + cx² + dx³.
func cubic(x, a, b, c, d float64) float64 {
	return (a + float64(b*x)) + float64(x*x*(c+float64(d*x)))
}

// series adds up terms until they no longer matter. Term n is the one before it, times x, times the fraction ratio(n).
// It is slow, and only fills the tables.
func series(first, x wide, ratio func(n int) (above, below int)) wide {
	total := first
	for n, term := 1, first; math.Abs(term.hi) > 0x1p-100; n++ {
		above, below := ratio(n)
		term = term.times(x).times(wide{hi: float64(above)}).over(wide{hi: float64(below)})
		total = total.plus(term)
	}
	return total
}

// ordinary reports whether x is finite and not 0.
func ordinary(x float64) bool { return x != 0 && math.Abs(x) <= math.MaxFloat64 }
