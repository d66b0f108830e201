package testsettings

import "math/rand/v2"

// Length returns the length of an element, at most limit. Every length up to 300 is common, and so are those around
// each power of two.
func Length(r *rand.Rand, limit int) int { return size(r, 300, limit) }

// Count returns a number of elements, from 1 to limit. Every count up to 20 is common, and so are those around each
// power of two.
func Count(r *rand.Rand, limit int) int { return max(1, size(r, 20, limit)) }

func size(r *rand.Rand, dense, limit int) int {
	dense = min(dense, limit)
	switch r.IntN(4) {
	case 0:
		return r.IntN(min(16, limit) + 1)
	case 1:
		if n := 2<<r.IntN(16) + r.IntN(5) - 2; n <= limit {
			return n
		}
	}
	return r.IntN(dense + 1)
}
