package lexicon

import (
	"encoding/binary"
	"math"
	"slices"
	"testing"

	"github.com/skeindb/skein/internal/testkit/testvalues"
)

func numbersUpTo(limit int64) []int64 {
	return slices.DeleteFunc(testvalues.Integers(), func(n int64) bool { return n < 1 || n > limit })
}

// scan and collect decode the usual postings without branches, and only while four bytes are left.
func TestFastReadersAgreeOnEveryPosting(t *testing.T) {
	for _, gap := range numbersUpTo(math.MaxInt32) {
		for _, freq := range numbersUpTo(math.MaxUint16) {
			for _, fields := range numbersUpTo(math.MaxUint16) {
				middle := Posting{1 + uint32(gap), uint16(freq), uint16(fields)}
				want := []Posting{{1, 1, 1}, middle, {middle.Doc + 1, 1, 1}, {middle.Doc + 2, middle.Freq, middle.Fields}}
				var run []byte
				previous := uint32(0)
				for _, p := range want {
					run, previous = appendPosting(run, previous, p), p.Doc
				}

				if got := (&Cursor{run: run}).collect([]Posting{}, End); !slices.Equal(got, want) {
					t.Fatalf("collect reads %v, want %v", got, want)
				}
				for _, p := range want {
					c := Cursor{run: run}
					c.scan(p.Doc)
					if c.Posting != p {
						t.Fatalf("scan finds %v in %v, want %v", c.Posting, want, p)
					}
				}
			}
		}
	}
}

func TestUvarintAgreesWithTheStandardOne(t *testing.T) {
	for _, n := range testvalues.Integers() {
		b := binary.AppendUvarint([]byte{0xff}, uint64(n))
		if got, end := Uvarint(b, 1); got != uint64(n) || end != len(b) {
			t.Errorf("%d is read as %d, in %d of %d bytes", uint64(n), got, end, len(b))
		}
	}
}
