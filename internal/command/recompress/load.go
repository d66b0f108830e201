package recompress

import (
	"context"
	"time"
)

// Pace holds a load back, because a file can be read faster than its values are converted. It waits while exhausted
// reports that the process may run out of memory. At the limit of the data it waits only briefly each time, so that a
// primary that sends the file sees progress. The caller holds no locks.
func (v *Converter) Pace(ctx context.Context, exhausted func() bool) {
	const briefly = time.Second
	if !v.engine.Store.Strings.Enabled() {
		return
	}

	began := time.Now()
	v.await(ctx, func(m Memory) bool { return exhausted() || (m.above(full) && time.Since(began) < briefly) })
}

// FinishLoad waits until a tenth of the limit is free, so that strings that have yet to shrink do not make a starting
// node evict keys or refuse writes. The caller holds no locks.
func (v *Converter) FinishLoad(ctx context.Context) {
	short := func(m Memory) bool { return m.above(tight) && (v.walking.Load() || !v.squeeze.optional()) }
	v.await(ctx, short)
	if !short(v.memory()) {
		return
	}

	for _, db := range v.engine.Store.AllDBs() {
		db.Compressor().Shed()
	}
	v.await(ctx, short)
}

// await waits while memory is short, and converting may still free some.
func (v *Converter) await(ctx context.Context, short func(Memory) bool) {
	for v.engine.Store.Strings.Enabled() && !v.stalled() {
		m := v.measure()
		if !short(m) {
			return
		}

		select {
		case <-ctx.Done():
			return
		case done := <-v.idle:
			if done && !v.squeeze.pending() && len(v.engine.Store.Strings.Revisits()) == 0 {
				return
			}
		case <-time.After(restTime):
		}
	}
}

// stalled reports whether the walk has long been waiting. Some holes go only by eviction, which begins after the load.
func (v *Converter) stalled() bool {
	const patience = 10 * time.Second
	since := v.restedAt.Load()
	return since != nil && time.Since(*since) > patience
}
