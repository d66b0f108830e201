package mem

import (
	"math"
	"math/rand/v2"
	"sync"
	"testing"
)

// The pages that a data set of many sizes takes do not depend on the number of shards, also
// after the heap has held much more.
func TestHeldMemoryDoesNotGrowWithShards(t *testing.T) {
	h := newHeap(t, Options{Reserve: 400 << 20, Shards: 256})
	r := rand.New(rand.NewPCG(1, 1))
	for _, n := range []int{10_000, 60_000, 10_000} {
		refs := make([]Ref, n)
		for i := range refs {
			refs[i] = h.Alloc(r.IntN(1024), int(20*math.Pow(1600, r.Float64())), Records)
		}
		if used := h.Used(); h.Taken() > used+used/16+5<<20 {
			t.Errorf("%d MB of objects take %d MB of pages", used>>20, h.Taken()>>20)
		}
		for _, ref := range refs {
			h.Free(0, ref, Records)
		}
	}
	mustCheck(t, h)
}

func shardsOf(h *Heap, c uint8) int { return int(h.spread.masks[c].Load()) + 1 }

func contend(h *Heap, c uint8) {
	for range 10 * waitsToWiden {
		h.noteWait(c)
	}
}

func TestLargeClassUsesAllShards(t *testing.T) {
	h := newHeap(t, Options{Reserve: 64 << 20, Shards: 16})
	for i := range 10_000 {
		h.Alloc(i, 1000, Records)
	}
	if n := shardsOf(h, classOf(1000)); n != 16 {
		t.Errorf("a class of 10 MB is served by %d shards, want 16", n)
	}
}

// Contention spreads a class within a budget. Afterwards the class narrows, and the room in
// the spans that it leaves behind is used before any new span.
func TestContendedClassSpreadsAndNarrows(t *testing.T) {
	h := newHeap(t, Options{Reserve: 64 << 20, Shards: 64})
	c := classOf(1024)
	if contend(h, c); shardsOf(h, c) != 64 {
		t.Fatalf("a contended class is served by %d shards, want 64", shardsOf(h, c))
	}
	extra := 0
	for c := range uint8(numClasses) {
		contend(h, c)
		extra += (shardsOf(h, c) - 1) * int(classShape[c].pages) * pageSize
	}
	if extra > contentionBytes {
		t.Errorf("contention may cost %d bytes, want at most %d", extra, contentionBytes)
	}
	for i := range 64 {
		h.Alloc(i, 1024, Records)
	}
	for range 7 {
		h.Tick()
	}
	if n := shardsOf(h, c); n != 64/spansPerShard || h.spread.spent != 0 {
		t.Errorf("without contention: %d shards, %d bytes of the budget spent", n, h.spread.spent)
	}
	taken := h.Taken()
	for i := range 60 * int(classShape[c].cap-1) {
		h.Alloc(i, 1024, Records)
	}
	if h.Taken() != taken {
		t.Errorf("%d bytes of new spans were taken while others had room", h.Taken()-taken)
	}
	mustCheck(t, h)
}

// Objects are freed while their spans move between shards.
func TestFreeDuringAdoption(t *testing.T) {
	h := newHeap(t, Options{Reserve: 64 << 20, Shards: 16, Poison: true})
	var wg sync.WaitGroup
	for w := range 4 {
		wg.Go(func() {
			r := rand.New(rand.NewPCG(uint64(w), 1))
			var refs [40]Ref
			for i := range 20_000 {
				if i%500 == 0 {
					contend(h, classOf(4096))
				} else if i%20 == 0 {
					h.narrowIdle()
				}
				ref := &refs[r.IntN(len(refs))]
				if *ref != 0 {
					h.Free(0, *ref, Records)
				}
				*ref = h.Alloc(r.IntN(16), 4096, Records)
			}
		})
	}
	wg.Wait()
	mustCheck(t, h)
}
