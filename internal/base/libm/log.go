package libm

import (
	"math"
	"sync"
)

const ln2Rounded = 0x1.62e42fefa39efp-1

var ln2 = wide{ln2Rounded, math.Ln2 - ln2Rounded}

// Log returns the natural logarithm of x.
func Log(x float64) float64 {
	if x < 0 || !ordinary(x) {
		return math.Log(x)
	}
	return log(x).hi
}

// Log2 returns the binary logarithm of x.
func Log2(x float64) float64 {
	if x < 0 || !ordinary(x) {
		return math.Log(x)
	}
	return log(x).over(ln2).hi
}

// Log10 returns the decimal logarithm of x. It is exact for powers of ten.
func Log10(x float64) float64 {
	if x < 0 || !ordinary(x) {
		return math.Log(x)
	}

	m, e := math.Frexp(x)
	if e > 0 { // so that both parts of the sum have the same sign
		m, e = 2*m, e-1
	}

	const head = 0x1.34413509f6p-2 // of log10(2); its product with any exponent is exact
	const tail = math.Ln2/math.Ln10 - head
	n := float64(e)
	return float64(n*tail) + float64(math.Log10E*log(m).hi) + float64(n*head)
}

// log needs a finite x above 0. It takes the nearest c from a table, and adds log(x/c) = 2 atanh((x-c)/(x+c)).
func log(x float64) wide {
	m, e := math.Frexp(x)
	if m < 0.75 {
		m, e = m+m, e-1
	}
	steps := math.RoundToEven(m * 128)
	c := float64(steps / 128)

	s := wide{hi: 2 * (m - c)}.over(sum(m, c))
	square := s.hi * s.hi
	rest := s.nudged(float64(s.hi * square * cubic(square, 1.0/12, 1.0/80, 1.0/448, 1.0/2304)))
	return ln2.times(wide{hi: float64(e)}).plus(logarithms()[int(steps)-96]).plus(rest)
}

// logarithms has log((96+i)/128), which covers 0.75 to 1.5.
var logarithms = sync.OnceValue(func() *[97]wide {
	var table [97]wide
	for i := range table {
		s := wide{hi: float64(96 + i - 128)}.over(wide{hi: float64(96 + i + 128)})
		table[i] = series(s.plus(s), s.times(s), func(n int) (int, int) { return 2*n - 1, 2*n + 1 })
	}
	return &table
})
