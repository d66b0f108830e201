package indexing

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/yield"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/store"
)

// build is the scan that adds existing keys to an index. Keys that change meanwhile are indexed as usual.
type build struct {
	first          bool // the index has never been complete
	running        atomic.Bool
	lost           atomic.Bool   // a document has not fitted into memory, so the scan must be repeated
	cursor         atomic.Uint64 // as in store.CursorOf; changes under the lock of its slot
	scanned, total atomic.Int64  // keys
}

func (b *build) start(db *store.DB) {
	b.cursor.Store(0)
	b.scanned.Store(0)
	b.total.Store(int64(db.Keys()))
	b.running.Store(true)
	b.lost.Store(false)
}

// Complete reports whether x has all documents.
func (x *Index) Complete() bool { return !x.build.lost.Load() && !x.build.running.Load() }

// Progress returns the share of the keys that were indexed, which is 1 only if x is complete.
func (x *Index) Progress() float64 {
	if x.Complete() {
		return 1
	}
	return min(float64(x.build.scanned.Load())/float64(x.build.total.Load()+1), 0.99)
}

// Starved reports whether the scan of x is waiting for memory. An index that fitted before a restart is rebuilt whatever
// maxmemory says, as its keys are loaded.
func (cat *Catalog) Starved(x *Index) bool {
	return !x.Complete() && (cat.e.Store.Full() || x.build.first && cat.e.Gate(engine.GateOOM))
}

// Run builds indexes until ctx ends.
func (cat *Catalog) Run(ctx context.Context) {
	const recheck, stepsPerCheck = 200 * time.Millisecond, 64 // of memory
	for {
		var later <-chan time.Time
		if len(cat.Indexes()) > 0 {
			later = time.After(recheck)
		}
		select {
		case <-ctx.Done():
			return
		case <-cat.work:
		case <-later:
		}
		if cat.stepAll(ctx) {
			turns := yield.New()
			for steps := 1; cat.stepAll(ctx); steps++ {
				if turns.Pass(); steps%stepsPerCheck == 0 && cat.e.Gate(engine.GateCheckOOM) && !cat.e.Gate(engine.GateRecovery) && !cat.unverified() {
					cat.e.Evictor.Run()
				}
			}
			turns.End()
		}
	}
}

// stepAll advances each scan that can go on, and reports whether there was one.
func (cat *Catalog) stepAll(ctx context.Context) (worked bool) {
	stopped := func() bool { return ctx.Err() != nil }
	for _, x := range cat.Indexes() {
		slot, _ := store.SplitCursor(x.build.cursor.Load())
		if x.Complete() || cat.Starved(x) || stopped() || !cat.e.Store.LockUnless(slot, stopped) {
			continue
		}
		if now, _ := store.SplitCursor(x.build.cursor.Load()); now == slot && !x.closed.Load() {
			x.step(cat.now())
		}
		cat.e.Store.Unlock(slot)
		worked = true
	}
	return worked
}

// Build advances the scan of x until it is complete or the time is up. The caller holds the global lock.
func (cat *Catalog) Build(x *Index, most time.Duration) {
	for end := time.Now().Add(most); !x.Complete() && !cat.Starved(x) && time.Now().Before(end); {
		x.step(cat.now())
	}
}

// step indexes a few keys. The caller holds the lock of the cursor's slot.
func (x *Index) step(nowMs int64) {
	b := &x.build
	if b.lost.Load() {
		b.start(x.db)
		return
	} else if !b.running.Load() {
		return
	}
	slot, pos := store.SplitCursor(b.cursor.Load())
	if x.db.SlotLen(slot) == 0 {
		pos = 0
	} else {
		pos = x.db.ScanSlot(slot, pos, 1, func(o *store.Obj) {
			if b.scanned.Add(1); x.extractor.Fits(o) && x.def.Covers(o.Key()) {
				x.update([]changedKey{{x.db, slot, o.Key()}}, nowMs)
			}
		})
	}
	if pos != 0 {
		b.cursor.Store(store.CursorOf(slot, pos))
	} else if next := x.db.NextOccupied(int(slot) + 1); next < store.Slots {
		b.cursor.Store(store.CursorOf(uint16(next), 0))
	} else {
		b.running.Store(false)
	}
}
