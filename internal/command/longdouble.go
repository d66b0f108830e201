package command

import (
	"bytes"
	"math"
	"math/big"
)

// The binary exponents of the largest and the smallest x87 extended double.
const (
	maxLongDouble = 16384
	minLongDouble = -16444
)

// AddFloat adds two numbers given as text and returns the sum as text with up to 17
// decimals. It has the precision of Redis on x86, a mantissa of 64 bits. If a number is
// wrong it returns the error reply instead: badCur if that is cur.
func AddFloat(cur, incr []byte, badCur string) (sum []byte, fault string) {
	if sum, ok := addPlainDecimals(cur, incr); ok {
		return sum, ""
	}
	return addLongDoubles(cur, incr, badCur)
}

func addLongDoubles(cur, incr []byte, badCur string) (sum []byte, fault string) {
	a, ok := ParseLongDouble(cur)
	if !ok {
		return nil, badCur
	}
	b, ok := ParseLongDouble(incr)
	if !ok {
		return nil, ErrNotFloat
	}
	if a.IsInf() || b.IsInf() {
		return nil, ErrNaN
	}
	a.Add(a, b)
	if BeyondLongDouble(a) {
		return nil, ErrNaN
	}
	return FormatLongDouble(a), ""
}

// BeyondLongDouble reports whether f is too large for an x87 extended double.
func BeyondLongDouble(f *big.Float) bool { return f.IsInf() || f.MantExp(nil) > maxLongDouble }

// MaxLongDouble returns the largest x87 extended double.
func MaxLongDouble() *big.Float {
	f := new(big.Float).SetUint64(math.MaxUint64)
	return f.SetMantExp(f, maxLongDouble-64)
}

// FormatLongDouble returns a finite number as text with up to 17 decimals.
func FormatLongDouble(f *big.Float) []byte {
	text := bytes.TrimRight(f.Append(nil, 'f', 17), "0") // there is always a decimal point
	text = bytes.TrimSuffix(text, []byte("."))
	if string(text) == "-0" {
		return text[1:]
	}
	return text
}

// ParseLongDouble reads all of b as a number, as strtold does.
func ParseLongDouble(b []byte) (*big.Float, bool) {
	if len(b) == 0 || len(b) >= 5<<10 {
		return nil, false
	}
	base := 10
	digits := b
	if digits[0] == '+' || digits[0] == '-' {
		digits = digits[1:]
	}
	switch {
	case len(digits) == 0:
		return nil, false
	case len(digits) > 2 && digits[0] == '0' && digits[1]|0x20 == 'x':
		base = 0
	case Word(digits, "inf"), Word(digits, "infinity"):
		return new(big.Float).SetInf(b[0] == '-'), true
	case digits[0] != '.' && (digits[0] < '0' || digits[0] > '9'):
		return nil, false
	}
	for _, ch := range digits {
		if ch == '_' || base == 10 && ch|0x20 == 'p' {
			return nil, false
		}
	}
	f, _, err := big.ParseFloat(string(b), base, 64, big.ToNearestEven)
	if err != nil {
		return nil, false
	}
	if exp := f.MantExp(nil); f.Sign() != 0 && (exp > maxLongDouble || exp < minLongDouble) {
		return nil, false
	}
	return f, true
}
