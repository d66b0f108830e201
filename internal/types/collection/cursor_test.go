package collection

import (
	"math/rand/v2"
	"testing"

	"github.com/skeindb/skein/internal/data/ds"
)

func TestCursorsKeepTheirStepAndOrderIn30Bits(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for stepBits := 1; stepBits <= ds.MostStepBits; stepBits++ {
		for i := range 1000 {
			step := []uint64{0, 1<<stepBits - 1, r.Uint64N(1 << stepBits)}[i%3]
			want := ds.PageCursorOf(r.Uint64N(1<<ds.MostTagBits)|1, ds.MostTagBits, step, stepBits)
			n := Long.Encode(want)
			got := Long.Decode(n)
			if n == 0 || n >= 1<<30 || (got^want)%(1<<ds.PlaceBits) != 0 || !ds.SameOrder(got, want) || ds.Stuck(got) {
				t.Fatalf("%x is written as %d, and comes back as %x", want, n, got)
			}
		}
	}
}

func TestCursorsOfOtherKinds(t *testing.T) {
	cursor := ds.PageCursorOf(5, ds.MostTagBits, 0, 0)
	if !ds.Stuck(Long.Decode(Long.Encode(cursor))) {
		t.Error("a scan that is stuck goes on")
	}
	for n, want := range map[uint64]uint64{0: 0, 10: 0, 123_456: 0, 30_000_001: 0, 1 << 30: 0, 99_999_999_999_999: 0, 1 << 63: ds.CursorEnd} {
		if got := Long.Decode(n); got != want {
			t.Errorf("Decode(%d) = %x, want %x", n, got, want)
		}
	}
}
