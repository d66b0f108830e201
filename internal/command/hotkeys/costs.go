package hotkeys

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/skeindb/skein/internal/command"
)

// Costs ranks keys by the time and the traffic of their commands. Set the exported settings before
// the first Add. The methods may be called from any goroutine.
type Costs struct {
	CPU, Net bool   // what keys are ranked by
	Ratio    int    // one command in so many is counted for its keys
	Slots    []bool // by slot, whether its keys are ranked; nil: all

	All      Total // every command
	Selected Total // the commands in Slots
	Sampled  Total // those of Selected that were counted for their keys

	mu       sync.Mutex
	cpu, net ranking
}

// Total is what some commands have cost together.
type Total struct{ Nanos, Bytes atomic.Int64 }

func (t *Total) add(nanos, bytes int64) {
	t.Nanos.Add(nanos)
	t.Bytes.Add(bytes)
}

// Add counts a command that has run. Its keys share its cost equally.
func (h *Costs) Add(keys []command.Key, argv [][]byte, nanos, bytes int64) {
	h.All.add(nanos, bytes)
	if len(keys) == 0 || h.Slots != nil && !h.Slots[keys[0].Slot] {
		return
	}
	h.Selected.add(nanos, bytes)
	if h.Ratio > 1 && rand.IntN(h.Ratio) != 0 {
		return
	}
	h.Sampled.add(nanos, bytes)
	n := int64(len(keys))
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, k := range keys {
		name := argv[k.Arg]
		name = name[:min(len(name), nameMax)]
		if h.CPU {
			h.cpu.add(k.Hash, name, uint64(nanos/n))
		}
		if h.Net {
			h.net.add(k.Hash, name, uint64(bytes/n))
		}
	}
}

// Cost is a key with what it has cost at least.
type Cost struct {
	Key    string // at most the first 1024 bytes
	Amount int64
}

// Top returns the n keys that took the most nanoseconds, and the n that caused the most bytes of
// requests and replies, the highest first.
func (h *Costs) Top(n int) (nanos, bytes []Cost) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.cpu.costliest(n), h.net.costliest(n)
}

func (r *ranking) costliest(n int) []Cost {
	list := make([]Cost, r.n)
	for i := range list {
		list[i] = Cost{string(r.names[i]), int64(r.weights[i] - r.before[i])}
	}
	slices.SortFunc(list, func(a, b Cost) int { return cmp.Or(cmp.Compare(b.Amount, a.Amount), cmp.Compare(a.Key, b.Key)) })
	return list[:min(n, len(list))]
}
