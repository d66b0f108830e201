package index

import (
	"bytes"
	"encoding/binary"
	"math/bits"

	"github.com/skeindb/skein/internal/search/lexicon"
	"github.com/skeindb/skein/internal/search/schema"
	"github.com/skeindb/skein/internal/search/text"
	"github.com/skeindb/skein/internal/types/module"
)

// A record has the key and the values of a document. It is a sequence of sections, each of which is a
// varint and as many bytes:
//
//	| key | tokens that mark missing fields | values of field 0 | sort text of field 0 | ... |
//
// Values are tokens for TEXT and TAG, a float64 each for NUMERIC, two for GEO, and the u32 numbers of graph
// nodes for VECTOR. A sort text is empty if there is none, and otherwise begins with a byte 1. A tag that is
// written differently from how it sorts comes before that, as a byte 2 and a section.
type record []byte

const keySection, missingSection = 0, 1

func valueSection(field int) int { return 2*field + 2 }

// cut returns the first section and the others.
func (r record) cut() (section []byte, rest record) {
	n, start := lexicon.Uvarint(r, 0)
	return r[start:][:n], r[start:][n:]
}

func (r record) section(i int) (s []byte) {
	for ; i >= 0; i-- {
		s, r = r.cut()
	}
	return s
}

func (r record) values(field int) []byte     { return r.section(valueSection(field)) }
func (r record) numbers(field int) []float64 { return module.AsSlice[float64](r.values(field)) }
func (r record) nodes(field int) []uint32    { return module.AsSlice[uint32](r.values(field)) }

const sortedMark, writtenMark = 1, 2

// sortText returns a field's sort text with its mark, and the value as it is written if KeepsValue holds.
func (r record) sortText(field int) (sorted, written []byte) {
	switch s := r.section(valueSection(field) + 1); {
	case len(s) == 0:
		return nil, nil
	case s[0] == writtenMark:
		written, sorted = record(s[1:]).cut()
		return sorted, written
	default:
		return s, s[1:]
	}
}

func appendSortText(dst []byte, def *schema.Index, f *schema.Field, value []byte) []byte {
	if !SortsInLowerCase(f) {
		return append(append(dst, sortedMark), value...)
	}
	if sorted := text.AppendLower(append(dst, sortedMark), value); !KeepsValue(def, f) || bytes.Equal(sorted[len(dst)+1:], value) {
		return sorted
	}
	dst = append(binary.AppendUvarint(append(dst, writtenMark), uint64(len(value))), value...)
	return text.AppendLower(append(dst, sortedMark), value)
}

// SortsInLowerCase reports whether the sort text of a field is its value in lower case.
func SortsInLowerCase(f *schema.Field) bool {
	return f.Sortable && f.Type != schema.Numeric && !f.Unnormalized && !f.CaseSensitive
}

// KeepsValue reports whether an index has the values of a field as the documents do. Texts are too long to be kept twice.
func KeepsValue(def *schema.Index, f *schema.Field) bool {
	return !def.JSON && CanSort(f) && (f.Type != schema.Text || !SortsInLowerCase(f))
}

func (x *Index) hasTokens(section int) bool {
	if section < valueSection(0) || section%2 != 0 {
		return section == missingSection
	}
	t := x.fields[section/2-1].Type
	return t == schema.Text || t == schema.Tag
}

// A token is a varint: the number of a term, shifted left by one. The low bit says that the word was also
// indexed under the stem that its lexicon.Link names. That link is set once and never changes. A word
// with another stem, from another language, is followed by otherStem and the number of the stem.
const (
	valueBreak = 0 // lies between the values of a field that has several
	otherStem  = 1
)

// appendTokens encodes the draft tokens of a change whose terms have their numbers.
func (x *Index) appendTokens(dst []byte, c *change, drafts []draftToken) []byte {
	for _, t := range drafts {
		if t.term == 0 {
			dst = append(dst, valueBreak)
			continue
		}
		word := c.terms[t.term-1].id
		if t.stem == 0 {
			dst = binary.AppendUvarint(dst, uint64(word)<<1)
		} else if stem, link := c.terms[t.stem-1].id, x.terms.Link(word); *link == 0 || *link == stem {
			dst, *link = binary.AppendUvarint(dst, uint64(word)<<1|1), stem
		} else {
			dst = binary.AppendUvarint(append(binary.AppendUvarint(dst, uint64(word)<<1), otherStem), uint64(stem))
		}
	}
	return dst
}

// readToken returns the term at tokens[i:], which is 0 for valueBreak, and its stem or 0. The stem costs
// a cache miss, so it may be left out unless wantStem is set.
func (x *Index) readToken(tokens []byte, i int, wantStem bool) (term, stem uint32, end int) {
	// Tokens of up to three bytes are decoded without branches, because their lengths are unpredictable.
	v := ^uint64(0)
	if i+4 <= len(tokens) {
		v = uint64(binary.LittleEndian.Uint32(tokens[i : i+4]))
	}
	if ends := ^v & 0x808080; ends != 0 {
		v &= ends ^ (ends - 1)
		v, end = v&0x7f|v>>1&0x3f80|v>>2&0x1fc000, i+1+bits.TrailingZeros64(ends)>>3
	} else {
		v, end = lexicon.Uvarint(tokens, i)
	}
	if term = uint32(v >> 1); wantStem && v&1 != 0 {
		stem = *x.terms.Link(term)
	} else if end < len(tokens) && tokens[end] == otherStem {
		v, end = lexicon.Uvarint(tokens, end+1)
		stem = uint32(v)
	}
	return term, stem, end
}
