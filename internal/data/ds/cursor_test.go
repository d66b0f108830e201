package ds

import "testing"

func TestCursorOfAnotherTableIsRecognized(t *testing.T) {
	const tries = 100_000
	for bits, most := range map[int]int{tagBits: 10, ShortTagBits: 30} { // 0.01 and 1.6 are expected
		accepted := 0
		for range tries {
			own, other := tagOf(firstSeed())<<PlaceBits, tagOf(firstSeed())<<PlaceBits
			if !SameOrder(Shorten(own, bits), own) {
				t.Fatalf("%#x does not know its own cursor of %d bits", own, bits)
			}
			if SameOrder(Shorten(other, bits), own) {
				accepted++
			}
		}
		if accepted > most {
			t.Errorf("with %d bits, %d of %d foreign cursors are accepted", bits, accepted, tries)
		}
	}
}
