package lzf

import (
	"bytes"
	"slices"
	"testing"

	"github.com/skeindb/skein/internal/testkit/testvalues"
)

func TestMatchesOfEveryLengthAndDistance(t *testing.T) {
	noise := testvalues.Random(1, 1<<17)
	check := func(length, distance int) {
		src := slices.Concat(noise[:length], noise[length:][:distance], noise[:length], []byte("end"))
		packed, ok := Append(nil, src, 2*len(src)+16)
		got, err := Expand(nil, packed, uint64(len(src)))
		if !ok || err != nil || !bytes.Equal(got, src) {
			t.Fatalf("%d bytes that repeat after %d others have changed (%v)", length, distance, err)
		}
	}
	for _, n := range testvalues.Lengths() {
		check(n, 5)
		check(8, n)
	}
}
