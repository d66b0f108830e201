package lua

import (
	"math"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/libm"
)

// parseNumber parses a number as C's strtod does, and allows white space around it.
func parseNumber(s string) (float64, bool) {
	if i := strings.IndexByte(s, 0); i >= 0 {
		s = s[:i]
	}
	for s != "" && isSpace(s[0]) {
		s = s[1:]
	}
	for s != "" && isSpace(s[len(s)-1]) {
		s = s[:len(s)-1]
	}
	if n := len(s); n > 0 && n < 16 { // only digits
		u := uint64(0)
		for i := 0; ; i++ {
			if i == n {
				return float64(u), true
			}
			if !isDigit(s[i]) {
				break
			}
			u = 10*u + uint64(s[i]-'0')
		}
	}
	if s == "" || strings.IndexByte(s, '_') >= 0 {
		return 0, false
	}
	digits := strings.TrimLeft(s, "+-")
	if len(s)-len(digits) > 1 {
		return 0, false
	}
	if len(digits) > 1 && digits[0] == '0' && digits[1]|0x20 == 'x' {
		if strings.ContainsAny(digits, "pP.") {
			if !strings.ContainsAny(digits, "pP") {
				s += "p0"
			}
			f, err := strconv.ParseFloat(s, 64)
			return f, err == nil || math.IsInf(f, 0)
		}
		f := 0.0
		for i := 2; i < len(digits); i++ {
			d := strings.IndexByte("0123456789abcdef", digits[i]|0x20)
			if d < 0 || digits[i] < '0' {
				return 0, false
			}
			f = float64(16*f) + float64(d)
		}
		if len(digits) == 2 {
			return 0, false
		}
		if s[0] == '-' {
			f = -f
		}
		return f, true
	}
	if len(digits) >= 3 && strings.EqualFold(digits[:3], "nan") {
		if mark := digits[3:]; mark != "" && (len(mark) < 2 || mark[0] != '(' || mark[len(mark)-1] != ')' || strings.IndexFunc(mark[1:len(mark)-1], notInMark) >= 0) {
			return 0, false
		}
		return math.Copysign(math.NaN(), float64(1-2*strings.Count(s[:1], "-"))), true
	}
	f, err := strconv.ParseFloat(s, 64)
	return f, err == nil || math.IsInf(f, 0) && (isDigit(digits[0]) || digits[0] == '.')
}

// notInMark reports whether C does not accept a character in the (...) after a nan.
func notInMark(r rune) bool { return r >= 0x80 || !isAlpha(byte(r)) && !isDigit(byte(r)) }

// appendNumber appends a number like C's "%.14g".
func appendNumber(b []byte, f float64) []byte {
	if i := int64(f); float64(i) == f && i > -1e14 && i < 1e14 && (i != 0 || !math.Signbit(f)) {
		return strconv.AppendInt(b, i, 10)
	}
	switch {
	case math.IsInf(f, 1):
		return append(b, "inf"...)
	case math.IsInf(f, -1):
		return append(b, "-inf"...)
	case f != f && math.Signbit(f):
		return append(b, "-nan"...)
	case f != f:
		return append(b, "nan"...)
	}
	return strconv.AppendFloat(b, f, 'g', 14, 64)
}

// smallInts holds the texts of the integers that scripts most often convert to strings.
var smallInts = func() (t [256]string) {
	for i := range t {
		t[i] = strconv.Itoa(i)
	}
	return t
}()

func numberText(f float64) string {
	if i := int(f); uint(i) < uint(len(smallInts)) && float64(i) == f && !math.Signbit(f) {
		return smallInts[i]
	}
	var b [32]byte
	return string(appendNumber(b[:0], f))
}

// toNumber converts a value as arithmetic does.
func toNumber(v Value) (float64, bool) {
	if v.isNumber() {
		return v.number(), true
	}
	if v.isString() {
		return parseNumber(v.str())
	}
	return 0, false
}

// toText converts a value as concatenation does.
func toText(v Value) (string, bool) {
	if v.isString() {
		return v.str(), true
	}
	if v.isNumber() {
		return numberText(v.number()), true
	}
	return "", false
}

// modulo is Lua's %: the result has the sign of b. Integers that are small enough for an
// exact quotient take a fast path.
func modulo(a, b float64) float64 {
	if x, y := int64(a), int64(b); y > 0 && x > 0 && x < 1<<52 && float64(x) == a && float64(y) == b {
		if (x|y)>>32 == 0 {
			return float64(uint32(x) % uint32(y))
		}
		return float64(x % y)
	}
	return anyModulo(a, b)
}

// anyModulo is a function of its own because math.Floor would slow down the machine's
// loop.
//
//go:noinline
func anyModulo(a, b float64) float64 {
	switch {
	case a != a: // the sign shows which nan is returned
		return a
	case b != b:
		return b
	}
	return a - float64(math.Floor(a/b)*b) // the conversion prevents a fused multiply-add, which rounds differently
}

func power(a, b float64) float64 {
	if b == 2 {
		return a * a
	}
	return invalid(libm.Pow(a, b), a, b)
}
