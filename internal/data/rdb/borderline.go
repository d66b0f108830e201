package rdb

import "github.com/skeindb/skein/internal/data/ds"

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
func HasBorderline(t Type, body []byte) bool {
	var s source
	var v Value
	s.resetBytes(body)
	v.open(&s, t)

	switch {
	case v.info.kind == KindStream:
		for n := s.length(); n > 0 && s.err == nil && !s.borderline; n-- {
			s.skipString() // the ID of the node
			s.listpack(s.str())
		}
	case v.info.pack == packListpack:
		v.begin()
		for v.info.form == formNodes && !s.borderline && v.nextNode() {
		}
	}
	return s.borderline
}

// DependsOnBacklens reports whether a payload that this package has written suits only readers of its form of backlens.
func DependsOnBacklens(payload []byte) bool {
	t := Type(payload[0])
	return t.Kind() == KindStream && HasBorderline(t, payload[1:])
}
