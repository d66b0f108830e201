package libm

import (
	"math"
	"sync"
)

// Exp returns e to the power x.
func Exp(x float64) float64 { return exp(wide{hi: x}) }

// Pow returns x to the power y.
func Pow(x, y float64) float64 {
	size, whole := math.Abs(x), y == math.Trunc(y)
	switch {
	case !ordinary(x) || !ordinary(y) || size == 1 || (x < 0 && !whole) || math.Abs(y) >= 0x1p64:
		return math.Pow(x, y) // 0, 1, an infinity or NaN
	case whole && y > 0 && y <= 64 && x == math.Trunc(x):
		if p := wholePower(x, int(y)); math.Abs(p) < 0x1p53 {
			return p
		}
	}

	p := exp(log(size).times(wide{hi: y}))
	if x < 0 && math.Mod(y, 2) != 0 {
		return -p
	}
	return p
}

// PowBySquaring is Pow, except that it computes a whole power by repeated squaring, as package math does.
// That is less exact, but also the same on every processor.
func PowBySquaring(x, y float64) float64 {
	if y == math.Trunc(y) {
		return math.Pow(x, y)
	}
	return Pow(x, y)
}

// wholePower is exact for a whole x if the result is below 2^53.
func wholePower(x float64, n int) float64 {
	p := 1.0
	for ; n > 0; n, x = n/2, x*x {
		if n%2 == 1 {
			p *= x
		}
	}
	return p
}

// oneSided is the x beyond which e^-x is too small to change e^x.
const oneSided = 22

// Sinh returns the hyperbolic sine of x.
func Sinh(x float64) float64 {
	size := math.Abs(x)
	if !(size < oneSided) {
		return math.Copysign(halfExp(size), x)
	}

	t := expm1(size)
	if size < 1 {
		return math.Copysign((t+t-t*t/(t+1))/2, x)
	}
	return math.Copysign((t+t/(t+1))/2, x)
}

// Cosh returns the hyperbolic cosine of x.
func Cosh(x float64) float64 {
	switch size := math.Abs(x); {
	case size < math.Ln2/2:
		t := expm1(size)
		return 1 + t*t/(2*(1+t))
	case size < oneSided:
		t := Exp(size)
		return float64((t + 1/t) / 2)
	default:
		return halfExp(size)
	}
}

// Tanh returns the hyperbolic tangent of x.
func Tanh(x float64) float64 {
	switch size := math.Abs(x); {
	case size < 1:
		t := expm1(-2 * size)
		return math.Copysign(t/(t+2), x)
	case size < oneSided:
		return math.Copysign(1-2/(expm1(2*size)+2), x)
	case math.IsNaN(x):
		return x
	}
	return math.Copysign(1, x)
}

// halfExp returns e^x / 2, even where e^x overflows.
func halfExp(x float64) float64 {
	if e := Exp(x); !math.IsInf(e, 0) {
		return e / 2
	}
	root := Exp(x / 2)
	return root / 2 * root
}

// expm1 returns e^x - 1, for an x far from overflow.
func expm1(x float64) float64 {
	if math.Abs(x) < math.Ln2/128 {
		return smallExpm1(wide{hi: x}).hi
	}
	m, e := splitExp(wide{hi: x})
	return m.times(wide{hi: math.Ldexp(1, e)}).plus(wide{hi: -1}).hi
}

func exp(x wide) float64 {
	switch {
	case x.hi > 710:
		return math.Inf(1)
	case x.hi < -746:
		return 0
	case math.IsNaN(x.hi):
		return x.hi
	}

	m, e := splitExp(x)
	result := math.Ldexp(m.hi, e)
	if result < 0x1p-1022 { // a subnormal number has fewer digits; adding the smallest normal one rounds to them in one step
		least := math.Ldexp(1, -1022-e)
		return math.Ldexp(m.plus(wide{hi: least}).hi-least, e)
	}
	return result
}

// splitExp returns e^x as m * 2^e.
func splitExp(x wide) (m wide, e int) {
	steps := math.RoundToEven(x.hi * (64 / math.Ln2))
	rest := x.plus(ln2.times(wide{hi: -steps / 64}))
	root := rootsOfTwo()[int(steps)&63]
	return root.plus(root.times(smallExpm1(rest))), int(steps) >> 6
}

// smallExpm1 returns e^x - 1 for |x| up to ln(2)/128.
func smallExpm1(x wide) wide {
	h := x.hi
	tail := 0.5 + float64(h*cubic(h, 1.0/6, 1.0/24, 1.0/120, 1.0/720+float64(h*(1.0/5040))))
	return x.nudged(float64(h * h * tail))
}

// rootsOfTwo has 2^(i/64).
var rootsOfTwo = sync.OnceValue(func() *[64]wide {
	var table [64]wide
	for i := range table {
		table[i] = series(wide{hi: 1}, ln2, func(n int) (int, int) { return i, 64 * n })
	}
	return &table
})
