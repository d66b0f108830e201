// Package hotkeys finds the busiest keys. A Sampler always runs, and tells from a sample of commands
// which keys and slots most of them are for (LATENCY HOTKEYS). Costs measures time and traffic by
// key while an operator asks for it (HOTKEYS).
package hotkeys

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
)

// Sampler keeps the most frequent keys and slots. Each of them has a weight: the number of commands that its samples stand for. The
// weights are halved every few seconds, so they tell of the last half minute.
type Sampler struct {
	every atomic.Int32 // one command in so many is taken as a sample

	mu    sync.Mutex
	taken int // samples since the last tick
	ticks int
	total uint64
	keys  ranking
	slots ranking
}

const (
	entries   = 128     // a key that gets more than one command in so many is always known
	MaxStep   = 128     // a session draws whether to take a sample once in so many commands, or more often
	perSecond = 500     // samples that are aimed at
	rarest    = 1 << 24 // commands for a sample, at most
	halfLife  = 10      // ticks
	nameMax   = 1024    // bytes kept of a key's name
	unit      = 16      // a command's weight, so that halving keeps small counts for a while
)

// ranking counts what is most frequent in a bounded number of entries: something new takes
// the place and the weight of what has the least (the Space-Saving algorithm).
type ranking struct {
	n       int
	hashes  [entries]uint64
	weights [entries]uint64
	names   [entries][]byte
	before  [entries]uint64 // the part of each weight that was taken over from other keys
}

func (r *ranking) add(hash uint64, name []byte, weight uint64) {
	i := slices.Index(r.hashes[:r.n], hash)
	switch {
	case i >= 0:
		r.weights[i] += weight
		return
	case r.n < entries:
		i = r.n
		r.n++
	default:
		i = 0
		for j, w := range r.weights {
			if w < r.weights[i] {
				i = j
			}
		}
	}
	r.hashes[i], r.before[i], r.weights[i] = hash, r.weights[i], r.weights[i]+weight
	r.names[i] = append(r.names[i][:0], name...)
}

// halve halves the weights and drops what has none left.
func (r *ranking) halve() {
	kept := 0
	for i := range r.n {
		if w := r.weights[i] / 2; w > 0 {
			r.hashes[kept], r.weights[kept], r.before[kept] = r.hashes[i], w, r.before[i]/2
			r.names[kept], r.names[i] = r.names[i], r.names[kept]
			kept++
		}
	}
	clear(r.weights[kept:])
	r.n = kept
}

// Hot is a key or slot with its share of all commands.
type Hot struct {
	Key   string // at most the first 1024 bytes
	Slot  int
	Share float64 // from 0 to 1
}

func (r *ranking) first(n int, total uint64) []Hot {
	list := make([]Hot, r.n)
	for i := range list {
		list[i] = Hot{string(r.names[i]), int(r.hashes[i]), min(float64(r.weights[i])/float64(total), 1)}
	}
	slices.SortFunc(list, func(a, b Hot) int {
		return cmp.Or(cmp.Compare(b.Share, a.Share), cmp.Compare(a.Key, b.Key), cmp.Compare(a.Slot, b.Slot))
	})
	return list[:min(n, len(list))]
}

// Every returns for how many commands one sample stands now.
func (h *Sampler) Every() int { return max(int(h.every.Load()), 1) }

// Add takes a sample of a key, which stands for weight commands.
func (h *Sampler) Add(hash uint64, slot uint16, name []byte, weight uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.taken++; h.taken > 4*perSecond { // suddenly there is much more to do
		h.every.Store(min(8*max(h.every.Load(), 1), rarest))
		h.taken /= 8 // as many as there would be if it had been so all the time
	}
	weight *= unit
	h.total += weight
	h.keys.add(hash, name[:min(len(name), nameMax)], weight)
	h.slots.add(uint64(slot), nil, weight)
}

// Tick adapts the sampling rate to the load. The server calls it once a second.
func (h *Sampler) Tick() {
	h.mu.Lock()
	defer h.mu.Unlock()
	every := max(int(h.every.Load()), 1)
	h.every.Store(int32(min(max(every*h.taken/perSecond, 1), rarest)))
	h.taken = 0
	if h.ticks++; h.ticks%halfLife == 0 {
		h.total /= 2
		h.keys.halve()
		h.slots.halve()
	}
}

// Hottest returns the n keys and the n slots that most commands were for lately, the most
// frequent first.
func (h *Sampler) Hottest(n int) (keys, slots []Hot) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.keys.first(n, h.total), h.slots.first(n, h.total)
}
