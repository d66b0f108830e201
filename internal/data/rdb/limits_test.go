package rdb

import (
	"bytes"
	"slices"
	"strconv"
	"testing"

	"github.com/skeindb/skein/internal/testkit/testvalues"
)

// sourcesOf returns both kinds of source over an encoding and a byte after it.
func sourcesOf(encoded []byte) []*source {
	encoded = append(slices.Clip(encoded), opEOF)
	whole, sliding := new(source), new(source)
	whole.resetBytes(encoded)
	sliding.reset(bytes.NewReader(encoded))
	return []*source{whole, sliding}
}

func TestEveryStringIsReadAndSkipped(t *testing.T) {
	var texts [][]byte
	for _, e := range testvalues.Elements() {
		texts = append(texts, []byte(e))
	}
	for _, n := range testvalues.Lengths() { // for LZF: no matches, short ones, and one of each length
		texts = append(texts, testvalues.Random(n, n), testvalues.JSON(n, n), bytes.Repeat([]byte{'a'}, n))
	}
	for _, text := range texts {
		for _, compress := range []bool{false, true} {
			encoded := AppendString(nil, text, compress)
			for _, s := range sourcesOf(encoded) {
				if got := s.str(); !bytes.Equal(got, text) || s.u8() != opEOF {
					t.Fatalf("%.20q of %d bytes, compress %v: read %.20q of %d bytes (%v)", text, len(text), compress, got, len(got), s.err)
				}
			}
			s := sourcesOf(encoded)[0]
			s.skipString()
			if s.u8() != opEOF {
				t.Fatalf("%.20q of %d bytes, compress %v: not skipped exactly (%v)", text, len(text), compress, s.err)
			}
			if plain, ok := PlainString(encoded); ok && !bytes.Equal(plain, text) {
				t.Fatalf("PlainString is wrong for %.20q of %d bytes", text, len(text))
			}
		}
	}
}

func TestEveryNumberIsRead(t *testing.T) {
	for _, n := range testvalues.Integers() {
		if fast, plain := AppendInt(nil, n), AppendString(nil, strconv.AppendInt(nil, n, 10), false); !bytes.Equal(fast, plain) {
			t.Errorf("AppendInt(%d) is %x, want %x", n, fast, plain)
		}
		for _, s := range sourcesOf(AppendMs(AppendLen(nil, uint64(n)), n)) {
			if length, ms := s.length(), s.u64(); length != uint64(n) || ms != uint64(n) || s.u8() != opEOF {
				t.Errorf("%d came back as the length %d and the time %d", uint64(n), length, ms)
			}
		}
	}
	for _, f := range testvalues.Floats() {
		if got := sourcesOf(AppendDouble(nil, f))[0].double(); got != f {
			t.Errorf("%v came back as %v", f, got)
		}
	}
}
