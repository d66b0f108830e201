package mem

import (
	"os"
	"unsafe"
)

// Scratch is temporary memory for one long string, outside of any Heap and of Go's heap. It takes memory only
// as it is written, and can give that back as it is read. The zero value has none.
type Scratch struct {
	b         []byte
	free      func() error
	discarded int // bytes at the front
	kept      int // see Kept
}

// discardStep is how many bytes Consumed gives back at once, at least.
const discardStep = 1 << 20

// Take frees the last string and returns n bytes for the next, or nil if the system refuses them.
func (s *Scratch) Take(n int) []byte {
	s.Free()
	s.b, s.free, _ = mapBytes(int64(n))
	return s.b
}

// Consumed gives back the memory before rest, if rest is the end of the string. Otherwise it does nothing.
func (s *Scratch) Consumed(rest []byte) {
	if len(rest) == 0 || len(rest) > len(s.b) || unsafe.SliceData(rest) != &s.b[len(s.b)-len(rest)] {
		return
	}
	if end := (len(s.b) - len(rest)) &^ (os.Getpagesize() - 1); end-s.discarded >= discardStep {
		discard(s.b[s.discarded:end])
		s.discarded = end
	}
}

// Move copies src to dst. If src is the string, that is used up, and the two never take much more than one.
func (s *Scratch) Move(dst, src []byte) {
	for ; len(src) > discardStep && s.b != nil; s.Consumed(src) {
		copy(dst, src[:discardStep])
		dst, src = dst[discardStep:], src[discardStep:]
	}
	copy(dst, src)
}

// Kept returns the most bytes that any of its strings has kept to the end, instead of giving them back as it was read.
func (s *Scratch) Kept() int { return max(s.kept, len(s.b)-s.discarded) }

// Free gives all memory back. The string must not be used afterwards.
func (s *Scratch) Free() {
	if s.b != nil {
		_ = s.free() // munmap fails only for a range that is not a mapping
		*s = Scratch{kept: s.Kept()}
	}
}
