package ds

import (
	"math/rand/v2"
	"testing"
)

// A scan that deletes leaves the entries of the last places, under one seed after the other. The next
// seed must spread them out again.
func TestSuccessiveSeedsAreIndependent(t *testing.T) {
	const survivors = 1000
	piled := 0
	for n := 0; n < survivors; {
		hash, first := rand.Uint64(), firstSeed()
		isLast := func(seed uint64) bool { return hash*mulOf(seed)>>60 == 15 }
		if second := nextSeed(first); isLast(first) && isLast(second) {
			if n++; isLast(nextSeed(second)) {
				piled++
			}
		}
	}
	if piled > survivors/4 {
		t.Errorf("%d of %d entries are in the last sixteenth again", piled, survivors)
	}
}
