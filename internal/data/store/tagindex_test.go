package store

import (
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
)

// The index of tags agrees with a map while it grows, is moved and shrinks, and gives all its memory back.
func TestTagIndexAgainstAMap(t *testing.T) {
	heap, err := mem.New(mem.Options{Reserve: 64 << 20, Poison: true})
	if err != nil {
		t.Fatal(err)
	}
	defer heap.Close()
	type pair struct {
		tag uint64
		id  keyID
	}
	a, rnd := ds.Arena{Heap: heap}, rand.New(rand.NewPCG(1, 1))
	spread := func(n int) uint64 { return uint64(rnd.IntN(n)) * 0x9e3779b97f4a7c15 }
	var x tagIndex
	var pairs []pair
	for round := range 8 {
		for range 5000 {
			if rnd.IntN(4) > 0 == (round%4 < 2) || len(pairs) == 0 {
				p := pair{spread([]int{3, 5000}[rnd.IntN(2)]), keyID{spread(1000), uint16(rnd.IntN(2))}}
				x.add(a, p.tag, p.id)
				pairs = append(pairs, p)
			} else {
				i := rnd.IntN(len(pairs))
				x.remove(a, pairs[i].tag, pairs[i].id)
				pairs[i], pairs = pairs[len(pairs)-1], pairs[:len(pairs)-1]
			}
		}
		for pos, done := 0, false; !done; {
			pos, done = x.relocate(a, pos, &ds.Mover{Always: true, Budget: 100})
		}
		want, got, tags := map[pair]bool{}, map[pair]bool{}, map[uint64]bool{}
		for _, p := range pairs {
			want[p], tags[p.tag] = true, true
		}
		for tag := range tags {
			x.each(a, tag, func(id keyID) { got[pair{tag, id}] = true })
		}
		if !maps.Equal(got, want) || int(x.tags.used) != len(tags) || heap.Used() < 16*int64(len(want)) {
			t.Fatalf("round %d: %d pairs of %d, %d tags of %d, in %d bytes", round, len(got), len(want), x.tags.used, len(tags), heap.Used())
		}
	}
	for _, p := range pairs {
		x.remove(a, p.tag, p.id)
	}
	if heap.Used() != 0 {
		t.Errorf("%d bytes are left after all removals", heap.Used())
	}
}
