package recompress

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/data/store"
)

// Repacker makes keys that commands have written as small as a load would (store.Obj.Repack), so that the same data takes
// the same memory on each node. After changes it tries some random keys, and walks all keys if that promises enough.
type Repacker struct {
	walker
	memory func() Memory
	tick   chan struct{}
	turn   chan struct{} // holds a token during a walk

	dirty, heapBytes int64        // at their last change
	quiet            atomic.Int64 // ticks since one of them has changed
	samples          allowance
}

const (
	minHeapBytes = 1 << 20 // less is not worth a look
	minGainShare = 32      // a walk must promise this part of the heap

	// Each tick tries firstSample keys, until sampledTicks have passed without a change. secondSample confirms a promise.
	firstSample, secondSample = store.MaxDraws, 1024
	sampledTicks              = 50

	// The pause after a walk is so many times as long as the walk. It ends if memory is tight, or after restingTicks without a change.
	pauseFactor  = 4
	restingTicks = 5
)

// NewRepacker returns a Repacker. Its owner calls Run once, and Tick regularly once the node's files are loaded.
// The arguments are those of New.
func NewRepacker(e *engine.Engine, memory func() Memory, holey func() bool) *Repacker {
	return &Repacker{walker: walker{engine: e, holey: holey}, memory: memory, tick: make(chan struct{}, 1), turn: make(chan struct{}, 1)}
}

// Tick makes the repacker check whether it has work. It does not block. One goroutine at a time may call it.
func (r *Repacker) Tick() {
	dirty, heapBytes := r.engine.Dirty(), r.engine.Store.Heap.Used()
	// The samples themselves change the heap a little, which must not keep them going.
	if dirty != r.dirty || max(heapBytes-r.heapBytes, r.heapBytes-heapBytes) > heapBytes/minGainShare {
		r.dirty, r.heapBytes = dirty, heapBytes
		r.quiet.Store(0)
	}
	quiet := r.quiet.Add(1)
	if quiet > sampledTicks {
		return
	}

	select {
	case r.tick <- struct{}{}:
	default:
	}
}

// Run repacks until ctx ends.
func (r *Repacker) Run(ctx context.Context) {
	loading := time.NewTicker(100 * time.Millisecond) // until the first Tick
	defer loading.Stop()
	for pausedUntil := time.Now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-loading.C:
		case <-r.tick:
			loading.Stop()
		}

		if time.Now().Before(pausedUntil) && r.quiet.Load() <= restingTicks && !r.tight() {
			continue
		}
		if r.worthWalking(time.Now) {
			began := time.Now()
			r.walk(ctx)
			pausedUntil = time.Now().Add(pauseFactor * time.Since(began))
		}
	}
}

// PaceReplay holds commands back while exhausted reports that the process may run out of memory, and repacking can free
// some. The caller holds no locks.
func (r *Repacker) PaceReplay(ctx context.Context, exhausted func() bool) {
	if exhausted() && r.worthWalking(time.Now) {
		r.walk(ctx)
	}
}

// FinishLoad repacks if memory is tight, so that replayed commands do not make a starting node evict keys or refuse
// writes. The caller holds no locks.
func (r *Repacker) FinishLoad(ctx context.Context) {
	if r.tight() && r.promising(secondSample) {
		r.walk(ctx)
	}
}

func (r *Repacker) tight() bool { return r.memory().above(tight) }

// worthWalking samples keys, and reports whether a walk would free enough. It returns false at once if samples have used up their time.
func (r *Repacker) worthWalking(now func() time.Time) bool {
	began := now()
	if !r.samples.allows(began) {
		return false
	}

	worth := r.promising(firstSample) && r.promising(secondSample)
	if !worth {
		r.samples.spend(began, now())
	}
	return worth
}

// allowance keeps samples that find nothing within a small part of the time. A load that is short of memory asks for one
// before each of its writes. It is safe for concurrent use.
type allowance struct{ next atomic.Pointer[time.Time] }

func (a *allowance) allows(now time.Time) bool {
	next := a.next.Load()
	return next == nil || !now.Before(*next)
}

func (a *allowance) spend(began, ended time.Time) {
	const pauseFactor, longestPause = 50, time.Second // a sample seems long if it had to wait for a processor
	next := ended.Add(min(pauseFactor*ended.Sub(began), longestPause))
	a.next.Store(&next)
}

// promising repacks n random keys, and reports whether doing that to all keys would free enough.
func (r *Repacker) promising(n int) bool {
	st, limits := r.engine.Store, &r.engine.Env.Limits().Limits
	if st.Heap.Used() < minHeapBytes {
		return false
	}

	var draws [store.MaxDraws]store.Draw
	var o store.Obj
	freed := 0
	for range n / len(draws) {
		if !st.Draw(draws[:], func(int) (ok, volatile bool) { return true, false }) {
			return false
		}
		for _, d := range draws {
			if !r.engine.LockOrSkip(d.Slot) {
				continue
			}
			if st.DB(d.DB).Random(d.Slot, d.Rnd, &o) {
				freed += o.Repack(limits)
			}
			st.Unlock(d.Slot)
		}
	}
	if freed <= 0 {
		return false
	}

	keys := 0
	for _, db := range st.AllDBs() {
		keys += db.Keys()
	}
	return int64(freed)*int64(keys)/int64(n) > st.Heap.Used()/minGainShare
}

// walk repacks all keys. It gives up if holes in the heap keep it waiting.
func (r *Repacker) walk(ctx context.Context) {
	r.turn <- struct{}{}
	defer func() { <-r.turn }()

	for _, db := range r.engine.Store.AllDBs() {
		r.visitAll(ctx, db, job{
			visit: func(o *store.Obj) int {
				freed := o.Repack(&r.engine.Env.Limits().Limits)
				return max(freed, 0) + min(len(o.Bytes()), stepBytes/16)
			},
			wanted: func() bool { return !r.stalled() || !r.holey() },
			urgent: func() bool { return r.tight() || r.engine.Gates.Closed(gate.Loading) },
		})
	}
}
