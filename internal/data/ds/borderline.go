package ds

import (
	"bytes"
	"encoding/binary"
)

// A borderline element of a listpack is one whose size fills all groups of its backlen. That is a
// string of 16,378, 2,097,146 or 268,435,450 bytes. Servers disagree about its backlen, and each
// refuses the other form, or crashes when it reads the element:
//
//	long    00 ff ff   Redis up to 8.6, Valkey up to 9.0, and Skein's memory and files
//	short      7f ff   Redis 8.8 and Valkey 9.1
//
// No bytes suit both. A reader checks the backlen from its right end, which is one byte further
// in the long form, so the byte before that end would have to be both 7f and ff.

// Backlens is the form of the backlens of borderline elements.
type Backlens uint8

// The forms of backlens.
const (
	LongBacklens Backlens = iota
	ShortBacklens
)

const (
	longStringHead  = 5
	leastBorderline = 1<<14 - 1 // with its head
)

// IsBorderline reports whether a string of n bytes would be a borderline element.
func IsBorderline(n int) bool {
	e := n + longStringHead
	return e == leastBorderline || e == 1<<21-1 || e == 1<<28-1
}

// HasBorderline reports whether p has a borderline element. It is O(1) below 16 KiB.
func (p LP) HasBorderline() bool {
	if len(p) < leastBorderline {
		return false
	}
	for off := LPHeader; off < p.End(); off = p.After(off) {
		if IsBorderline(p.entryLen(off) - longStringHead) {
			return true
		}
	}
	return false
}

// LPWithBacklens returns the listpack b with its backlens in the given form, and whether it has a
// borderline element. The result is b itself unless something had to change. b need not be valid,
// and may have both forms; damage is left for ValidateLP to report.
func LPWithBacklens(b []byte, form Backlens) (lp []byte, borderline bool) {
	if len(b) < leastBorderline || int(binary.LittleEndian.Uint32(b)) != len(b) {
		return b, false
	}

	copied, end := 0, len(b)-1
	for off := LPHeader; off < end; {
		e, head := lpUntrustedEntryLen(b[off:end])
		if head == 0 || e > end-off {
			break
		}
		off += e
		if !IsBorderline(e - longStringHead) {
			off += lpBacklenSize(e)
			continue
		}

		borderline = true
		want, other := borderlineBacklens(e)
		if form == ShortBacklens {
			want, other = other, want
		}
		if !bytes.HasPrefix(b[off:end], other) {
			off += len(want)
			continue
		}
		lp = append(append(lp, b[copied:off]...), want...)
		off += len(other)
		copied = off
	}

	if lp == nil {
		return b, borderline
	}
	lp = append(lp, b[copied:]...)
	LPFixHeader(lp, 0)
	return lp, true
}

// borderlineBacklens returns both backlens of a borderline element of e bytes.
func borderlineBacklens(e int) (long, short []byte) {
	n := lpBacklenSize(e)
	return []byte{0x00, 0xff, 0xff, 0xff, 0xff}[:n], []byte{0x7f, 0xff, 0xff, 0xff}[:n-1]
}
