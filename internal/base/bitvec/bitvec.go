// Package bitvec works on long strings of bits, for the commands on bitmaps. Whole blocks go to the
// processor's vector instructions where there is code for them (amd64 and arm64); the rest, and
// everything on other processors, is done by words.
package bitvec

import (
	"crypto/subtle"
	"encoding/binary"
	"math/bits"
)

func word(b []byte) uint64       { return binary.LittleEndian.Uint64(b) }
func setWord(b []byte, w uint64) { binary.LittleEndian.PutUint64(b, w) }

// Count returns the number of bits that are set.
func Count(b []byte) int64 {
	n, done := countBlocks(b)
	for b = b[done:]; len(b) >= 16; b = b[16:] {
		n += bits.OnesCount64(word(b)) + bits.OnesCount64(word(b[8:]))
	}
	for _, x := range b {
		n += bits.OnesCount8(x)
	}
	return int64(n)
}

// Run returns how many bytes at the start of b are x.
func Run(b []byte, x byte) int {
	i := runBlocks(b, x)
	for i+8 <= len(b) && word(b[i:]) == uint64(x)*0x0101010101010101 {
		i += 8
	}
	for i < len(b) && b[i] == x {
		i++
	}
	return i
}

// And clears the bits of dst that are not set in src. As for Or and Xor, src is at most as long as
// dst and counts as filled up with zeros.
func And(dst, src []byte) {
	clear(dst[len(src):])
	i := andBlocks(dst, src)
	for ; i+8 <= len(src); i += 8 {
		setWord(dst[i:], word(dst[i:])&word(src[i:]))
	}
	for ; i < len(src); i++ {
		dst[i] &= src[i]
	}
}

// Or sets the bits of dst that are set in src.
func Or(dst, src []byte) {
	i := orBlocks(dst[:len(src)], src)
	for ; i+8 <= len(src); i += 8 {
		setWord(dst[i:], word(dst[i:])|word(src[i:]))
	}
	for ; i < len(src); i++ {
		dst[i] |= src[i]
	}
}

// Xor flips the bits of dst that are set in src.
func Xor(dst, src []byte) { subtle.XORBytes(dst, dst, src) }

// Not flips all bits.
func Not(b []byte) {
	for b = b[notBlocks(b):]; len(b) >= 8; b = b[8:] {
		setWord(b, ^word(b))
	}
	for i, x := range b {
		b[i] = ^x
	}
}
