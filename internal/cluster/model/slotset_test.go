package model

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// Runs that are set and cleared by words give what single slots would.
func TestSlotSetRuns(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	var s SlotSet
	var model [SlotCount]bool
	for range 300 {
		first, in, changed := rnd.IntN(SlotCount), rnd.IntN(2) == 0, 0
		end := min(first+1+rnd.IntN(1<<rnd.IntN(13)), SlotCount)
		for slot := first; slot < end; slot++ {
			if model[slot] != in {
				model[slot] = in
				changed++
			}
		}
		if got := s.SetRange(first, end, in); got != changed {
			t.Fatalf("setRange(%d, %d, %v) = %d, want %d", first, end, in, got, changed)
		}
		var all [SlotCount]bool
		for slot := range s.All() {
			all[slot] = true
		}
		if all != model {
			t.Fatalf("the set is wrong after setRange(%d, %d, %v)", first, end, in)
		}
		from := rnd.IntN(end)
		want := end
		if i := slices.Index(model[from:end], !model[from]); i >= 0 {
			want = from + i
		}
		if got := s.RunEnd(from, end); got != want {
			t.Fatalf("RunEnd(%d, %d) = %d, want %d", from, end, got, want)
		}
	}
}
