package rdb

import (
	"math"

	"github.com/skeindb/skein/internal/base/lzf"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
)

// A long string, such as a bitmap or a Bloom filter, must not be in memory twice, or a server that fits
// its container could neither save nor load it. So Load reads it into a mem.Scratch, which shrinks as the
// value is built, and a snapshot writes it in pieces.

// LongString is the length from which a string is treated so.
const LongString = 2 << 20

// scratchFor returns memory for a string of n bytes, or nil if it is to be read like any other.
func (s *source) scratchFor(n uint64) []byte {
	if n < LongString || n > math.MaxInt32<<10 || s.scratch == nil || s.err != nil {
		return nil
	}
	return s.scratch.Take(int(n))
}

// readLong fills out from the input.
func (s *source) readLong(out []byte) []byte {
	for at := 0; at < len(out); {
		if at += copy(out[at:], s.take(min(len(out)-at, minWindow))); s.err != nil {
			return nil
		}
	}
	return out
}

// expandLong fills out from the next packed bytes of the input.
func (s *source) expandLong(out []byte, packed uint64) []byte {
	made := 0
	for packed > 0 {
		p := s.take(int(min(packed, minWindow)))
		if s.err != nil {
			return nil
		}
		var used int
		var err error
		if made, used, err = lzf.ExpandPart(out, made, p); err != nil || used == 0 {
			break
		}
		s.r -= len(p) - used // the last item was not whole
		packed -= uint64(used)
	}
	if packed > 0 || made < len(out) {
		s.corrupt("LZF data is damaged")
		return nil
	}
	return out
}

// Move copies a string that v has just returned to dst. The string must not be used afterwards.
func (v *Value) Move(dst, str []byte) { v.s.move(dst, str) }

func (s *source) move(dst, str []byte) {
	if s.scratch == nil {
		copy(dst, str)
	} else {
		s.scratch.Move(dst, str)
	}
}

// Consumed says that only rest, its end, is still needed of a string that v has just returned.
func (v *Value) Consumed(rest []byte) {
	if v.s.scratch != nil {
		v.s.scratch.Consumed(rest)
	}
}

// LongStringReader returns a store.Reader for a string of at least LongString bytes, which must not change
// between its steps.
func LongStringReader(out store.PieceWriter, compress bool) store.Reader {
	return &stringReader{out: out, measuring: compress}
}

// stringReader compresses each piece on its own; one after the other they are valid LZF data. The
// compressed length comes first in the format, so it goes through the string twice.
type stringReader struct {
	out       store.PieceWriter
	at        int
	measuring bool // in the first pass
	packed    int  // the compressed length; after the first pass 0 if the string is written as it is
}

func (r *stringReader) Step(_ ds.Arena, v []byte, full func() bool) (more bool) {
	for r.at < len(v) && !full() {
		piece, buf := v[r.at:min(r.at+pieceSize, len(v))], r.out.Buffer()
		before := len(buf)
		switch {
		case r.measuring || r.at > 0:
		case r.packed > 0:
			buf = AppendLen(AppendLen(append(buf, strLZF), uint64(r.packed)), uint64(len(v)))
		default:
			buf = AppendLen(buf, uint64(len(v)))
		}
		if r.measuring || r.packed > 0 {
			buf, _ = lzf.Append(buf, piece, math.MaxInt)
		} else {
			buf = append(buf, piece...)
		}
		if r.at += len(piece); r.measuring {
			r.packed, buf = r.packed+len(buf)-before, buf[:before]
			if r.at == len(v) {
				if r.at, r.measuring = 0, false; r.packed > len(v)-lzfMinGain {
					r.packed = 0
				}
			}
		}
		r.out.Extend(buf, len(piece))
	}
	return r.at < len(v)
}
