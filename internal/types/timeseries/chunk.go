package timeseries

import (
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/skeindb/skein/internal/data/mem"
)

// sample is a value at a time, which is never negative.
type sample struct {
	time  int64
	value float64
}

// chunk holds at least one sample, in the order of time and in the format of Redis's files.
//
// An uncompressed chunk has 16 bytes for each sample: its time and its value, little endian. A compressed
// chunk has its first sample here, and the others in a stream of bits that fills 64-bit words from the
// lowest bit up. Each of these samples is:
//
//	up to six 1-bits, and a 0-bit unless there are six; their number selects one of deltaWidths
//	the change of the distance between samples, in so many bits
//	0                                          the value is unchanged
//	1 0 | bits                                 its XOR with the last value, in the last window of bits
//	1 1 | leading 5 | length-1 6 | bits        the same in a new window
type chunk struct {
	ref   mem.Ref // 0 while no bits are used
	first sample
	cursor
}

var deltaWidths = [...]uint{0, 5, 8, 11, 15, 32, 64}

// cursor is the state of a stream after a sample. Writing and reading arrive at the same states.
type cursor struct {
	time, delta       int64
	value             uint64
	count, bits       uint32
	leading, trailing uint8 // the zeros around the window
}

const plainBits = 128

// begin returns the cursor after a first sample that is not in the stream.
func begin(s sample) cursor {
	return cursor{time: s.time, value: math.Float64bits(s.value), count: 1, leading: 32, trailing: 32}
}

func (c *cursor) sample() sample { return sample{c.time, math.Float64frombits(c.value)} }

// bytes returns the size of the stream in whole words.
func (c *cursor) bytes() int { return int(c.bits+63) / 64 * 8 }

// code is the encoding of one sample: up to four fields of bits.
type code struct {
	fields [4]uint64
	widths [4]uint8
}

// advance moves c past a sample, and sets k to what must be written at its old position.
func (c *cursor) advance(s sample, plain bool, k *code) {
	value, delta := math.Float64bits(s.value), s.time-c.time
	if plain {
		*k = code{[4]uint64{uint64(s.time), value}, [4]uint8{64, 64}}
		c.time, c.value, c.count, c.bits = s.time, value, c.count+1, c.bits+plainBits
		return
	}
	change, ones := delta-c.delta, 0
	if change != 0 {
		for ones = 1; change<<(64-deltaWidths[ones])>>(64-deltaWidths[ones]) != change; {
			ones++
		}
	}
	k.fields[0], k.widths[0] = 1<<ones-1, uint8(min(ones+1, 6))
	k.fields[1], k.widths[1] = uint64(change), uint8(deltaWidths[ones])
	if xor := value ^ c.value; xor == 0 {
		k.fields[2], k.widths[2], k.widths[3] = 0, 1, 0
	} else {
		leading, trailing := uint8(min(bits.LeadingZeros64(xor), 31)), uint8(bits.TrailingZeros64(xor))
		if length := 64 - leading - trailing; leading >= c.leading && trailing >= c.trailing && c.window() < 11+length {
			k.fields[2], k.widths[2] = 1, 2
		} else {
			k.fields[2], k.widths[2] = 3|uint64(leading)<<2|uint64(length-1)<<7, 13
			c.leading, c.trailing = leading, trailing
		}
		k.fields[3], k.widths[3] = xor>>c.trailing, c.window()
	}
	c.time, c.delta, c.value, c.count = s.time, delta, value, c.count+1
	c.bits += uint32(k.widths[0]) + uint32(k.widths[1]) + uint32(k.widths[2]) + uint32(k.widths[3])
}

func (c *cursor) window() uint8 { return 64 - c.leading - c.trailing }

// write puts k into a stream at a bit position. It clears the rest of the last word that it touches.
func (k *code) write(stream []byte, at uint32) {
	i, used, word := at/64*8, uint(at%64), uint64(0)
	if used > 0 {
		word = binary.LittleEndian.Uint64(stream[i:]) & (1<<used - 1)
	}
	for f, width := range &k.widths {
		if width == 0 {
			continue
		}
		field := k.fields[f] & (1<<width - 1)
		word |= field << used
		if used += uint(width); used >= 64 {
			binary.LittleEndian.PutUint64(stream[i:], word)
			i, used = i+8, used-64
			word = field >> (uint(width) - used)
		}
	}
	if used > 0 {
		binary.LittleEndian.PutUint64(stream[i:], word)
	}
}

// decoder reads the samples of a chunk. Past the end of a damaged stream it reads zeros.
type decoder struct {
	cursor
	stream []byte // whole words
	first  sample
	plain  bool
}

func (d *decoder) peek() uint64 {
	i, used := int(d.bits/64*8), d.bits%64
	switch {
	case i+16 <= len(d.stream):
		return binary.LittleEndian.Uint64(d.stream[i:])>>used | binary.LittleEndian.Uint64(d.stream[i+8:])<<(64-used)
	case i+8 <= len(d.stream):
		return binary.LittleEndian.Uint64(d.stream[i:]) >> used
	}
	return 0
}

func (d *decoder) take(width uint) uint64 {
	field := d.peek() & (1<<width - 1)
	d.bits += uint32(width)
	return field
}

// next returns the next sample. The caller knows how many there are.
func (d *decoder) next() sample {
	switch {
	case d.plain:
		d.time, d.value, d.count = int64(d.take(64)), d.take(64), d.count+1
		return d.sample()
	case d.count == 0:
		d.cursor = begin(d.first)
		return d.first
	}
	ones := min(bits.TrailingZeros64(^d.peek()), 6)
	if d.bits += uint32(min(ones+1, 6)); ones > 0 {
		width := deltaWidths[ones]
		d.delta += int64(d.take(width)) << (64 - width) >> (64 - width)
	}
	d.time, d.count = d.time+d.delta, d.count+1
	switch head := d.peek(); {
	case head&1 == 0:
		d.bits++
		return d.sample()
	case head&2 == 0:
		d.bits += 2
	default:
		d.bits, d.leading = d.bits+13, uint8(head>>2&31)
		d.trailing = 64 - d.leading - min(uint8(head>>7&63)+1, 64-d.leading)
	}
	d.value ^= d.take(uint(d.window())) << d.trailing
	return d.sample()
}

// encoder builds a chunk on the Go heap.
type encoder struct {
	chunk
	stream []byte
	plain  bool
}

func (e *encoder) add(s sample) {
	if e.count == 0 {
		if e.first = s; !e.plain {
			e.cursor = begin(s)
			return
		}
	}
	var k code
	at := e.bits
	e.advance(s, e.plain, &k)
	e.stream = append(e.stream, make([]byte, e.bytes()-len(e.stream))...)
	k.write(e.stream, at)
}

func (e *encoder) decoder() decoder { return decoder{stream: e.stream, first: e.first, plain: e.plain} }
