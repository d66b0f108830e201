// Package lzf is the compression of strings in RDB files, and of the inner nodes of lists.
package lzf

import (
	"encoding/binary"
	"errors"
	"math/bits"
)

// LZF is a sequence of items, which differ in the top three bits of the first byte:
//
//	000nnnnn                     n+1 literal bytes follow
//	lllddddd dddddddd            copy l+2 bytes, l in 1..6
//	111ddddd llllllll dddddddd   copy l+9 bytes
//
// A copy starts d+1 bytes back in the output and may overlap what it writes.
const (
	maxLiteral  = 32
	maxDistance = 8192
	minCopy     = 3
	maxCopy     = 264
)

// MaxRatio bounds how much data can grow when it is expanded: a copy of 264 bytes costs three.
const MaxRatio = maxCopy/3 + 1

var errDamaged = errors.New("LZF data is damaged")

// Append appends src in LZF form to dst if that takes at most limit bytes; otherwise
// it returns dst unchanged and false. It allocates only to grow dst.
func Append(dst, src []byte, limit int) ([]byte, bool) {
	if len(src) <= 1024 {
		return compressSmall(dst, src, limit)
	}
	return compressLarge(dst, src, limit)
}

// The two differ in the size of the position table, because clearing a large
// one costs more than compressing a short string.
func compressSmall(dst, src []byte, limit int) ([]byte, bool) {
	var table [1 << 8]uint32
	return compress(dst, src, table[:], 32-8, limit)
}

func compressLarge(dst, src []byte, limit int) ([]byte, bool) {
	var table [1 << 13]uint32
	return compress(dst, src, table[:], 32-13, limit)
}

// compress is greedy. table maps a hash of three bytes to one past the last position
// where they were seen, 0 for never. After misses it checks fewer positions, so that it
// gives up quickly on data without repetitions.
func compress(dst, src []byte, table []uint32, shift uint8, limit int) ([]byte, bool) {
	if len(src) >= 1<<32-1 {
		return dst, false
	}
	start := len(dst)
	literal := 0 // first byte not yet written
	misses := 0
	for i := 0; i+4 <= len(src); {
		word := binary.LittleEndian.Uint32(src[i:]) << 8 // the three bytes, in the upper part
		slot := &table[word*2654435761>>shift]
		seen := int(*slot) - 1
		*slot = uint32(i + 1)
		if seen < 0 || i-seen > maxDistance || binary.LittleEndian.Uint32(src[seen:])<<8 != word {
			misses++
			i += 1 + misses>>6
			continue
		}
		misses = 0
		n := minCopy + match(src[seen+minCopy:], src[i+minCopy:min(len(src), i+maxCopy)])
		dst = appendLiterals(dst, src[literal:i])
		d := i - seen - 1
		if n < 9 {
			dst = append(dst, byte((n-2)<<5|d>>8), byte(d))
		} else {
			dst = append(dst, byte(7<<5|d>>8), byte(n-9), byte(d))
		}
		if len(dst)-start > limit {
			return dst[:start], false
		}
		i += n
		literal = i
	}
	if rest := len(src) - literal; len(dst)-start+rest+(rest+maxLiteral-1)/maxLiteral > limit {
		return dst[:start], false
	}
	return appendLiterals(dst, src[literal:]), true
}

// match returns how many leading bytes a and b have in common. a is the longer.
func match(a, b []byte) int {
	n := 0
	for len(b)-n >= 8 {
		if x := binary.LittleEndian.Uint64(a[n:]) ^ binary.LittleEndian.Uint64(b[n:]); x != 0 {
			return n + bits.TrailingZeros64(x)/8
		}
		n += 8
	}
	for n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

func appendLiterals(dst, p []byte) []byte {
	for len(p) > 0 {
		n := min(len(p), maxLiteral)
		dst = append(dst, byte(n-1))
		dst = append(dst, p[:n]...)
		p = p[n:]
	}
	return dst
}

// Expand appends the expanded src to dst. The result must have exactly size bytes, and
// never gets longer than that. A size that src cannot reach is refused before anything is
// allocated.
func Expand(dst, src []byte, size uint64) ([]byte, error) {
	if size > uint64(len(src))*MaxRatio {
		return dst, errDamaged
	}
	start := len(dst)
	end := start + int(size)
	if cap(dst) < end {
		dst = append(make([]byte, 0, end), dst...)
	}
	out := dst[:end]
	if made, used, err := ExpandPart(out[start:], 0, src); err != nil || used < len(src) || made != int(size) {
		return dst, errDamaged
	}
	return out, nil
}

// ExpandPart expands the whole items at the start of src into out, of which the first o bytes have been
// expanded before. It returns how many bytes out has then, and how many of src it has used.
func ExpandPart(out []byte, o int, src []byte) (made, used int, err error) {
	for used < len(src) {
		c, i := int(src[used]), used+1
		if c < maxLiteral {
			n := c + 1
			if n > len(src)-i {
				break
			}
			if n > len(out)-o {
				return o, used, errDamaged
			}
			copy(out[o:], src[i:i+n])
			o, used = o+n, i+n
			continue
		}
		n := c >> 5
		if n == 7 && i < len(src) {
			n += int(src[i])
			i++
		}
		if i == len(src) {
			break
		}
		n += 2
		from := o - (c&0x1f<<8 | int(src[i])) - 1
		if from < 0 || n > len(out)-o {
			return o, used, errDamaged
		}
		if o-from >= n {
			copy(out[o:o+n], out[from:])
		} else {
			for k := range n {
				out[o+k] = out[from+k]
			}
		}
		o, used = o+n, i+1
	}
	return o, used, nil
}
