package libm

import (
	"math"
	"math/big"
	"sync"
)

// π/2 is the sum of these.
const (
	halfPi1 = 0x1.921fb54442d18p0
	halfPi2 = 0x1.1a62633145c07p-54
	halfPi3 = math.Pi/2 - halfPi1 - halfPi2
)

// nearZero is half a step of the tables. Below it, a few terms of a series are enough.
const nearZero = 1.0 / 128

// Sin returns the sine of x radians.
func Sin(x float64) float64 {
	switch {
	case !ordinary(x):
		return math.Sin(x)
	case math.Abs(x) < nearZero:
		return x + sinTail(x)
	}
	return sin(reduce(x)).hi
}

// Cos returns the cosine of x radians.
func Cos(x float64) float64 {
	if !ordinary(x) {
		return math.Cos(x)
	}
	rest, quarters := reduce(x)
	return sin(rest, quarters+1).hi
}

// Tan returns the tangent of x radians.
func Tan(x float64) float64 {
	if !ordinary(x) {
		return math.Tan(x)
	}
	rest, quarters := reduce(x)
	return sin(rest, quarters).over(sin(rest, quarters+1)).hi
}

// sin returns the sine of x plus some quarter turns, for |x| up to 1.5. It splits x into an angle of the table and a rest.
func sin(x wide, quarters int) wide {
	if x.hi < 0 {
		x, quarters = x.negated(), 2-quarters
	}
	steps := math.RoundToEven(x.hi * 64)
	d := x.hi - float64(steps/64)

	at := &angles()[int(steps)]
	value, slope := at.sin, at.cos
	if quarters&1 != 0 {
		value, slope = slope, value.negated()
	}

	square := d * d
	cosTail := float64(square*cubic(square, -1.0/2, 1.0/24, -1.0/720, 1.0/40320)) - float64(d*x.lo)
	line := product(slope.hi, d)
	curve := float64(value.hi*cosTail) + float64(slope.hi*(sinTail(d)+x.lo))
	result := orderedSum(value.hi, line.hi).nudged(value.lo + line.lo + float64(slope.lo*d) + curve)
	if quarters&2 != 0 {
		return result.negated()
	}
	return result
}

// sinTail returns sin(x) - x for an x near zero.
func sinTail(x float64) float64 {
	square := x * x
	return float64(x * square * cubic(square, -1.0/6, 1.0/120, -1.0/5040, 1.0/362880))
}

// reduce splits x into quarter turns and a rest that is within the table.
func reduce(x float64) (rest wide, quarters int) {
	switch size := math.Abs(x); {
	case size <= 1.5:
		return wide{hi: x}, 0
	case size > 0x1p45:
		return reduceHuge(x)
	}

	n := math.RoundToEven(x * (2 / math.Pi))
	rest.hi = math.FMA(-n, halfPi1, x) // exact
	return rest.plus(product(-n, halfPi2)).nudged(float64(-n * halfPi3)), int(int64(n) & 3)
}

// hugeBits is the precision that reduces even the largest number.
const hugeBits = 1280

func newHuge(x float64) *big.Float { return big.NewFloat(x).SetPrec(hugeBits) }

func reduceHuge(x float64) (rest wide, quarters int) {
	turns := newHuge(x)
	turns.Quo(turns, hugeHalfPi())
	n, _ := newHuge(0).Add(turns, newHuge(math.Copysign(0.5, x))).Int(nil)
	turns.Sub(turns, newHuge(0).SetInt(n))

	rest.hi, _ = turns.Float64()
	rest.lo, _ = turns.Sub(turns, newHuge(rest.hi)).Float64()
	return rest.times(wide{halfPi1, halfPi2}), int(2*n.Bit(1) + n.Bit(0))
}

// hugeHalfPi is 1 + 1/3 + (1*2)/(3*5) + ..., which gains a bit with each term.
var hugeHalfPi = sync.OnceValue(func() *big.Float {
	total, term := newHuge(1), newHuge(1)
	for n := 1; n <= hugeBits; n++ {
		term.Mul(term, newHuge(float64(n))).Quo(term, newHuge(float64(2*n+1)))
		total.Add(total, term)
	}
	return total
})

type angle struct{ sin, cos wide }

// angles has i/64 radians, up to 1.5.
var angles = sync.OnceValue(func() *[97]angle {
	var table [97]angle
	for i := range table {
		x := wide{hi: float64(i) / 64}
		table[i].sin = series(x, x.times(x), func(n int) (int, int) { return -1, 2 * n * (2*n + 1) })
		table[i].cos = series(wide{hi: 1}, x.times(x), func(n int) (int, int) { return -1, 2 * n * (2*n - 1) })
	}
	return &table
})
