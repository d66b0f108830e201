package mem

import (
	"os"
	"unsafe"
)

// system is the heap's view of the kernel's virtual memory. Tests replace it to imitate
// other kernels.
//
// The heap's own pages are always 4 KiB. The kernel's may be larger (16 or 64 KiB on arm64),
// and madvise(2) rounds a length up to them. So every slice that is passed to one of these
// functions must begin and end on a kernel page.
type system struct {
	pageBytes int // a power of two, at least pageSize
	hugeBytes int // size of a transparent huge page; 0: the kernel has none

	discard     func([]byte)
	adviseHuge  func([]byte)
	adviseSmall func([]byte)
	makeHuge    func([]byte) bool
}

func hostSystem() *system {
	return &system{pageBytes: max(os.Getpagesize(), pageSize), hugeBytes: hugePageBytes(),
		discard: discard, adviseHuge: adviseHuge, adviseSmall: adviseSmall, makeHuge: makeHuge}
}

// wholePages returns the bounds of the kernel pages that lie entirely within b. They are
// equal if there is none.
func (s *system) wholePages(b []byte) (from, to int) {
	mask := s.pageBytes - 1
	from = min(int(-uintptr(unsafe.Pointer(unsafe.SliceData(b)))&uintptr(mask)), len(b))
	return from, from + (len(b)-from)&^mask
}

// apply calls f with the kernel pages that lie entirely within b, if there are any.
func (s *system) apply(f func([]byte), b []byte) {
	if from, to := s.wholePages(b); from < to {
		f(b[from:to])
	}
}

// bytesOf returns the memory of a run.
func (h *Heap) bytesOf(r run) []byte {
	return h.region[int64(r.start)<<pageShift : int64(r.start+r.n)<<pageShift]
}

// discardPages gives the memory of a run back to the kernel. A kernel page that the run
// shares with a neighbour stays resident until insert finds all of it free. The run's part
// of such a page is cleared, because AllocZero relies on free runs being zero.
func (h *Heap) discardPages(r run) {
	b := h.bytesOf(r)
	h.sys.apply(h.sys.discard, b)
	if from, to := h.sys.wholePages(b); discardZeroes {
		clear(b[:from])
		clear(b[to:])
	}
}

// Discard gives the whole kernel pages within bytes [from, to) of the large allocation r
// back to the system: their content is undefined (on Linux zero) until written.
// r stays allocated and counted. It does nothing for a small allocation.
func (h *Heap) Discard(r Ref, from, to int) {
	if t := h.tag(r); t&kindMask != kindLarge || to > int(t&^kindMask)<<pageShift {
		return
	}
	a, b := (int(r)+from+pageSize-1)>>pageShift, (int(r)+to)>>pageShift
	if a < b {
		pages := run{uint32(a), uint32(b - a)}
		h.pages.mu.Lock()
		h.pages.settle(pages, true) // or Collapse would bring the pages back
		h.pages.forbidHuge(h.pages.blocksOf(pages))
		h.pages.mu.Unlock()
		h.sys.apply(h.sys.discard, h.bytesOf(pages))
	}
}

// DiscardOverlap returns by how many bytes consecutive calls of Discard must overlap so that
// no kernel page is left out between them. It is 0 where the kernel's pages are 4 KiB.
func (h *Heap) DiscardOverlap() int { return h.sys.pageBytes - pageSize }
