package json

import (
	"encoding/binary"
	"math"
	"strconv"
)

// The major types of CBOR (RFC 8949).
const (
	cborUint = iota
	cborNegative
	cborBytes
	cborText
	cborArray
	cborMap
	cborTag
	cborSimple
)

const (
	cborIndefinite = 31
	cborBreak      = 0xff
)

// cborReader translates the CBOR that Redis 8.8 writes into JSON text.
type cborReader struct {
	in, out []byte
	bad     bool
}

func fromCBOR(in []byte) (text []byte, ok bool) {
	r := cborReader{in: in}
	r.value(0)
	return r.out, !r.bad && len(r.in) == 0
}

func (r *cborReader) take(n uint64) (b []byte) {
	if n > uint64(len(r.in)) {
		r.bad, r.in = true, nil
		return nil
	}
	b, r.in = r.in[:n], r.in[n:]
	return b
}

// head reads the first byte of an item and its argument.
func (r *cborReader) head() (major, info byte, n uint64) {
	b := r.take(1)
	if b == nil {
		return 0, 0, 0
	}
	major, info = b[0]>>5, b[0]&31
	switch {
	case info < 24:
		n = uint64(info)
	case info < 28:
		for _, c := range r.take(1 << (info - 24)) {
			n = n<<8 | uint64(c)
		}
	case info != cborIndefinite || major < cborBytes || major > cborMap:
		r.bad = true
	}
	return major, info, n
}

// more reports whether an item with the given head has another part after i of them.
func (r *cborReader) more(info byte, n, i uint64) bool {
	if info == cborIndefinite && len(r.in) > 0 && r.in[0] == cborBreak {
		r.in = r.in[1:]
		return false
	}
	return !r.bad && (info == cborIndefinite || i < n)
}

// content reads the bytes of a string after its head.
func (r *cborReader) content(major, info byte, n uint64) (b []byte) {
	if info != cborIndefinite {
		return r.take(n)
	}
	for r.more(info, 0, 0) {
		partMajor, partInfo, n := r.head()
		r.bad = r.bad || partMajor != major || partInfo == cborIndefinite
		b = append(b, r.take(n)...)
	}
	return b
}

func (r *cborReader) value(depth int) {
	switch major, info, n := r.head(); {
	case r.bad:
	case major == cborUint:
		r.out = strconv.AppendUint(r.out, n, 10)
	case major == cborNegative && n <= math.MaxInt64:
		r.out = strconv.AppendInt(r.out, -1-int64(n), 10)
	case major == cborText:
		r.out = appendQuoted(r.out, r.content(major, info, n), false)
	case (major == cborArray || major == cborMap) && depth < maxStoredDepth:
		r.out = append(r.out, "[{"[major-cborArray])
		for i := uint64(0); r.more(info, n, i); i++ {
			if i > 0 {
				r.out = append(r.out, ',')
			}
			if major == cborMap { // the parser refuses a name that is no string
				r.value(depth + 1)
				r.out = append(r.out, ':')
			}
			r.value(depth + 1)
		}
		r.out = append(r.out, "]}"[major-cborArray])
	case major == cborTag:
		r.typedArray(n)
	case major == cborSimple && info >= 20 && info <= 22:
		r.out = append(r.out, [...]string{"false", "true", "null"}[info-20]...)
	case major == cborSimple && info == 25:
		r.out = appendAnyFloat(r.out, fromHalf(uint16(n)), 64)
	case major == cborSimple && info == 26:
		r.out = appendAnyFloat(r.out, float64(math.Float32frombits(uint32(n))), 64)
	case major == cborSimple && info == 27:
		r.out = appendAnyFloat(r.out, math.Float64frombits(n), 64)
	default:
		r.bad = true
	}
}

// typedArray reads an array of little-endian numbers (RFC 8746).
func (r *cborReader) typedArray(tag uint64) {
	const firstSigned, half, single, double, bfloat = 72, 84, 85, 86, 65536
	var width int
	switch tag {
	case 64, 72:
		width = 1
	case 69, 77, half, bfloat:
		width = 2
	case 70, 78, single:
		width = 4
	case 71, 79, double:
		width = 8
	}
	major, info, n := r.head()
	b := r.content(major, info, n)
	if width == 0 || major != cborBytes || len(b)%width != 0 {
		r.bad = true
		return
	}
	r.out = append(r.out, '[')
	for i := 0; i < len(b); i += width {
		if i > 0 {
			r.out = append(r.out, ',')
		}
		var word [8]byte
		copy(word[:], b[i:i+width])
		switch x, unused := binary.LittleEndian.Uint64(word[:]), 64-8*width; {
		case tag < firstSigned:
			r.out = strconv.AppendUint(r.out, x, 10)
		case tag < half:
			r.out = strconv.AppendInt(r.out, int64(x)<<unused>>unused, 10)
		case tag == half:
			r.out = appendAnyFloat(r.out, fromHalf(uint16(x)), 32)
		case tag == bfloat:
			r.out = appendAnyFloat(r.out, float64(math.Float32frombits(uint32(x)<<16)), 32)
		case tag == single:
			r.out = appendAnyFloat(r.out, float64(math.Float32frombits(uint32(x))), 32)
		default:
			r.out = appendAnyFloat(r.out, math.Float64frombits(x), 64)
		}
	}
	r.out = append(r.out, ']')
}

// fromHalf returns the value of an IEEE 754 half-precision number.
func fromHalf(h uint16) (f float64) {
	switch exponent, fraction := int(h>>10&31), float64(h&1023); exponent {
	case 0:
		f = math.Ldexp(fraction, -24)
	case 31:
		f = math.NaN()
	default:
		f = math.Ldexp(1024+fraction, exponent-25)
	}
	if h>>15 != 0 {
		return -f
	}
	return f
}
