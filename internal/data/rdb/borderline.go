package rdb

import (
	"bytes"

	"github.com/skeindb/skein/internal/data/ds"
)

// Servers disagree about the encoding of a few string lengths in a listpack (ds.Backlens). This package reads
// both forms. Lists, hashes and sorted sets with such an element are written without a listpack, which
// every server reads. Streams have no other format, so their writer needs to know the reader
// (store.EncodeOptions.Backlens), or must send commands.

// listpack returns an unchecked listpack of the input in the form that package ds reads.
func (s *source) listpack(blob []byte) []byte {
	blob, borderline := ds.LPWithBacklens(blob, ds.LongBacklens)
	s.borderline = s.borderline || borderline
	return blob
}

// HadBorderline reports whether a listpack that has been read from v's input had a borderline element.
// Not every server can read that input then.
func (v *Value) HadBorderline() bool { return v.s.borderline }

// HasBorderline is HadBorderline for all of a value's body.
func HasBorderline(t Type, body []byte) (found bool) {
	eachListpack(t, body, func(_, _ int, lp []byte) {
		_, borderline := ds.LPWithBacklens(lp, ds.LongBacklens)
		found = found || borderline
	})
	return found
}

// WithBacklens returns a value's body for a reader of the given form. That is body itself, unless something has to change.
func WithBacklens(t Type, body []byte, form ds.Backlens) (out []byte) {
	copied := 0
	eachListpack(t, body, func(from, to int, lp []byte) {
		if converted, _ := ds.LPWithBacklens(lp, form); !bytes.Equal(converted, lp) {
			out, copied = AppendString(append(out, body[copied:from]...), converted, true), to
		}
	})
	if out == nil {
		return body
	}
	return append(out, body[copied:]...)
}

// eachListpack visits the unchecked listpacks of a body, each with the bounds of the string that holds it. It stops at damage.
func eachListpack(t Type, body []byte, visit func(from, to int, lp []byte)) {
	var s source
	s.resetBytes(body)
	next := func() {
		from := s.r
		if lp := s.str(); s.err == nil {
			visit(from, s.r, lp)
		}
	}

	switch info := s.info(t); {
	case info.kind == KindStream:
		for n := s.length(); n > 0 && s.err == nil; n-- {
			s.skipString() // the ID of the node
			next()
		}
	case info.pack != packListpack:
	case info.form == formNodes:
		for n := s.length(); n > 0 && s.err == nil; n-- {
			if s.length() == NodePacked {
				next()
			} else {
				s.skipString()
			}
		}
	case t == TypeHashListpackEx:
		s.u64()
		next()
	default:
		next()
	}
}

// DependsOnBacklens reports whether a payload that this package has written suits only readers of its form of backlens.
func DependsOnBacklens(payload []byte) bool {
	t := Type(payload[0])
	return t.Kind() == KindStream && HasBorderline(t, payload[1:])
}
