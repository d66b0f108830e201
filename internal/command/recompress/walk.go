package recompress

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/yield"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/store"
)

const (
	// The work under one lock ends after stepBytes of values. Looking at a key counts as keyBytes.
	stepBytes = 32 << 10
	keyBytes  = 64

	// A walk takes a quarter of a processor, unless it is urgent.
	workTime = 2 * time.Millisecond
	restTime = 3 * workTime
)

// walker visits keys in the background, one walk at a time.
type walker struct {
	engine *engine.Engine
	// Making values smaller leaves holes in the heap, so a walk waits while holey reports that they endanger a memory limit.
	holey    func() bool
	restedAt atomic.Pointer[time.Time] // since when the walk has not advanced; nil while it does
}

// job is what a walk does.
type job struct {
	visit  func(o *store.Obj) (workBytes int)
	wanted func() bool // the walk ends if it is not
	urgent func() bool
}

// visitAll visits each key of a database, including those of slots that are still arriving.
func (w *walker) visitAll(ctx context.Context, db *store.DB, j job) {
	st, turns := w.engine.Store, yield.New()
	defer turns.End()
	work, began := 0, time.Now()
	visit := func(o *store.Obj) { work += keyBytes + j.visit(o) }

	pin, pos := db.Pin(), uint64(0)
	for slot := db.NextOccupied(0); slot < store.Slots && ctx.Err() == nil && j.wanted(); {
		if (time.Since(began) > workTime && !j.urgent()) || w.holey() || !w.engine.LockOrSkip(uint16(slot)) {
			now := time.Now()
			w.restedAt.CompareAndSwap(nil, &now)
			time.Sleep(restTime)
			began = time.Now()
			continue
		}

		w.restedAt.Store(nil)
		for work = 0; work < stepBytes; {
			pos = db.ScanSlot(uint16(slot), pos, 1, visit)
			if pos == 0 {
				break
			}
		}
		st.Unlock(uint16(slot))
		if pos == 0 {
			slot = db.NextOccupied(slot + 1)
		}
		if now := db.Pin(); now != pin { // the keys were gathered in one slot
			pin, slot, pos = now, db.NextOccupied(0), 0
		}
		turns.Pass()
	}
}

// stalled reports whether the walk has long been waiting. Some holes go only by eviction, which begins after the load.
func (w *walker) stalled() bool {
	const patience = 10 * time.Second
	since := w.restedAt.Load()
	return since != nil && time.Since(*since) > patience
}
