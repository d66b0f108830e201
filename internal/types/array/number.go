package array

import (
	"math/big"
	"math/bits"

	"github.com/skeindb/skein/internal/command"
)

// precision is the mantissa of Redis's long double on x86, in bits.
const precision = 64

// number is an integer, or else a long double.
type number struct {
	n int64
	f *big.Float // nil for an integer
}

// number returns an element as a number, which may lie in room.
func (a *array) number(e cell, room *big.Float) (x number, ok bool) {
	if e.kind() == cellInt {
		return number{n: e.int()}, true
	}
	var s scratch
	text := a.text(e, &s)
	if parseDecimal(text, room) {
		return number{f: room}, true
	}
	x.f, ok = command.ParseLongDouble(text)
	return x, ok
}

// parseDecimal is the fast path of ParseLongDouble, for texts such as -21.37 with up to 18 digits.
func parseDecimal(text []byte, f *big.Float) bool {
	negative := len(text) > 0 && text[0] == '-'
	if negative {
		text = text[1:]
	}
	if len(text) > 18 {
		return false
	}
	digits, divisor, point := uint64(0), uint64(1), false
	for _, c := range text {
		switch {
		case c == '.' && !point:
			point = true
		case c-'0' > 9:
			return false
		case point:
			divisor *= 10
			fallthrough
		default:
			digits = digits*10 + uint64(c-'0')
		}
	}
	if digits == 0 {
		return false
	}
	// Shift both so that the quotient has exactly 64 bits.
	up, down := bits.LeadingZeros64(digits), bits.LeadingZeros64(divisor)
	hi, lo, exp := digits<<up, uint64(0), down-up-64
	if divisor <<= down; hi >= divisor {
		hi, lo, exp = hi>>1, hi<<63, exp+1
	}
	mantissa, rest := bits.Div64(hi, lo, divisor)
	if half := divisor - rest; rest > half || rest == half && mantissa&1 == 1 {
		if mantissa++; mantissa == 0 {
			mantissa, exp = 1<<63, exp+1
		}
	}
	if f.SetMantExp(f.SetPrec(precision).SetUint64(mantissa), exp); negative {
		f.Neg(f)
	}
	return true
}

func (x number) float() *big.Float {
	if x.f == nil {
		return new(big.Float).SetPrec(precision).SetInt64(x.n)
	}
	return x.f
}

func (x number) less(y number) bool {
	if x.f == nil && y.f == nil {
		return x.n < y.n
	}
	return x.float().Cmp(y.float()) < 0
}

// reply writes the number as printf's "%.17Lg" does.
func (x number) reply(c *command.Ctx) {
	switch {
	case x.f == nil && -1e17 < x.n && x.n < 1e17:
		c.BulkInt(x.n)
	case x.f != nil && x.f.IsInf() && x.f.Signbit():
		c.BulkString("-inf")
	case x.f != nil && x.f.IsInf():
		c.BulkString("inf")
	default:
		c.Bulk(x.float().Append(nil, 'g', 17))
	}
}
