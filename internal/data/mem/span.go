package mem

import (
	"fmt"
	"sync"
	"sync/atomic"
	"unsafe"
)

// A page's tag:
//
//	| kind 2 | value 30                             |
//	| small  | ... page within its span 6 | class 8 |   every page of a small span
//	| large  | pages                                |   first page of a large allocation
//	| free   | pages                                |   first and last page of a free run
//	| 0                                             |   inside a run, or never used
//
// The tag of a live allocation does not change, so Free and Size read it without a lock.
const (
	kindSmall = 1 << 30
	kindLarge = 2 << 30
	kindFree  = 3 << 30
	kindMask  = 3 << 30
)

// span is a run of pages cut into objects of one class, owned by one shard. Objects from
// bump on were never used, so a young span is touched only at its start. Freed objects
// form a list; the first two bytes of each hold the link (number of the next object + 1,
// 0 at the end). The owner's lock covers all fields. start is fixed while an object lives;
// owner changes only under the locks of the old and the new owner (adoptSpan).
type span struct {
	next, prev uint32 // spans with room, of one shard and class; index in Heap.spans, 0 at the end
	start      uint32 // first page
	owner      uint32 // index in Heap.shards; read atomically to find the lock
	live       uint16
	free       uint16 // first freed object + 1
	bump       uint16
	cap        uint16
	class      uint8
	retained   bool // no live object, kept for speed; counted in Heap.empty
}

// maxEmptySpans is how many spans without a live object all shards together keep. That saves setting up a span
// again and again when a class alternates between no objects and one. A collection that grows by single
// elements passes through dozens of such classes.
const maxEmptySpans = 48

// shard holds the spans of one shard. Its lock covers room and the spans in it. used is
// also written under the lock, but atomically, since Used reads it without.
type shard struct {
	mu        sync.Mutex
	used      [NumPurposes]atomic.Int64
	credit    int64              // see booking
	index     uint32             // in Heap.shards
	unsettled bool               // its bit in booking.unsettled
	room      [numClasses]uint32 // spans with a free object; the first serves the next call
	_         [64]byte
}

func (h *Heap) allocSmall(hint, n int, p Purpose) Ref {
	c := classOf(n)
	size := classSize[c]
	id := h.shardOf(c, uint32(hint)&h.spread.masks[c].Load())
	s := &h.shards[id]
	if !s.mu.TryLock() {
		h.noteWait(c)
		s.mu.Lock()
	}
	si := s.room[c]
	if si == 0 {
		if si = h.adoptSpan(id, c); si == 0 {
			si = h.newSpan(s, id, c)
		}
	}
	sp := &h.spans[si]
	var r Ref
	if sp.free != 0 {
		r = Ref(sp.start)<<pageShift + Ref(uint32(sp.free-1)*size)
		sp.free = *h.linkAt(r)
		if h.poison {
			h.checkPoison(r, int(size))
		}
	} else {
		r = Ref(sp.start)<<pageShift + Ref(uint32(sp.bump)*size)
		sp.bump++
	}
	sp.live++
	if sp.retained {
		sp.retained = false
		h.empty.Add(-1)
	}
	if sp.live == sp.cap {
		h.unlink(s, si, sp)
	}
	s.used[p].Add(int64(size))
	if s.credit -= int64(size); s.credit < 0 {
		h.unsettle(s)
		h.setCredit(s, h.booked.chunk.Load())
	}
	if h.poison {
		h.setLive(r, true)
		fill(h.At(r, int(size)), fresh)
	}
	s.mu.Unlock()
	return r
}

func (h *Heap) freeSmall(t uint32, r Ref, p Purpose) {
	c := uint8(t)
	size := classSize[c]
	page := uint32(r >> pageShift)
	start := page - t>>8&0x3f
	si := start / minSpanPages
	sp := &h.spans[si]
	off := uint32(r) - start<<pageShift // spans are small: the low 32 bits suffice
	i := uint32(uint64(off) * uint64(classShape[c].magic) >> 32)
	if i*size != off || r&1 != 0 {
		panic(fmt.Sprintf("mem: free %#x: inside an object of %d bytes", uint64(r), size))
	}
	s, _ := h.lockOwner(sp)
	if sp.live == 0 || i >= uint32(sp.bump) || uint32(sp.free) == i+1 || h.poison && !h.isLive(r) {
		s.mu.Unlock()
		panic(fmt.Sprintf("mem: free %#x of %d bytes: already free", uint64(r), size))
	}
	if h.poison {
		h.setLive(r, false)
		fill(h.At(r, int(size)), dead)
	}
	*h.linkAt(r) = sp.free
	sp.free = uint16(i + 1)
	s.used[p].Add(-int64(size))
	h.unsettle(s)
	s.credit += int64(size)
	if chunk := h.booked.chunk.Load(); s.credit > 2*chunk {
		h.setCredit(s, chunk)
	}
	if sp.live == sp.cap {
		// Link it in front, so that nearly full spans fill up first while the others
		// drain.
		h.linkFront(s, si, sp)
	}
	sp.live--
	if sp.live != 0 {
		s.mu.Unlock()
		return
	}
	if h.retain(sp) {
		sp.free, sp.bump = 0, 0
		s.mu.Unlock()
		return
	}
	h.unlink(s, si, sp)
	s.mu.Unlock()
	h.dropSpan(sp)
}

// spanOf returns the index of the span of a small allocation whose page has the tag t.
func spanOf(t uint32, r Ref) uint32 { return (uint32(r>>pageShift) - t>>8&0x3f) / minSpanPages }

// lockOwner locks the shard that owns a span with live objects.
func (h *Heap) lockOwner(sp *span) (s *shard, id uint32) {
	for {
		id = atomic.LoadUint32(&sp.owner)
		s = &h.shards[id]
		if s.mu.Lock(); atomic.LoadUint32(&sp.owner) == id {
			return s, id
		}
		s.mu.Unlock() // another shard has adopted the span meanwhile
	}
}

// retain reports whether a span that has just become empty stays with its shard.
func (h *Heap) retain(sp *span) bool {
	if sp.next != 0 || sp.prev != 0 { // another one has room
		return false
	}
	if h.empty.Add(1) > maxEmptySpans {
		h.empty.Add(-1)
		return false
	}
	sp.retained = true
	return true
}

// newSpan makes a span of class c and puts it first in the list of those with room. The
// caller holds the shard's lock.
func (h *Heap) newSpan(s *shard, id uint32, c uint8) uint32 {
	sh := classShape[c]
	start, _ := h.pages.take(int(sh.pages))
	for i := range uint32(sh.pages) {
		h.setTag(start+i, kindSmall|i<<8|uint32(c))
	}
	si := start / minSpanPages
	h.spans[si] = span{start: start, cap: sh.cap, owner: id, class: c}
	h.countSpans(c, 1)
	h.linkFront(s, si, &h.spans[si])
	return si
}

// dropSpan gives back the pages of a span that is on no list and has no object.
func (h *Heap) dropSpan(sp *span) {
	start, n := sp.start, int(classShape[sp.class].pages)
	h.countSpans(sp.class, -1)
	*sp = span{}
	for i := range n {
		h.setTag(start+uint32(i), 0)
	}
	h.pages.give(start, n)
}

func (h *Heap) trimShard(s *shard) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, si := range s.room {
		for si != 0 {
			sp := &h.spans[si]
			next := sp.next
			if sp.retained {
				h.empty.Add(-1)
				h.unlink(s, si, sp)
				h.dropSpan(sp)
			}
			si = next
		}
	}
}

func (h *Heap) linkFront(s *shard, si uint32, sp *span) {
	head := s.room[sp.class]
	sp.next, sp.prev = head, 0
	if head != 0 {
		h.spans[head].prev = si
	}
	s.room[sp.class] = si
}

func (h *Heap) unlink(s *shard, si uint32, sp *span) {
	if sp.prev != 0 {
		h.spans[sp.prev].next = sp.next
	} else {
		s.room[sp.class] = sp.next
	}
	if sp.next != 0 {
		h.spans[sp.next].prev = sp.prev
	}
	sp.next, sp.prev = 0, 0
}

func (h *Heap) linkAt(r Ref) *uint16 {
	return (*uint16)(unsafe.Pointer(&h.region[r]))
}
