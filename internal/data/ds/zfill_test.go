package ds

import (
	"math/rand/v2"
	"strconv"
	"testing"
)

func TestSortedSetIsAboutAsLargeAsAfterALoad(t *testing.T) {
	const members = 20_000
	name := func(i int) []byte { return strconv.AppendInt(nil, int64(i), 10) }
	for history, change := range map[string]func(z ZSet, r *rand.Rand){
		"added in random order": func(ZSet, *rand.Rand) {},
		"new scores": func(z ZSet, r *rand.Rand) {
			for range 5 * members {
				z.Set(name(r.IntN(members)), r.Float64())
			}
		},
		"rising scores": func(z ZSet, r *rand.Rand) {
			for i := range 5 * members {
				z.Set(name(r.IntN(members)), float64(i))
			}
		},
		"counters": func(z ZSet, r *rand.Rand) {
			counts := make([]float64, members)
			for range 5 * members {
				i := r.IntN(members)
				counts[i]++
				z.Set(name(i), counts[i])
			}
		},
		"loaded, then some new scores": func(z ZSet, r *rand.Rand) {
			z.Free()
			for i := range members {
				z.Set(name(i), float64(i)/members)
			}
			for range members / 20 {
				z.Set(name(r.IntN(members)), r.Float64())
			}
		},
		"most removed": func(z ZSet, _ *rand.Rand) {
			for i := range members * 2 / 3 {
				z.Delete(name(i))
			}
		},
	} {
		t.Run(history, func(t *testing.T) {
			a, r := newArena(t), rand.New(rand.NewPCG(1, 2))
			written, loaded := InitZSet(a, make([]byte, ZSetHeader)), InitZSet(a, make([]byte, ZSetHeader))
			defer written.Free()
			defer loaded.Free()
			for i := range members {
				written.Set(name(i), r.Float64())
			}
			change(written, r)
			if err := written.Check(); err != nil {
				t.Fatal(err)
			}

			for it := written.ByRank(written.Len() - 1); it.Valid(); it.Prev() {
				loaded.Set(it.Member(), it.Score())
			}
			// Tables are not compared: one keeps its size until most members are gone, as in Redis.
			if excess := written.ownBytes() - loaded.ownBytes(); excess > loaded.MemUsed()/10 {
				t.Errorf("the tree takes %d bytes more than after a load, when the whole set takes %d", excess, loaded.MemUsed())
			}
		})
	}
}
