package libm

import (
	"math"
	"sync"
)

// Asin returns the arc sine of x, in radians.
func Asin(x float64) float64 {
	switch size := math.Abs(x); {
	case size < nearZero:
		square := x * x
		return x + float64(x*square*cubic(square, 1.0/6, 3.0/40, 15.0/336, 105.0/3456))
	case size <= 1:
		return math.Copysign(direction(wide{hi: size}, otherLeg(x)).hi, x)
	}
	return math.NaN()
}

// Acos returns the arc cosine of x, in radians.
func Acos(x float64) float64 {
	if math.Abs(x) <= 1 {
		return direction(otherLeg(x), wide{hi: x}).hi
	}
	return math.NaN()
}

// Atan returns the arc tangent of x, in radians.
func Atan(x float64) float64 { return Atan2(x, 1) }

// Atan2 returns the direction of the point (x, y), between -π and π.
func Atan2(y, x float64) float64 {
	switch {
	case !ordinary(x) || !ordinary(y):
		return math.Atan2(y, x) // a multiple of π/4, or NaN
	case x > 0 && math.Abs(y/x) < 0x1p-60:
		return y / x
	case math.Abs(x) < 0x1p-500 && math.Abs(y) < 0x1p-500: // the low parts would underflow
		x, y = x*0x1p500, y*0x1p500
	}
	return math.Copysign(direction(wide{hi: math.Abs(y)}, wide{hi: x}).hi, y)
}

// otherLeg returns the square root of 1 - x².
func otherLeg(x float64) wide {
	square := sum(1, x).times(sum(1, -x))
	root := math.Sqrt(square.hi)
	if root == 0 {
		return wide{}
	}
	return orderedSum(root, (math.FMA(-root, root, square.hi)+square.lo)/(root+root))
}

// direction is Atan2 for a y that is not negative.
func direction(y, x wide) wide {
	switch {
	case x.hi < 0:
		return wide{2 * halfPi1, 2 * halfPi2}.plus(direction(y, x.negated()).negated())
	case y.hi > x.hi:
		return wide{halfPi1, halfPi2}.plus(direction(x, y).negated())
	}

	// atan(t) = atan(c) + atan((t-c) / (1+tc)), where c is from the table.
	t := y.over(x)
	steps := math.RoundToEven(t.hi * 64)
	c := wide{hi: float64(steps / 64)}
	u := t.plus(c.negated()).over(t.times(c).plus(wide{hi: 1}))

	square := u.hi * u.hi
	rest := u.nudged(float64(u.hi * square * cubic(square, -1.0/3, 1.0/5, -1.0/7, 1.0/9)))
	return arcTangents()[int(steps)].plus(rest)
}

// arcTangents has atan(i/64), by Euler's series.
var arcTangents = sync.OnceValue(func() *[65]wide {
	var table [65]wide
	for i := range table {
		below := wide{hi: float64(64*64 + i*i)}
		first, x := wide{hi: float64(64 * i)}.over(below), wide{hi: float64(i * i)}.over(below)
		table[i] = series(first, x, func(n int) (int, int) { return 2 * n, 2*n + 1 })
	}
	return &table
})
