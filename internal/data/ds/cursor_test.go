package ds

import "testing"

func TestCursorOfAnotherTableIsRecognized(t *testing.T) {
	const tries = 100_000
	for bits, most := range map[int]int{21: 10, 16: 30} { // 0.05 and 1.6 are expected
		shorten := func(cursor uint64) uint64 {
			tag, place := SplitCursor(cursor, bits)
			return CursorOf(tag, bits, place)
		}

		accepted := 0
		for range tries {
			own, other := tagOf(firstSeed())<<PlaceBits, tagOf(firstSeed())<<PlaceBits
			if !SameOrder(shorten(own), own) {
				t.Fatalf("%#x does not know its own cursor of %d bits", own, bits)
			}
			if SameOrder(shorten(other), own) {
				accepted++
			}
		}
		if accepted > most {
			t.Errorf("with %d bits, %d of %d foreign cursors are accepted", bits, accepted, tries)
		}
	}
}
