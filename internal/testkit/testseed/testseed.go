// Package testseed chooses the seed of a randomized test. The seed is fixed,
// so that a commit always meets the same inputs, unless SKEIN_SEED says otherwise.
package testseed

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// Get returns the seed and logs it. It is 1 by default. SKEIN_SEED sets it to
// a number, or with the word "random" to a new one for each call.
func Get(t testing.TB) uint64 {
	t.Helper()
	seed := uint64(1)
	switch text := os.Getenv("SKEIN_SEED"); text {
	case "":
	case "random":
		seed = rand.Uint64()
	default:
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("SKEIN_SEED=%q: want a number or the word random", text)
		}
	}
	t.Logf("SKEIN_SEED=%d", seed)
	return seed
}
