package mem

// Compaction. A span returns to the system only when its last object is freed, so the holes that
// freed objects leave can far exceed the live data. Only the owner of an object knows who refers to
// it; so a defragmenter walks all data and offers each object to Compact.
//
// Compact moves objects into the first span with room of their shard and class. If it meets a span
// that is fuller than the first, it puts that one first instead. After one walk nearly every span is
// therefore full or gone. Large allocations are whole pages and never move.

// A span with at most 1/denseHoles of its objects free is left alone.
const denseHoles = 32

// Compact moves the allocation r, which was made for p, if that helps to empty its span. It returns
// where the allocation is then. The caller must be the only user of r.
func (h *Heap) Compact(r Ref, p Purpose) Ref {
	shard, move := h.PlanMove(r)
	if !move {
		return r
	}
	return h.Move(shard, r, p)
}

// PlanMove is Compact for a caller that copies r itself. It returns whether to do so, and in which shard.
func (h *Heap) PlanMove(r Ref) (shard int, move bool) {
	t := h.tag(r)
	if t&kindMask != kindSmall || h.Exhausted() {
		return 0, false
	}
	c, si := uint8(t), spanOf(t, r)
	sp := &h.spans[si]
	s, owner := h.lockOwner(sp)
	position := (owner - uint32(c)) & uint32(h.mask)
	switch first := s.room[c]; {
	case int(sp.cap-sp.live)*denseHoles <= int(sp.cap):
	case position > h.spread.masks[c].Load(): // its shard no longer serves the class
		move = true
	case first == si:
	case h.spans[first].live < sp.live:
		h.unlink(s, si, sp)
		h.linkFront(s, si, sp)
	default:
		move = true
	}
	s.mu.Unlock()
	return int(position), move
}

// Move copies the allocation r to a new one of the same size, frees r, and returns the new one.
func (h *Heap) Move(shard int, r Ref, p Purpose) Ref {
	old := h.Bytes(r)
	to := h.Alloc(shard, len(old), p)
	copy(h.At(to, len(old)), old)
	h.Free(shard, r, p)
	return to
}
