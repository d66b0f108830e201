//go:build !race

package mem

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"unsafe"
)

// fakeKernel imitates madvise(2) on a kernel with pages of a given size: an address within a
// page is an error, and a length is rounded up to whole pages.
type fakeKernel struct {
	system
	discarded map[uintptr]bool // by address of a page
	huge      int              // calls that asked for huge pages
}

func addressOf(b []byte) uintptr { return uintptr(unsafe.Pointer(unsafe.SliceData(b))) }

func newFakeKernel(t *testing.T, pageBytes int) *fakeKernel {
	k := &fakeKernel{discarded: map[uintptr]bool{}}
	rounded := func(b []byte) []byte {
		if addressOf(b)%uintptr(pageBytes) != 0 {
			t.Fatalf("madvise at %p, which is within a page of %d bytes", b, pageBytes)
		}
		return unsafe.Slice(&b[0], (len(b)+pageBytes-1)/pageBytes*pageBytes)
	}
	k.system = system{pageBytes: pageBytes, hugeBytes: pageBytes / 8 * pageBytes,
		discard: func(b []byte) {
			b = rounded(b)
			clear(b)
			for i := 0; i < len(b); i += pageBytes {
				k.discarded[addressOf(b[i:])] = true
			}
		},
		adviseHuge:  func(b []byte) { rounded(b); k.huge++ },
		adviseSmall: func(b []byte) { rounded(b) },
		makeHuge:    func([]byte) bool { k.huge++; return true },
	}
	return k
}

func forLargePages(t *testing.T, test func(*testing.T, *fakeKernel)) {
	for _, kb := range []int{16, 64} {
		t.Run(fmt.Sprint(kb, "KB"), func(t *testing.T) { test(t, newFakeKernel(t, kb<<10)) })
	}
}

func TestModelWithLargePages(t *testing.T) {
	testModel(t, &newFakeKernel(t, 64<<10).system)
}

// Freeing an allocation leaves the neighbours on the same kernel page intact, its memory is
// zero when it is used again, and a kernel page goes back once all of it is free.
func TestLargePagesAreShared(t *testing.T) {
	forLargePages(t, func(t *testing.T, k *fakeKernel) {
		const size = 41000
		h := newHeap(t, Options{Reserve: 64 << 20, HugePages: true, sys: &k.system})
		holds := func(r Ref, v byte) bool { return bytes.Count(h.Bytes(r), []byte{v}) == h.Size(r) }
		refs := make([]Ref, 300)
		for i := range refs {
			refs[i] = h.Alloc(0, size, Records)
			fill(h.Bytes(refs[i]), 1)
		}
		h.Alloc(0, size, Records) // keeps the others below the top of the heap
		for i := 0; i < len(refs); i += 2 {
			h.Free(0, refs[i], Records)
		}
		h.Trim()
		for i := 0; i < len(refs); i += 2 {
			if !holds(refs[i+1], 1) {
				t.Fatalf("allocation %d changed when its neighbours were freed", i+1)
			}
			if refs[i] = h.AllocZero(0, size, Records); !holds(refs[i], 0) {
				t.Fatalf("AllocZero returned old content at %#x", refs[i])
			}
		}
		clear(k.discarded)
		all := h.region[firstPage*pageSize:][:len(refs)*h.SizeFor(size)]
		for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(len(refs)) {
			h.Free(0, refs[i], Records)
		}
		h.Trim()
		k.wantDiscarded(t, all)
		if h.Collapse(never, func() {}); k.huge > 0 {
			t.Errorf("huge pages of %d MB were requested", k.hugeBytes>>20)
		}
		mustCheck(t, h)
	})
}

func (k *fakeKernel) wantDiscarded(t *testing.T, b []byte) {
	t.Helper()
	for from, to := k.wholePages(b); from < to; from += k.pageBytes {
		if !k.discarded[addressOf(b[from:])] {
			t.Fatalf("the kernel page at byte %d of %d was not given back", from, len(b))
		}
	}
}

// Discard in steps, as a hash table does while it is resized, touches nothing beyond its range
// and leaves no page out.
func TestDiscardWithLargePages(t *testing.T) {
	forLargePages(t, func(t *testing.T, k *fakeKernel) {
		const size, step = 1 << 20, 64 << 10
		h := newHeap(t, Options{Reserve: 64 << 20, sys: &k.system})
		for range 16 { // at every alignment
			r := h.Alloc(0, size+pageSize, Index)
			b := h.Bytes(r)
			fill(b, 1)
			for end := step; end <= size; end += step {
				h.Discard(r, max(end-step-h.DiscardOverlap(), 0), end)
				if bytes.IndexByte(b[end:], 0) >= 0 {
					t.Fatalf("Discard up to byte %d cleared later bytes", end)
				}
			}
			k.wantDiscarded(t, b[:size])
		}
	})
}

// hugeAdvice is a system that records which blocks are marked MADV_NOHUGEPAGE.
func hugeAdvice() (sys *system, small map[uintptr]bool) {
	const blockBytes = blockPages << pageShift
	small = map[uintptr]bool{}
	each := func(b []byte, f func(uintptr)) {
		for at := addressOf(b); at%blockBytes == 0 && at < addressOf(b)+uintptr(len(b)); at += blockBytes {
			f(at)
		}
	}
	return &system{pageBytes: os.Getpagesize(), hugeBytes: blockBytes, discard: func([]byte) {},
		adviseHuge:  func(b []byte) { each(b, func(at uintptr) { delete(small, at) }) },
		adviseSmall: func(b []byte) { each(b, func(at uintptr) { small[at] = true }) },
		makeHuge:    func(b []byte) bool { return !small[addressOf(b)] },
	}, small
}

// A block with holes is closed to khugepaged, and opened when it is full again or empty.
func TestBlocksWithHolesAreNotEligible(t *testing.T) {
	const size, blocks = 64 << 10, 8
	sys, small := hugeAdvice()
	h := newHeap(t, Options{Reserve: 64 << 20, HugePages: true, sys: sys})
	want := func(when string, marked bool) {
		t.Helper()
		for i := uint32(1); i < blocks-2; i++ {
			if got := small[addressOf(h.bytesOf(h.pages.blockRun(i)))]; got != marked {
				t.Errorf("%s: block %d is marked MADV_NOHUGEPAGE: %v", when, i, got)
			}
		}
		mustCheck(t, h)
	}
	refs := make([]Ref, blocks*blockPages<<pageShift/size)
	alloc := func(step int) {
		for i := 0; i < len(refs); i += step {
			refs[i] = h.Alloc(0, size, Records)
		}
	}
	free := func(step int) {
		for i := 0; i < len(refs); i += step {
			h.Free(0, refs[i], Records)
		}
		h.Trim()
	}
	alloc(1)
	want("full", false)
	free(2)
	h.Collapse(never, func() {})
	want("half empty", true)
	alloc(2)
	h.Collapse(never, func() {})
	want("full again", !hugeAllowed())
	free(1)
	want("empty", false)
	large := h.Alloc(0, len(refs)*size, Index)
	h.Discard(large, 0, len(refs)*size)
	want("discarded", true)
}

// Holes in every other block of a large heap do not use up the mappings of the process.
func TestBordersAreBounded(t *testing.T) {
	const blocks, half = 2 * maxBorders, blockPages << pageShift / 2
	const size = 2 * half * (blocks + 4)
	sys, small := hugeAdvice()
	h := newHeap(t, Options{Reserve: size, HugePages: true, sys: sys})
	h.Alloc(0, int(h.pages.blockRun(1).start-firstPage)<<pageShift, Records)
	refs := make([]Ref, 2*blocks)
	for i := range refs {
		refs[i] = h.Alloc(0, half, Records)
	}
	for i := 0; i < len(refs); i += 4 {
		h.Free(0, refs[i], Records)
	}
	h.Trim()
	for i := 0; i < len(refs); i += 4 {
		if !small[addressOf(h.region[refs[i]:])] {
			t.Fatalf("block %d has a hole and is not marked", i/2)
		}
	}
	for i := 0; i < len(refs); i += 8 {
		h.Alloc(0, half, Records)
	}
	h.Collapse(never, func() {})
	if mustCheck(t, h); h.pages.borders > maxBorders+2 {
		t.Errorf("%d borders, want at most %d", h.pages.borders, maxBorders+2)
	}
}
