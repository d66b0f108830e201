package mem

import (
	"math/bits"
	"sync/atomic"
)

// A memory limit is checked before every write, but Used reads a counter of every shard, and one
// shared counter would be written by every allocation. So each shard books bytes on a shared counter in
// advance, a chunk at a time, and spends this credit under its own lock.
type booking struct {
	_     [64]byte
	total atomic.Int64 // Used plus the credit of all shards
	_     [64]byte
	chunk atomic.Int64 // a shard has at most twice this credit

	// unsettled has a bit for each shard that may have credit. A bit is written under its shard's lock.
	unsettled []atomic.Uint64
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
// It locks only the shards that were used since the last call, because each refused write may call it.
func (h *Heap) Settle() {
	for w := range h.booked.unsettled {
		word := &h.booked.unsettled[w]
		for left := word.Load(); left != 0; left &= left - 1 {
			bit := bits.TrailingZeros64(left)
			s := &h.shards[w*64+bit]

			s.mu.Lock()
			h.setCredit(s, 0)
			s.unsettled = false
			word.And(^(uint64(1) << bit))
			s.mu.Unlock()
		}
	}
}

// unsettle makes the next Settle visit a shard. The caller holds its lock.
func (h *Heap) unsettle(s *shard) {
	if !s.unsettled {
		s.unsettled = true
		h.booked.unsettled[s.index/64].Or(1 << (s.index % 64))
	}
}

// setCredit books or returns what it takes to give a shard that credit. The caller holds its lock.
func (h *Heap) setCredit(s *shard, credit int64) {
	h.booked.total.Add(credit - s.credit)
	s.credit = credit
}
