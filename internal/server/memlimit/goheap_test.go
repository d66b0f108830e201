package memlimit

import (
	"slices"
	"testing"
)

// Goal: garbage is collected after a burst, twice, and neither during the burst nor while nothing happens.
func TestCollectionFollowsBurst(t *testing.T) {
	var b burst
	var due []int
	allocated := int64(0)
	for tick, mb := range []int64{0, 50, 50, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0} {
		if allocated += mb << 20; b.ended(allocated, 10<<20) {
			due = append(due, tick)
		}
	}
	if want := []int{3, 6}; !slices.Equal(due, want) {
		t.Errorf("collections at ticks %v, want %v", due, want)
	}
}
