package mem

import (
	"math"
	"math/bits"
	"sync/atomic"
)

// Alloc cannot fail, because a command that stopped halfway would leave half-changed data.
// So where the region can run out (Capacity is not 0), work must ask for room before it changes
// anything. Used does not tell how much there is: holes in spans serve only their own size,
// and a large allocation needs adjacent pages. What counts is the free pages, in runs that
// are long enough for any span, and the longest of these runs.
//
// The part of the region beyond Capacity is the spare. As the free pages fall below these
// fractions of it, ever more work is refused:
//
//	5/8   Crowded: the server evicts keys or refuses writes, as at maxmemory
//	1/2   Claim(Growing) fails, which also stops transactions and scripts that have begun
//	1/4   Full: loading fails, and a replica stops reading from its primary
//	1/8   Claim(Changing) fails, and nothing is moved just to save memory (Exhausted)
//	1/16  Claim(Replaying) fails; the rest is for small allocations that are under way
//
// A hash table or a node of a collection may be reallocated by any write to it, so the longest
// run must also hold a larger copy of the largest one.

// Priority says how far a claim may cut into the spare.
type Priority uint8

const (
	Replaying Priority = iota // data that a primary or a file already has
	Changing                  // a client's command that is allowed beyond maxmemory
	Growing                   // a client's command that adds data
)

// smallClaim is the size up to which claims are checked but not recorded, so that small
// commands share no counter.
const smallClaim = 16 << 10

// room is what the page heap publishes for readers without its lock. All are bytes.
type room struct {
	free    atomic.Int64 // in free runs of at least maxSpanPages
	longest atomic.Int64 // of one free run, which is at least 4/5 of the longest
	node    atomic.Int64 // of the largest allocation that is not a record
	claimed atomic.Int64
}

// nodeBin counts the large allocations of one bin that are not records.
type nodeBin struct{ count, mostPages uint32 }

// Limit returns how many bytes the operator or the system allows for data, or 0 if the region has its default size.
func (h *Heap) Limit() int64 { return h.limit }

// Capacity returns how many bytes Used may reach before writes must be refused. That is Limit, if there is one.
// Few machines can fill the default region, so while its upper half is unused, Capacity is 0 and nothing is checked.
func (h *Heap) Capacity() int64 {
	if !h.bounded.Load() {
		return 0
	}
	return int64(len(h.region)) - h.spare()
}

// Crowded reports whether the region has too little room for more data, although Used may be
// below Limit.
//
// It asks for room to copy small nodes only. Evicting keys hardly ever frees a long run, so a
// cache would be emptied for one large collection; writes to that one are refused instead.
func (h *Heap) Crowded() bool {
	return h.bounded.Load() && !h.has(0, h.spare()*5/8, Growing, h.spare()/256)
}

// RoomForHoles returns how many bytes of holes beyond Limit leave the region well short of Crowded.
func (h *Heap) RoomForHoles() int64 { return h.spare() / 4 }

// Full reports whether so much of the spare is used that no more data may be loaded or
// replicated.
func (h *Heap) Full() bool {
	return h.bounded.Load() && (h.Used() > int64(len(h.region))-h.spare()/2 || !h.has(0, h.spare()/4, Replaying, AnyNode))
}

// Exhausted reports whether allocations that are optional must be left out.
func (h *Heap) Exhausted() bool { return h.bounded.Load() && !h.has(0, h.spare()/8, Changing, AnyNode) }

// Claim reports whether n bytes can be allocated, in one piece or in many. If so, the caller
// calls Unclaim(n) when it has allocated them; until then other claims cannot count on them.
func (h *Heap) Claim(n int64, p Priority) bool { return h.ClaimWithin(n, p, AnyNode) }

// AnyNode is the bound of ClaimWithin for work that may reallocate any node.
const AnyNode = math.MaxInt64

// ClaimWithin is Claim for work that reallocates no node larger than maxNode bytes.
func (h *Heap) ClaimWithin(n int64, p Priority, maxNode int64) bool {
	return (n <= smallClaim && !h.bounded.Load()) || h.claim(n, p, maxNode)
}

func (h *Heap) claim(n int64, p Priority, maxNode int64) bool {
	floor := h.spare() / [...]int64{Replaying: 16, Changing: 8, Growing: 2}[p]
	if n <= smallClaim {
		return h.has(n, floor, p, maxNode)
	}
	if n > int64(len(h.region)) {
		return false
	}
	if h.has(h.room.claimed.Add(n), floor, p, maxNode) {
		return true
	}
	h.Trim() // what is retained for speed may divide a long run
	if h.has(h.room.claimed.Load(), floor, p, maxNode) {
		return true
	}
	h.room.claimed.Add(-n)
	return false
}

// Unclaim ends a claim of n bytes.
func (h *Heap) Unclaim(n int64) {
	if n > smallClaim {
		h.room.claimed.Add(-n)
	}
}

func (h *Heap) spare() int64 {
	if h.limit == 0 {
		return int64(len(h.region)) / 16
	}
	return int64(len(h.region)) - h.limit
}

// has reports whether n adjacent bytes are free, and floor bytes besides.
func (h *Heap) has(n, floor int64, p Priority, maxNode int64) bool {
	if !h.bounded.Load() {
		return true
	}

	// A node grows by half at most. Growing leaves room to do that twice, so that data which
	// clients could write can also be loaded again.
	node := min(h.room.node.Load(), maxNode)
	copies := node + node/2
	if p == Growing {
		copies += 2 * node
	}
	return h.room.free.Load() >= n+floor && h.room.longest.Load() >= n+copies
}

// publishRoom updates room after a change of the free runs. The caller holds mu.
func (p *pageHeap) publishRoom() {
	bounded := p.h.limit > 0 || p.top > p.limit/2
	if bounded {
		p.publishRuns()
	}
	if bounded != p.h.bounded.Load() {
		p.h.bounded.Store(bounded)
	}
}

func (p *pageHeap) publishRuns() {
	longest := p.limit - p.top
	p.h.room.free.Store((int64(longest) + p.usable) << pageShift)
	for w := len(p.some) - 1; w >= 0; w-- {
		if p.some[w] != 0 {
			first := p.bins[w*64+bits.Len64(p.some[w])-1]
			longest = max(longest, p.h.tags[first]&^kindMask)
			break
		}
	}
	p.h.room.longest.Store(int64(longest) << pageShift)
}

// countNode records that a large allocation of n pages was made (delta 1) or freed (-1).
func (p *pageHeap) countNode(n uint32, purpose Purpose, delta int) {
	if purpose == Records {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	bin := &p.nodes[binOf(n)]
	bin.mostPages = max(bin.mostPages, n)
	if bin.count += uint32(delta); bin.count == 0 {
		bin.mostPages = 0
	}
	most := uint32(0)
	for b := numBins - 1; b >= 0 && most == 0; b-- {
		most = p.nodes[b].mostPages
	}
	p.h.room.node.Store(int64(most) << pageShift)
}
