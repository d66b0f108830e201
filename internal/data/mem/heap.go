// Package mem gives out memory that the garbage collector never sees. One
// address range is reserved at the start; an allocation is a Ref, its byte
// offset in the range, so holding ten million of them costs the collector
// nothing and every access is bounds-checked by the range's slice.
//
// Packages ds and store decide what is stored there and when it is freed.
//
// Read class.go (sizes), heap.go (the contract), span.go (small allocations), spread.go
// (which shards serve a size), pages.go (runs of pages), system.go (the kernel's pages),
// huge.go (huge pages), reserve.go (the size of the region), room.go (when it runs out),
// compact.go (defragmentation), booked.go (a cheap bound on Used), check.go.
//
// # Design
//
// Every shard owns whole spans: runs of pages cut into objects of one class. A key's
// stripe selects one of the shards that serve the class, so goroutines that work on
// different keys rarely want the same lock. Caches of free objects per shard, above
// central lists, would pin one span for each cached object: 64 shards with 16 objects
// each could hold 64 MiB after the last key was deleted. Here a freed object goes
// straight to its span, so the heap knows at once when a span has no live objects, and
// gives its pages back to the system without a call to Trim. At most this is retained:
// maxEmptySpans spans and ringPages pages, and the free eighth of blocks that were made
// huge again.
//
//	tags   one word a page: what the page is, and where its span starts
//	spans  one record per small span, found at (first page)/minSpanPages
//	shard  per class the list of spans with room, and the byte counters
//	pages  free page runs, coalesced by their border tags; always clean
//
// An object has no header; its page tells its class.
//
// Every method but Collapse may be called from any goroutine. Goroutines that use the
// bytes of one allocation must synchronise themselves (store does so by the slot's lock).
package mem

import (
	"errors"
	"fmt"
	"math/bits"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/skeindb/skein/internal/base/procs"
)

// Ref is the byte offset of an allocation in the region. 0 is nil. It is a
// multiple of 2 and below 1<<40.
type Ref uint64

// Purpose is what an allocation is counted as.
type Purpose uint8

const (
	Records     Purpose = iota // key records with their inline values
	Index                      // hash tables of the keyspace
	Nodes                      // memory owned by big encodings
	Other                      // everything else
	NumPurposes = 4
)

func (p Purpose) String() string {
	return [...]string{"records", "index", "nodes", "other"}[p]
}

// Options are the options of New. The zero value is what a server wants.
type Options struct {
	Reserve int64 // bytes for data; 0 means as many as there may ever be
	// Spare is address space beyond Reserve, for commands that began below the limit and
	// for holes. It costs no memory. A large Reserve gets more; see sizes.
	Spare  int64
	Shards int  // power of two; 0 means a few per CPU
	Poison bool // tests: fill freed memory, verify it on reuse, find double frees

	// HugePages asks the system (Linux) for pages of 2 MiB: random access to millions of
	// records is about a fifth faster. The usual objection, copies after a fork, does not
	// apply, since nothing here forks. It has no effect where the kernel's huge pages have
	// another size. See huge.go.
	HugePages bool
	// Unwatched keeps the region off the Go heap also in a program with the race detector,
	// which then does not see it: such a program may not have the memory.
	Unwatched bool
	// SmallPages forbids huge pages, even where the system makes them unasked.
	SmallPages bool
	// Remap is called with the new region, and may map a file over parts of it. It needs Unwatched.
	// Free pages are then cleared instead of given back.
	Remap func(region []byte)

	sys *system // nil: the host's
}

const (
	pageShift = 12
	pageSize  = 1 << pageShift
	maxRegion = 1 << 40 // keeps page counts in 28 bits, and a Ref well below its bound
)

// Heap is one region and its books. New makes one.
type Heap struct {
	// Every command reads these, and nothing writes them after New.
	region []byte
	tags   []uint32 // by page; see span.go
	spans  []span   // by (first page)/minSpanPages
	shards []shard
	mask   int
	limit  int64 // see Limit
	poison bool
	live   []uint64 // Poison: a bit per 8 bytes, set where a live allocation starts

	bounded atomic.Bool // room is kept up to date; see Capacity. It is seldom written.

	booked booking
	spread spread
	pages  pageHeap
	taken  atomic.Int64 // see Taken
	empty  atomic.Int64 // spans without live objects that shards retain
	room   room

	bytes   func(n int64) (b []byte, free func() error, err error) // reserveBytes or mapBytes
	sys     *system
	small   bool // huge pages are forbidden
	huge    collapser
	release []func() error

	// Unlocked lets commands read a value after they have released its slot's lock. Each takes the value's
	// entry for reading while it still has that lock. Whoever changes or frees such a value first waits for them.
	Unlocked [256]sync.RWMutex

	// Resizing is kept by those who resize tables of the index.
	Resizing Resizing
}

// Resizing counts the old tables that entries are being moved out of, and their bytes.
type Resizing struct{ Tables, Bytes atomic.Int64 }

// New reserves a region, as large as the limits on the address space allow. If the system
// refuses it all the same, New halves the size. Stats().Reserved is the size it got.
func New(o Options) (*Heap, error) {
	if o.Shards == 0 {
		o.Shards = 1 << bits.Len(uint(4*procs.Count()-1))
	}
	if o.Shards < 1 || o.Shards&(o.Shards-1) != 0 {
		return nil, fmt.Errorf("mem: %d shards: want a power of two", o.Shards)
	}
	if o.sys == nil {
		o.sys = hostSystem()
	}
	// Kernels with pages of 16 or 64 KiB have huge pages of 32 or 512 MiB, which one key
	// would make resident.
	small := o.SmallPages || o.sys.hugeBytes != blockPages<<pageShift
	least, size := sizes(&o, hostAllowance())
	if size < least {
		return nil, fmt.Errorf("mem: data needs at least %d MB of address space, and ulimit -v, ulimit -d or vm.overcommit_memory 2 leaves %d MB for it: raise the limit or lower memory-reserve", least>>20, size>>20)
	}
	for {
		h := &Heap{shards: make([]shard, o.Shards), mask: o.Shards - 1, poison: o.Poison, bytes: reserveBytes, sys: o.sys, small: small}
		if o.Unwatched {
			h.bytes = mapBytes
		}
		err := h.reserve(size)
		if err == nil {
			if o.Remap != nil {
				h.sys.discard = func(b []byte) { clear(b) }
				o.Remap(h.region)
			}
			h.limit = limitOf(size, o.Reserve)
			h.pages.publishRoom()
			h.booked.chunk.Store(maxChunk)
			h.booked.unsettled = make([]atomic.Uint64, (o.Shards+63)/64)
			for i := range h.shards {
				h.shards[i].index = uint32(i)
			}
			if small {
				h.sys.apply(h.sys.adviseSmall, h.region)
			} else if o.HugePages {
				h.sys.apply(h.sys.adviseHuge, h.region)
				h.huge.do = h.sys.makeHuge
			}
			return h, nil
		}
		h.unmap()
		if size == least {
			return nil, fmt.Errorf("mem: reserve %d bytes: %w", size, err)
		}
		size = max(size/2&^(pageSize-1), least)
	}
}

// reserve maps the region and its books. The books are touched only as far as the region
// is used.
func (h *Heap) reserve(size int64) error {
	nPages := size >> pageShift
	var err error
	take := func(n int64) []byte {
		if err != nil {
			return nil
		}
		var b []byte
		var free func() error
		if b, free, err = h.bytes(n); err == nil {
			h.release = append(h.release, free)
		}
		return b
	}
	h.region = take(size)
	tags := take(nPages * 4)
	links := take(nPages * int64(unsafe.Sizeof(link{})))
	nSpans := nPages/minSpanPages + 1
	spans := take(nSpans * int64(unsafe.Sizeof(span{})))
	nBlocks := nPages/blockPages + 2 // a partial one, and a neighbour for the last
	blocks := take(nBlocks * int64(unsafe.Sizeof(block{})))
	var live []byte
	if h.poison {
		live = take(size / 64)
	}
	if err != nil {
		return err
	}
	for _, b := range [][]byte{tags, links, spans, blocks} {
		h.sys.apply(h.sys.adviseSmall, b) // they are mostly untouched
	}
	h.tags = unsafe.Slice((*uint32)(unsafe.Pointer(&tags[0])), nPages)
	h.spans = unsafe.Slice((*span)(unsafe.Pointer(&spans[0])), nSpans)
	if h.poison {
		h.live = unsafe.Slice((*uint64)(unsafe.Pointer(&live[0])), size/512)
	}
	h.pages.init(h, unsafe.Slice((*link)(unsafe.Pointer(&links[0])), nPages),
		unsafe.Slice((*block)(unsafe.Pointer(&blocks[0])), nBlocks))
	return nil
}

// Zeroes returns n bytes of zeros for the caller's own books. They take no memory until
// they are touched, live as long as the heap, and are not counted in it. Those from
// offset small on are touched here and there, so they do not get huge pages.
func (h *Heap) Zeroes(n, small int) []byte {
	b, free, err := h.bytes(int64(n))
	if err != nil { // address space is limited; the Go heap may have some
		words := make([]uint64, (n+7)/8)
		return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(words))), n)
	}
	h.release = append(h.release, free)
	if h.small {
		small = 0
	}
	h.sys.apply(h.sys.adviseSmall, b[min(small, n):])
	return b
}

// Close gives the region back to the system. No Ref and no slice of the region may be
// used after that.
func (h *Heap) Close() error { return h.unmap() }

func (h *Heap) unmap() error {
	var err error
	for _, free := range h.release {
		err = errors.Join(err, free())
	}
	h.release, h.region, h.tags, h.spans, h.live = nil, nil, nil, nil, nil
	if err != nil {
		return fmt.Errorf("mem: release region: %w", err)
	}
	return nil
}

// Alloc returns memory of at least n bytes, content undefined, counted under p. The
// shard, any int >= 0, is a hint: calls with different shards rarely wait for each other.
// Sizes that are multiples of 8, 16, 32 or 64 are aligned to as much, everything beyond
// maxSmall to pages, and the rest to 2 bytes. Alloc panics when the region is full; a
// server prevents that with Claim.
func (h *Heap) Alloc(shard, n int, p Purpose) Ref {
	if uint(n) <= maxSmall {
		return h.allocSmall(shard, n, p)
	}
	r, _ := h.allocLarge(shard, n, p)
	return r
}

// AllocZero is Alloc with zeroed content. Large memory that comes fresh from the
// system is not touched, so a table of gigabytes costs nothing until used.
func (h *Heap) AllocZero(shard, n int, p Purpose) Ref {
	if uint(n) <= maxSmall {
		r := h.allocSmall(shard, n, p)
		clear(h.Bytes(r))
		return r
	}
	r, zero := h.allocLarge(shard, n, p)
	if !zero {
		clear(h.Bytes(r))
	}
	return r
}

// Free frees r, which Alloc returned for the same p. It panics if r is not an allocation,
// which finds most double frees; with Poison it finds all. The shard is a hint and need
// not be Alloc's.
func (h *Heap) Free(shard int, r Ref, p Purpose) {
	t := h.tag(r)
	switch t & kindMask {
	case kindSmall:
		h.freeSmall(t, r, p)
	case kindLarge:
		h.freeLarge(shard, t, r, p)
	default:
		panic(fmt.Sprintf("mem: free %#x: not an allocation", uint64(r)))
	}
}

// Size returns the usable bytes of r, at least as many as were asked for. Used counts
// exactly these.
func (h *Heap) Size(r Ref) int {
	t := h.tag(r)
	switch t & kindMask {
	case kindSmall:
		return int(classSize[t&0xff])
	case kindLarge:
		return int(t&^kindMask) << pageShift
	}
	panic(fmt.Sprintf("mem: size of %#x: not an allocation", uint64(r)))
}

// SizeFor returns the Size of an allocation of n bytes.
func (h *Heap) SizeFor(n int) int {
	if uint(n) <= maxSmall {
		return int(classSize[classOf(n)])
	}
	return (n + pageSize - 1) &^ (pageSize - 1)
}

// Bytes returns all usable bytes of r.
func (h *Heap) Bytes(r Ref) []byte { return h.At(r, h.Size(r)) }

// At returns the first n bytes of r, with no capacity beyond them. It trusts n and does
// not look at the books, which makes it the fastest way to the data.
func (h *Heap) At(r Ref, n int) []byte { return h.region[r : r+Ref(n) : r+Ref(n)] }

// Region returns the whole region, for paths that read r as region[r:].
func (h *Heap) Region() []byte { return h.region }

func (h *Heap) tag(r Ref) uint32 {
	if page := r >> pageShift; page < Ref(len(h.tags)) {
		return h.tags[page]
	}
	return 0
}

// Used returns the bytes that are allocated: the sum of Size over all live allocations.
// It is exact whenever no call is in progress. It costs one load per shard and purpose.
func (h *Heap) Used() int64 {
	var n int64
	for i := range h.shards {
		for p := range h.shards[i].used {
			n += h.shards[i].used[p].Load()
		}
	}
	return n
}

// Taken returns the bytes of all pages in use: Used and the holes that freed objects have
// left, which only objects of about the same size can fill. It costs one load.
func (h *Heap) Taken() int64 { return h.taken.Load() }

// Stats is a summary of the books.
type Stats struct {
	Reserved  int64              // size of the region
	Used      int64              // as Heap.Used
	ByPurpose [NumPurposes]int64 // parts of Used
	Held      int64              // pages in spans and large allocations: Used plus free objects in spans
	Retained  int64              // freed pages not yet given back to the system
	Top       int64              // the region beyond this is free or was never used
	Shards    int
}

// Stats reads the books, taking one lock after the other.
func (h *Heap) Stats() Stats {
	s := Stats{Reserved: int64(len(h.region)), Shards: len(h.shards)}
	for i := range h.shards {
		for p := range h.shards[i].used {
			n := h.shards[i].used[p].Load()
			s.ByPurpose[p] += n
			s.Used += n
		}
	}
	h.pages.mu.Lock()
	s.Retained = int64(h.pages.ringSum) << pageShift
	s.Top = int64(h.pages.top) << pageShift
	s.Held = int64(h.pages.held) << pageShift
	h.pages.mu.Unlock()
	return s
}

// Trim gives back to the system the memory that is retained for speed.
func (h *Heap) Trim() {
	for i := range h.shards {
		h.trimShard(&h.shards[i])
	}
	h.pages.flush()
}

// Tick calls Trim when the heap has become quiet, so that retained memory does not stay
// for ever. Call it about once a second.
func (h *Heap) Tick() {
	h.narrowIdle()
	if quiet, ring := h.pages.quiet(); quiet && (ring || h.empty.Load() > 0) {
		h.Trim()
	}
}
