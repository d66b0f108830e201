package json

import (
	"bytes"
	"cmp"
	"math"
	"math/big"
	"strconv"

	"github.com/skeindb/skein/internal/base/libm"
)

// floatMark follows a floating-point number whose text looks like an integer. Only arithmetic in the
// Valkey dialect makes one. It is white space to other servers, and replies leave it out.
const floatMark = '\t'

func withoutMarks(text []byte) []byte {
	if bytes.IndexByte(text, floatMark) < 0 {
		return text
	}
	return bytes.ReplaceAll(text, []byte{floatMark}, nil)
}

// number is the value of a JSON number.
type number struct {
	f       float64
	i       int64
	u       uint64 // the value of an integer that is too large for i
	integer bool   // it was written as an integer, and fits into an int64 or a uint64
	exact   bool   // i has its value
}

func parseNumber(text []byte) (n number) {
	if !bytes.ContainsAny(text, ".eE\t") {
		i, err := strconv.ParseInt(string(text), 10, 64)
		if err == nil {
			return number{f: float64(i), i: i, integer: true, exact: true}
		}
		n.u, err = strconv.ParseUint(string(text), 10, 64)
		n.integer = err == nil
	}
	n.f, _ = strconv.ParseFloat(string(bytes.TrimSuffix(text, []byte{floatMark})), 64)
	return n
}

// large reports whether n is an integer of 2^63 or more.
func (n number) large() bool { return n.integer && !n.exact }

// numberRule says how numbers are compared.
type numberRule uint8

const (
	byValue        numberRule = iota
	byValueAndKind            // an integer differs from every floating-point number
	largeAsFloats             // as before command.JSONAndRulesRevision
)

func (r numberRule) parse(text []byte) number {
	n := parseNumber(text)
	if r == largeAsFloats && n.large() {
		return number{f: n.f}
	}
	return n
}

func (n number) compare(m number) int {
	switch {
	case !n.integer || !m.integer:
		return cmp.Compare(n.f, m.f)
	case n.exact && m.exact:
		return cmp.Compare(n.i, m.i)
	}
	return cmp.Compare(n.u, m.u) // 0 for the smaller kind
}

// append appends the canonical text of n.
func (n number) append(dst []byte) []byte {
	switch {
	case n.exact:
		return strconv.AppendInt(dst, n.i, 10)
	case n.integer:
		return strconv.AppendUint(dst, n.u, 10)
	}
	return appendFloat(dst, n.f, 64)
}

// appendFloat appends the shortest text that reads back as f, a number of the given bits, as Redis
// writes it: 2.0, 0.00001, 1e-6, 1e16.
func appendFloat(dst []byte, f float64, bits int) []byte {
	return appendFloatWithin(dst, f, bits, 1e-5, 1e16)
}

// appendFloatWithin uses an exponent if the magnitude of f is outside [low, high).
func appendFloatWithin(dst []byte, f float64, bits int, low, high float64) []byte {
	start := len(dst)
	if abs := math.Abs(f); abs == 0 || low <= abs && abs < high {
		if dst = strconv.AppendFloat(dst, f, 'f', -1, bits); bytes.IndexByte(dst[start:], '.') < 0 {
			dst = append(dst, ".0"...)
		}
		return dst
	}
	dst = strconv.AppendFloat(dst, f, 'e', -1, bits)
	at := start + bytes.IndexByte(dst[start:], 'e') + 1
	exponent, _ := strconv.Atoi(string(dst[at:]))
	return strconv.AppendInt(dst[:at], int64(exponent), 10)
}

// precision is a floating-point type that FPHA can ask for.
type precision struct {
	name        string
	mantissa    int // bits, with the hidden one
	minExponent int // of the least normal number, as math.Frexp has it
	max         float64
}

var precisions = [...]precision{{"fp16", 11, -13, 65504}, {"bf16", 8, -125, 0x1.fep127}, {"fp32", 24, -125, math.MaxFloat32},
	{"fp64", 53, -1021, math.MaxFloat64}}

// append appends f rounded to p, or reports that f is out of its range.
func (p *precision) append(dst []byte, f float64) (_ []byte, ok bool) {
	if p.mantissa == 53 {
		return appendFloat(dst, f, 64), true
	}
	_, e := math.Frexp(f)
	shift := p.mantissa - max(e, p.minExponent)
	f = math.Ldexp(math.RoundToEven(math.Ldexp(f, shift)), -shift)
	if math.Abs(f) > p.max {
		return dst, false
	}
	f, _ = strconv.ParseFloat(strconv.FormatFloat(f, 'g', -1, 32), 64)
	return appendFloat(dst, f, 64), true
}

// calculate appends a op b, where op is '+', '*' or '^'. It returns an error reply if there is no result.
func calculate(dst []byte, a number, op byte, b number, valkey bool) (_ []byte, fault string) {
	if a.exact && b.exact {
		if n, ok := calculateInts(a.i, op, b.i); ok {
			return strconv.AppendInt(dst, n, 10), ""
		} else if !valkey {
			return dst, "ERR numeric overflow"
		}
	} else if a.integer && b.integer && !valkey {
		return calculateLarge(dst, a, op, b)
	}
	f, overflow := calculateFloats(a.f, op, b.f), "OVERFLOW Addition would overflow"
	if op == '*' {
		overflow = "OVERFLOW Multiplication would overflow"
	}
	switch finite := !math.IsInf(f, 0) && !math.IsNaN(f); {
	case !finite && valkey:
		return dst, overflow
	case !finite:
		return dst, "ERR result is not a number"
	case !valkey:
		return appendFloat(dst, f, 64), ""
	case op == '*' && f == math.Trunc(f) && math.Abs(f) < 1<<63:
		return strconv.AppendInt(dst, int64(f), 10), ""
	}
	start := len(dst)
	if dst = strconv.AppendFloat(dst, f, 'g', 17, 64); !bytes.ContainsAny(dst[start:], ".e") {
		if f == 0 {
			dst = append(dst[:start], '0')
		}
		dst = append(dst, floatMark)
	}
	return dst, ""
}

func calculateInts(a int64, op byte, b int64) (n int64, ok bool) {
	switch op {
	case '+':
		return a + b, (a+b > a) == (b > 0)
	case '-':
		return a - b, (a-b < a) == (b > 0)
	case '%':
		if b == 0 {
			return 0, false
		}
		return a % b, true
	case '*':
		return a * b, a == 0 || a*b/a == b && (a != -1 || b != math.MinInt64)
	}
	if b > 64 { // only 0, 1 and -1 do not overflow, and for them only the parity matters
		b = 64 + b%2
	}
	for n, ok = 1, b >= 0; b > 0 && ok; b-- {
		n, ok = calculateInts(n, '*', a)
	}
	return n, ok
}

// calculateLarge is calculate for two integers of which one is 2^63 or more. The result is exact if it fits into
// 64 bits, and a floating-point number otherwise.
func calculateLarge(dst []byte, a number, op byte, b number) (_ []byte, fault string) {
	x, y := a.bigInt(), b.bigInt()
	switch op {
	case '+':
		x.Add(x, y)
	case '*':
		x.Mul(x, y)
	}
	if (op != '^' || b.f == 1) && (x.IsInt64() || x.IsUint64()) {
		return x.Append(dst, 10), ""
	}
	return calculate(dst, number{f: a.f}, op, number{f: b.f}, false)
}

func (n number) bigInt() *big.Int {
	if n.exact {
		return big.NewInt(n.i)
	}
	return new(big.Int).SetUint64(n.u)
}

func calculateFloats(a float64, op byte, b float64) float64 {
	switch op {
	case '+':
		return a + b
	case '-':
		return a - b
	case '*':
		return a * b
	case '/':
		return a / b
	case '%':
		return math.Mod(a, b)
	}
	return libm.PowBySquaring(a, b) // older append-only files and primaries rely on these digits
}
