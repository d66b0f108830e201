package mem

import "sync/atomic"

// A memory limit is checked before every write, but Used reads a counter of every shard, and one
// shared counter would be written by every allocation. So each shard books bytes on a shared counter in
// advance, a chunk at a time, and spends this credit under its own lock.
type booking struct {
	_     [64]byte
	total atomic.Int64 // Used plus the credit of all shards
	_     [64]byte
	chunk atomic.Int64 // a shard has at most twice this credit
}

// maxChunk is the chunk of a heap whose owner has not asked for more precision.
const maxChunk = 64 << 10

// Booked returns at least Used, and at most Slack more. It costs one load.
func (h *Heap) Booked() int64 { return h.booked.total.Load() }

// Slack returns by how much Booked may exceed Used.
func (h *Heap) Slack() int64 { return 2 * h.booked.chunk.Load() * int64(len(h.shards)) }

// SetSlack bounds Slack. Less slack means more writes to the shared counter.
func (h *Heap) SetSlack(bytes int64) {
	chunk := min(bytes/int64(2*len(h.shards)), maxChunk)
	if h.booked.chunk.Swap(chunk) > chunk {
		h.Settle()
	}
}

// Settle takes back the credit of all shards, so that Booked equals Used until the next allocation.
func (h *Heap) Settle() {
	for i := range h.shards {
		s := &h.shards[i]
		s.mu.Lock()
		h.setCredit(s, 0)
		s.mu.Unlock()
	}
}

// setCredit books or returns what it takes to give a shard that credit. The caller holds its lock.
func (h *Heap) setCredit(s *shard, credit int64) {
	h.booked.total.Add(credit - s.credit)
	s.credit = credit
}
