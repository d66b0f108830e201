package compress

import (
	"encoding/binary"
	"math/bits"

	"github.com/klauspost/compress/s2"
)

// This file writes S2 blocks, which the library reads. The library's own encoders for dictionaries are deprecated,
// and made for large inputs. For each value the fast one clears 64 kB of stack, which every TLS connection would
// then need, and the stronger one clears 576 kB. Their indexes are on Go's heap, where maxmemory does not count them.

const (
	headBits   = 14
	recentBits = 12        // of a quick search
	maxNear    = 1<<16 - 1 // the longest distance that fits into two bytes
	// lastReference is how far into a value a copy from the dictionary may begin. It leaves room for the
	// second element of a long copy.
	lastReference = s2.MaxDictSrcOffset - 64
)

// index finds the places of a text at which some bytes may occur. Place 0 stands for none.
type index struct {
	text []byte   // at least 8 bytes
	head []uint16 // by the low bits of the hash: the last place
}

// search says how hard the encoder looks for matches.
type search struct {
	step  int    // bytes from one place of a value that it tries to the next
	chain *chain // if set, it compares up to chainTries places of the dictionary with each, instead of one
}

const quickStep, chainTries = 3, 8

// chain holds, for each place of an index's text, the previous one that has the same entry in head.
type chain [dictionaryBytes]uint16

// recent holds, by hash, the low bits of the last place of a value that the encoder has tried.
type recent [1 << headBits]uint16

func load(b []byte, i int) uint64   { return binary.LittleEndian.Uint64(b[i : i+8 : i+8]) }
func load32(b []byte, i int) uint32 { return binary.LittleEndian.Uint32(b[i : i+4 : i+4]) }

const multiplier = 0x9e3779b97f4a7c15 // 2^64 divided by the golden ratio

// hash returns headBits bits for the first six bytes of a word.
func hash(word uint64) uint64 { return word << 16 * multiplier >> (64 - headBits) }

// fill computes head.
func (x *index) fill() {
	text, head := x.text, x.head
	clear(head)
	for i := 0; i+8 <= len(text); i++ {
		head[hash(load(text, i))&uint64(len(head)-1)] = uint16(i)
	}
}

func (x *index) newChain() *chain {
	previous, head := new(chain), make([]uint16, len(x.head))
	for i := 0; i+8 <= len(x.text); i++ {
		last := &head[hash(load(x.text, i))&uint64(len(head)-1)]
		previous[i], *last = *last, uint16(i)
	}
	return previous
}

// longest returns the best match for src among a place and those that are chained to it.
func (x *index) longest(src []byte, place int, previous *chain) (best int) {
	length := 0
	for left := chainTries; left > 0 && place != 0; left-- {
		if n := common(src, x.text[place:]); n > length {
			best, length = place, n
		}
		place = int(previous[place])
	}
	return best
}

// encode appends src to dst as an S2 block, and reports whether that refers to x.text. The format treats x.text
// as if it came just before src.
func (x *index) encode(dst, src []byte, how search, seen *recent) (_ []byte, refers bool) {
	dst = binary.AppendUvarint(dst, uint64(len(src)))
	mask := uint64(1)<<min(bits.Len(uint(len(src))), recentBits) - 1
	if how.step < quickStep {
		mask = 1<<min(bits.Len(uint(len(src)))+1, headBits) - 1
	}
	clear(seen[:mask+1])
	done := 0 // bytes of src that dst holds
	for i := 0; i+8 <= len(src); {
		word := load(src, i)
		h := hash(word)
		last := &seen[h&mask%(1<<headBits)]
		distance := int(uint16(i) - *last)
		*last = uint16(i)

		length, from, at := 0, src, i-distance
		if load32(src, at) == uint32(word) && distance > 0 {
			length = common(src[i:], src[at:])
		}
		place := int(x.head[h&uint64(len(x.head)-1)])
		if how.chain != nil && i <= lastReference {
			place = x.longest(src[i:], place, how.chain)
		}
		if i <= lastReference && load32(x.text, place) == uint32(word) {
			if n := common(src[i:], x.text[place:]); n > length {
				length, from, at, distance = n, x.text, place, len(x.text)-place+i
				refers = true
			}
		}
		if length == 0 {
			i += how.step + (i-done)>>5 // go faster through data that has no matches
			continue
		}
		end := i + length
		for i > done && at > 0 && src[i-1] == from[at-1] {
			i, at = i-1, at-1
		}
		dst = appendCopy(appendLiteral(dst, src[done:i]), distance, end-i)
		i, done = end, end
	}
	return appendLiteral(dst, src[done:]), refers
}

// common returns the length of the common prefix.
func common(a, b []byte) (n int) {
	most := min(len(a), len(b))
	for ; n+8 <= most; n += 8 {
		if diff := load(a, n) ^ load(b, n); diff != 0 {
			return n + bits.TrailingZeros64(diff)>>3
		}
	}
	for n < most && a[n] == b[n] {
		n++
	}
	return n
}

// The low two bits of an element's first byte, as the S2 format defines them.
const (
	tagLiteral = 0b00
	tagCopy1   = 0b01
	tagCopy2   = 0b10
	tagCopy4   = 0b11
)

func appendLiteral(dst, text []byte) []byte {
	switch n := len(text) - 1; {
	case n < 0:
		return dst
	case n < 60:
		dst = append(dst, byte(n)<<2|tagLiteral)
	case n < 1<<8:
		dst = append(dst, 60<<2|tagLiteral, byte(n))
	default:
		dst = append(dst, 62<<2|tagLiteral, byte(n), byte(n>>8), byte(n>>16))
	}
	return append(dst, text...)
}

// appendCopy appends a copy of at least four bytes.
func appendCopy(dst []byte, distance, length int) []byte {
	first := length
	if length > 64 {
		first = 56 // the rest follows as a repeat of the distance, whose forms start at a length of 8
	}
	switch {
	case distance < 1<<11 && first < 12:
		dst = append(dst, byte(distance>>8)<<5|byte(first-4)<<2|tagCopy1, byte(distance))
	case distance <= maxNear:
		dst = append(dst, byte(first-1)<<2|tagCopy2, byte(distance), byte(distance>>8))
	default:
		dst = binary.LittleEndian.AppendUint32(append(dst, byte(first-1)<<2|tagCopy4), uint32(distance))
	}
	switch n := length - first - 4; {
	case length == first:
		return dst
	case n < 1<<8:
		return append(dst, 5<<2|tagCopy1, 0, byte(n-4))
	case n < 1<<16:
		return append(dst, 6<<2|tagCopy1, 0, byte(n), byte(n>>8-1))
	default:
		return append(dst, 7<<2|tagCopy1, 0, byte(n), byte(n>>8), byte(n>>16-1))
	}
}
