package recompress

import (
	"context"
	"time"
)

// PaceReplay holds commands back while exhausted reports that the process may run out of memory. A file can be read
// faster than its values are converted. The caller holds no locks.
func (v *Converter) PaceReplay(ctx context.Context, exhausted func() bool) {
	v.await(ctx, func(Memory) bool { return exhausted() })
}

// PaceSnapshot holds the load of a snapshot back at the limit of the data. After the last key it waits like FinishLoad,
// because a replica may be promoted at once. Each wait has a bound, so that a primary sees progress. The caller holds no locks.
func (v *Converter) PaceSnapshot(ctx context.Context, last bool) {
	patience, short := time.Second, func(m Memory) bool { return m.above(full) }
	if last {
		patience, short = 10*time.Second, v.shortToServe
	}

	began := time.Now()
	v.await(ctx, func(m Memory) bool { return short(m) && time.Since(began) < patience })
}

// FinishLoad waits until a tenth of the limit is free, so that strings that have yet to shrink do not make a starting
// node evict keys or refuse writes. The caller holds no locks.
func (v *Converter) FinishLoad(ctx context.Context) {
	v.await(ctx, v.shortToServe)
	if !v.shortToServe(v.memory()) {
		return
	}

	for _, db := range v.engine.Store.AllDBs() {
		db.Compressor().Shed()
	}
	v.await(ctx, v.shortToServe)
}

func (v *Converter) shortToServe(m Memory) bool {
	return m.above(tight) && (v.walking.Load() || !v.squeeze.optional())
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
