package mem

import (
	"math/rand/v2"
	"testing"
)

// Sizes shift while a tenth of each size stays, so holes use up the region long before Used
// reaches the limit. Whatever was claimed can be allocated, and refusals come in order.
func TestClaimedMemoryCanBeAllocated(t *testing.T) {
	h := newHeap(t, Options{Reserve: 32 << 20, Shards: 4})
	r := rand.New(rand.NewPCG(1, 1))
	var kept []Ref
	crowded := false
	for _, size := range []int{1500, 1800, 2200, 2600, 40 << 10, 300 << 10, 1 << 20, 3000} {
		var refs []Ref
		for len(refs)*size < 10<<20 && h.Claim(int64(size), Growing) {
			refs = append(refs, h.Alloc(len(refs), size, Records))
			h.Unclaim(int64(size))
		}
		if !h.Claim(0, Growing) || h.Crowded() {
			crowded = true
			if !h.Crowded() || h.Full() || h.Exhausted() || h.Used() > h.Limit() {
				t.Fatalf("size %d: crowded %v, full %v, exhausted %v, used %d", size, h.Crowded(), h.Full(), h.Exhausted(), h.Used())
			}
		}
		for _, ref := range refs {
			if r.IntN(10) == 0 {
				kept = append(kept, ref)
			} else {
				h.Free(0, ref, Records)
			}
		}
	}
	if !crowded {
		t.Fatal("the holes never filled the region")
	}
	for h.Claim(100, Replaying) {
		kept = append(kept, h.Alloc(0, 100, Records))
	}
	if !h.Full() || !h.Exhausted() {
		t.Errorf("no claim succeeds, but full is %v and exhausted %v", h.Full(), h.Exhausted())
	}
	mustCheck(t, h)
	for _, ref := range kept {
		h.Free(0, ref, Records)
	}
	if h.Trim(); h.Crowded() {
		t.Error("an empty heap is crowded")
	}
}

func TestClaimsAddUp(t *testing.T) {
	h := newHeap(t, Options{Reserve: 32 << 20})
	if !h.Claim(20<<20, Growing) || h.Claim(20<<20, Growing) {
		t.Fatal("of two claims of 20 MB in 32 MB, exactly the first must succeed")
	}
	if h.Unclaim(20 << 20); !h.Claim(20<<20, Growing) {
		t.Error("a claim that has ended still counts")
	}
}

// Free pages that lie apart serve neither a large claim nor the growth of a large table.
func TestClaimNeedsAdjacentPages(t *testing.T) {
	h := newHeap(t, Options{Reserve: 64 << 20})
	table := h.Alloc(0, 2<<20, Index)
	var refs []Ref
	for range 61 {
		refs = append(refs, h.Alloc(0, 1<<20, Records))
	}
	for i := 1; i < len(refs); i += 2 {
		h.Free(0, refs[i], Records)
	}
	if h.Trim(); h.Claim(0, Growing) {
		t.Error("a write is allowed although the largest table cannot grow")
	}
	h.Free(0, table, Index)
	if !h.Claim(0, Growing) || h.Claim(4<<20, Replaying) {
		t.Error("with 30 holes of 1 MB, a small claim must succeed and one of 4 MB must fail")
	}
}

// The pages are never touched, so this takes address space but little memory.
func TestAFullDefaultRegionRefuses(t *testing.T) {
	h, err := New(Options{Shards: 1, SmallPages: true, Unwatched: true})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	if h.Limit() > 0 {
		t.Skip("the address space is limited")
	}

	const size = defaultReserve / 512
	var refs []Ref
	for h.Claim(size, Growing) {
		refs = append(refs, h.Alloc(0, size, Records))
		h.Unclaim(size)
	}
	if !h.Crowded() || h.Capacity() != defaultReserve/16*15 || h.Used() < h.Capacity() {
		t.Errorf("refused at %d bytes, with a capacity of %d; crowded: %v", h.Used(), h.Capacity(), h.Crowded())
	}

	for _, r := range refs {
		h.Free(0, r, Records)
	}
	h.Trim()
	if h.Crowded() || h.Capacity() != 0 {
		t.Errorf("the empty region has a capacity of %d; crowded: %v", h.Capacity(), h.Crowded())
	}
}
