package command

import (
	"bytes"
	"math/bits"
	"strconv"
)

// fixedPoint is a number with 64 bits before the point and 128 after it, the lowest word first. That holds
// the x87 extended double of any decimal with up to plainDigits digits on each side of its point.
type fixedPoint [3]uint64

const plainDigits = 18

// addPlainDecimals is AddFloat for such decimals, without package big. It returns false for any other text.
func addPlainDecimals(x, y []byte) (sum []byte, ok bool) {
	a, negative, okA := parsePlain(x)
	b, negativeB, okB := parsePlain(y)
	if !okA || !okB {
		return nil, false
	}
	if negative != negativeB {
		b = b.negated()
	}
	if a = a.plus(b); int64(a[2]) < 0 {
		a, negative = a.negated(), !negative
	}
	return a.rounded().format(negative), true
}

func parsePlain(text []byte) (f fixedPoint, negative, ok bool) {
	text, negative = bytes.CutPrefix(text, []byte("-"))
	before, after, _ := bytes.Cut(text, []byte("."))
	whole, _, okBefore := parseDigits(before)
	rest, scale, okAfter := parseDigits(after)
	if len(before) == 0 || !okBefore || !okAfter {
		return f, false, false
	}
	f[2] = whole
	f[1], rest = bits.Div64(rest, 0, scale)
	f[0], rest = bits.Div64(rest, 0, scale)
	f[0] |= min(rest, 1) // so that it is not taken for a tie
	return f.rounded(), negative, true
}

// parseDigits returns the number, and ten to the power of its length.
func parseDigits(text []byte) (n, scale uint64, ok bool) {
	if len(text) > plainDigits {
		return 0, 0, false
	}
	scale = 1
	for _, c := range text {
		if c < '0' || c > '9' {
			return 0, 0, false
		}
		n, scale = 10*n+uint64(c-'0'), 10*scale
	}
	return n, scale, true
}

func (f fixedPoint) plus(g fixedPoint) fixedPoint {
	var carry uint64
	for i := range f {
		f[i], carry = bits.Add64(f[i], g[i], carry)
	}
	return f
}

func (f fixedPoint) negated() fixedPoint { return fixedPoint{^f[0], ^f[1], ^f[2]}.plus(fixedPoint{1}) }

// rounded keeps 64 significant bits. A tie goes to the even neighbour.
func (f fixedPoint) rounded() fixedPoint {
	drop := uint(bits.Len64(f[1]))
	if f[2] != 0 {
		drop = 64 + uint(bits.Len64(f[2]))
	}
	if drop == 0 {
		return f
	}
	odd := f[drop/64] >> (drop % 64) & 1
	f, dropped := f.plus(lowBits(drop-1)).plus(fixedPoint{odd}), lowBits(drop)
	return fixedPoint{f[0] &^ dropped[0], f[1] &^ dropped[1], f[2]}
}

// lowBits returns the number whose lowest n bits are set, 128 at most.
func lowBits(n uint) fixedPoint { return fixedPoint{1<<n - 1, 1<<(max(n, 64)-64) - 1} }

// format is FormatLongDouble.
func (f fixedPoint) format(negative bool) []byte {
	const scale = 1e17
	var low, high fixedPoint
	low[1], low[0] = bits.Mul64(f[0], scale)
	high[2], high[1] = bits.Mul64(f[1], scale)
	scaled := low.plus(high)
	decimals := scaled.plus(lowBits(127)).plus(fixedPoint{scaled[2] & 1})[2]
	whole, decimals := f[2]+decimals/scale, decimals%scale
	text := make([]byte, 0, 40)
	if negative && whole|decimals != 0 {
		text = append(text, '-')
	}
	if text = strconv.AppendUint(text, whole, 10); decimals == 0 {
		return text
	}
	point := len(text)
	text = strconv.AppendUint(text, scale+decimals, 10)
	text[point] = '.' // in place of the leading 1
	return bytes.TrimRight(text, "0")
}
