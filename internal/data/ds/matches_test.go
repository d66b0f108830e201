package ds

import (
	"math/rand/v2"
	"testing"

	"github.com/skeindb/skein/internal/data/mem"
)

// Both forms find exactly the entries with a place24, among some that differ in one bit and empty ones.
func TestMatches(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for i := range 20_000 {
		place := rnd.Uint64() >> (i % 2 * rnd.IntN(40))
		var b bucket
		var want uint8
		for j := range rnd.IntN(perBucket + 1) {
			b[j] = makeEntry(place, mem.Ref(2+rnd.Uint64N(refMask)), rnd.IntN(2) == 0)
			if rnd.IntN(3) == 0 {
				want |= 1 << j
			} else {
				b[j] ^= 1 << (hashShift + rnd.IntN(hashBits))
			}
		}
		if got, plain := matches(&b, place), plainMatches(&b, place); got != want || plain != want {
			t.Fatalf("place %x in %x: %08b and %08b, want %08b", place, b, got, plain, want)
		}
	}
}
