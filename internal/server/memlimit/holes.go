package memlimit

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/evict"
	"github.com/skeindb/skein/internal/command/waits"
)

// A deleted value leaves a hole, which takes memory but holds only values of about its size. Holes must
// not count as used memory: each eviction would make a new one, and eviction would go on until whole
// spans happen to be empty. So eviction goes by the data alone, and holes have a gap of their own above
// the room for data:
//
//	0 |------------- room -------------|------ gap ------|
//	                                            ^ urgent  ^ ceiling
//
// When data and holes together (the footprint) pass the middle of the gap, the defragmenter walks at full
// speed. A walk frees most pages near its end, so writers get the rest of the gap in proportion to its
// progress, and wait when they are ahead. Holes that walks cannot remove are taken off the room.

// Holes tells the defragmenter when it is urgent, and hears of its progress. It implements defrag.Urgency.
type Holes struct {
	l    *Limiter
	wake func() // makes the defragmenter ask Urgent

	withheld atomic.Int64 // bytes below the ceiling that writers may not use yet
	lasting  atomic.Int64 // bytes by which the room is lowered
	delayed  atomic.Int64 // nanoseconds that writers have waited
	inVain   atomic.Bool  // a wait at the ceiling has run out, and the footprint is still above it

	walk *urgentWalk // nil between urgent walks; it belongs to the defragmenter's goroutine
}

// urgentWalk is what is known about a walk since it became urgent.
type urgentWalk struct {
	headroom int64 // bytes that were left below the ceiling then
	evicting bool  // the data itself was over its limit then, so eviction makes holes behind the walk
	peak     int64 // of mem.Heap.Taken
}

// Holes returns what the defragmenter consults. wake must not block.
func (l *Limiter) Holes(wake func()) *Holes {
	l.holes.wake = wake
	return &l.holes
}

// footprint returns the memory that data, holes and counted buffers take.
func (l *Limiter) footprint() int64 { return l.heap.Taken() + l.bufferMemory() }

// bounds returns how much data and buffers may take apart from maxmemory, and the gap for holes above
// that. Both are 0 if neither a container nor the address space sets a limit.
func (l *Limiter) bounds() (room, gap int64) {
	room = l.heap.Capacity()
	if room > 0 {
		room, gap = room+l.bufferMemory(), l.heap.RoomForHoles()
	}
	if limit := l.container.limit.Load(); limit > 0 {
		r := roomOf(limit)
		r = max(r-l.forReplicas.Load()-l.container.excess.Load()-l.forCopies(limit), r/2)
		if room == 0 || r < room {
			return r, gapOf(limit)
		}
	}
	return room, gap
}

// forCopies returns the room that large writes need for a moment. A node that may be unable to free it
// asks for none, or it would refuse other writes meanwhile.
func (l *Limiter) forCopies(limit int64) int64 {
	need := l.engine.LogCopies() - limit/64 // so much fits beside a full room
	if need <= 0 {
		return 0
	}
	set := l.limits.Load()
	evictsAnyKey := set.policy.Order != evict.Nothing && !set.policy.Volatile && len(set.own) == 0
	if evictsAnyKey || l.cfg.MaxDisk.Get() > 0 {
		return need
	}
	return 0
}

// pressure returns by how much the footprint exceeds the middle of the gap, which may be negative. holey
// says that defragmenting could make a difference.
func (h *Holes) pressure() (over, gap int64, holey bool) {
	room, gap := h.l.bounds()
	if room == 0 {
		return math.MinInt32, 0, false
	}
	return h.l.footprint() - room - gap/2, gap, h.l.heap.Taken()-h.l.heap.Booked() > gap/4
}

// Urgent reports whether holes must be removed at once.
func (h *Holes) Urgent() bool {
	over, _, holey := h.pressure()
	return over > 0 && holey
}

// Progress is called during an urgent walk, with the share of its work that is done.
func (h *Holes) Progress(done float64) {
	if h.walk == nil {
		over, gap, _ := h.pressure()
		h.walk = &urgentWalk{headroom: max(gap/2-max(over, 0), 0), evicting: h.evicting()}
	}
	h.walk.peak = max(h.walk.peak, h.l.heap.Taken())
	h.withheld.Store(int64(float64(h.walk.headroom) * 3 / 4 * (1 - done)))
}

// Ended is called after an urgent walk. whole says that it was urgent from its start. If such a walk has
// freed next to nothing, the holes that are left will last.
func (h *Holes) Ended(whole bool) {
	w := h.walk
	h.walk = nil
	h.withheld.Store(0)
	if over, gap, _ := h.pressure(); whole && over > 0 && w != nil && w.peak-h.l.heap.Taken() < gap/16 && !w.evicting && !h.evicting() {
		h.lasting.Add(max(over-gap/2, 0) + gap/16)
		h.tick()
	}
}

// evicting reports whether the data itself is well over its limit.
func (h *Holes) evicting() bool {
	room, gap := h.l.bounds()
	return h.l.heap.Booked()+h.l.bufferMemory() > room-h.lasting.Load()+gap/32
}

// tick gives room back when holes have gone.
func (h *Holes) tick() {
	if was := h.lasting.Load(); was > 0 {
		_, gap := h.l.bounds()
		if most := h.l.heap.Taken() - h.l.heap.Booked() - gap/4; gap == 0 {
			h.lasting.Store(0)
		} else if most < was {
			h.lasting.CompareAndSwap(was, max(most, 0))
		}
	}
}

// How long a writer waits for the defragmenter: when it is only ahead of the walk, and at the ceiling.
const (
	pacingPatience  = 50 * time.Millisecond
	ceilingPatience = 5 * time.Second
)

// await holds a writer back while holes leave no room. It returns how many bytes the writer may add, or
// false if it must be refused. The append-only file of a full cache and a primary's stream make the same
// holes as the clients did, so they wait too, unless that has been in vain.
func (h *Holes) await(writer engine.Waiter, replaying bool) (room int64, ok bool) {
	room, ok = h.writable()
	if ok && h.inVain.Load() {
		h.inVain.Store(false)
	}
	if room > 0 || replaying && h.inVain.Load() {
		return max(room, 0), ok
	}
	patience := ceilingPatience - writer.PatienceUsed()
	writer.Wait(engine.ForMemory, func() {
		writer.Suspect(waits.Memory, waits.Named(waits.Defragmentation))
		room, ok = h.outwait(patience)
	})
	return room, ok
}

func (h *Holes) outwait(patience time.Duration) (room int64, ok bool) {
	began := time.Now()
	for {
		time.Sleep(time.Millisecond)
		room, ok = h.writable()
		if waited := time.Since(began); room > 0 || waited > patience || (ok && waited > pacingPatience) {
			h.delayed.Add(int64(waited))
			h.inVain.Store(!ok && waited > ceilingPatience)
			return max(room, 0), ok
		}
	}
}

// writable returns how many bytes writers may add now, and whether the footprint is below the ceiling.
func (h *Holes) writable() (room int64, belowCeiling bool) {
	over, gap, holey := h.pressure()
	if !holey {
		return math.MaxInt32, true
	}
	if over > 0 {
		h.wake()
	}
	left := gap/2 - over
	return left - h.withheld.Load(), left > 0
}
