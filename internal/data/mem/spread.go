package mem

import (
	"math/bits"
	"sync"
	"sync/atomic"
)

// Each shard that serves a size class has a partly filled span of it. If all shards served
// all classes, those spans would take 13 MiB for each processor, however little data there
// is. So a class starts on one shard and spreads to more for two reasons:
//
//   - It holds much memory: one shard for every spansPerShard spans, which keeps the partly
//     filled spans a small fraction of the class.
//   - Its lock is contended. All classes share contentionBytes for this, so that a few busy
//     classes of a small data set still scale to all processors.
//
// A class narrows again when the reason is gone. Spans that are left in shards which no
// longer serve it are adopted by those that do, before any new span is made.
const (
	spansPerShard   = 16
	contentionBytes = 4 << 20
	waitsToWiden    = 256 // waits for a class's locks, within one tick, that double its shards
)

// spread decides how many shards serve each class.
type spread struct {
	masks [numClasses]atomic.Uint32 // shards that serve a class, minus 1; read by every allocation

	mu      sync.Mutex // guards the fields below but waits; nothing is acquired under it
	spent   int        // of contentionBytes
	classes [numClasses]classSpread
}

type classSpread struct {
	waits     atomic.Uint32 // since the last tick
	spans     int
	contended uint32 // the mask that contention has earned
	widest    uint32 // the largest mask since the class last had no spans
}

// shardOf returns the shard at a position among those that serve class c. Classes start at
// different shards, so that narrow ones do not share a lock.
func (h *Heap) shardOf(c uint8, position uint32) uint32 {
	return (position + uint32(c)) & uint32(h.mask)
}

// countSpans records that class c has delta more spans.
func (h *Heap) countSpans(c uint8, delta int) {
	h.spread.mu.Lock()
	defer h.spread.mu.Unlock()
	h.spread.classes[c].spans += delta
	h.setMask(c)
}

// setMask recomputes how many shards serve class c. The caller holds spread.mu.
func (h *Heap) setMask(c uint8) {
	cs := &h.spread.classes[c]
	bySize := uint32(1)<<bits.Len(uint(cs.spans/spansPerShard)>>1) - 1
	mask := max(bySize, cs.contended) & uint32(h.mask)
	if cs.widest = max(cs.widest, mask); cs.spans == 0 {
		cs.widest = mask
	}
	if m := &h.spread.masks[c]; m.Load() != mask {
		m.Store(mask)
	}
}

// noteWait records that an allocation of class c found its shard locked.
func (h *Heap) noteWait(c uint8) {
	cs := &h.spread.classes[c]
	if cs.waits.Add(1)%waitsToWiden != 0 {
		return
	}
	h.spread.mu.Lock()
	defer h.spread.mu.Unlock()
	cost := int(cs.contended+1) * int(classShape[c].pages) << pageShift
	if int(cs.contended) < h.mask && h.spread.spent+cost <= contentionBytes {
		h.spread.spent += cost
		cs.contended = 2*cs.contended + 1
		h.setMask(c)
	}
}

// narrowIdle halves the shards that contention has earned for each class that had none since
// the last call.
func (h *Heap) narrowIdle() {
	h.spread.mu.Lock()
	defer h.spread.mu.Unlock()
	for c := range uint8(numClasses) {
		if cs := &h.spread.classes[c]; cs.waits.Swap(0) == 0 && cs.contended > 0 {
			cs.contended /= 2
			h.spread.spent -= int(cs.contended+1) * int(classShape[c].pages) << pageShift
			h.setMask(c)
		}
	}
}

// adoptSpan moves a span of class c that has room to shard id, from a shard that no longer
// serves the class. It returns the span's index, or 0 if it finds none. The caller holds the
// lock of shard id, so adoptSpan does not wait for other shards.
func (h *Heap) adoptSpan(id uint32, c uint8) uint32 {
	h.spread.mu.Lock()
	mask, widest := h.spread.masks[c].Load(), h.spread.classes[c].widest
	h.spread.mu.Unlock()
	for position := widest; position > mask; position-- {
		other := &h.shards[h.shardOf(c, position)]
		if !other.mu.TryLock() {
			continue
		}
		si := other.room[c]
		if si != 0 {
			sp := &h.spans[si]
			h.unlink(other, si, sp)
			atomic.StoreUint32(&sp.owner, id)
			h.linkFront(&h.shards[id], si, sp)
		}
		other.mu.Unlock()
		if si != 0 {
			return si
		}
	}
	return 0
}
