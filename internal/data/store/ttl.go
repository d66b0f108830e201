package store

// AverageTTL looks at this many keys, per slot and in all, and takes at most ttlSteps
// steps in a slot's index: keys with an expiry may be rare there.
const (
	ttlPerSlot = 4
	ttlSample  = 128
	ttlSteps   = 64
)

// An estimate from at least ttlCostly keys is used for ttlReuseMs, the interval at which Redis renews its own.
const (
	ttlCostly  = 8
	ttlReuseMs = 100
)

type ttlEstimate struct{ at, average int64 }

// AverageTTL estimates how many milliseconds are left for keys with an expiry, from a
// sample that begins at a random slot, given by rnd. It returns 0 if it finds none. It
// locks one slot at a time and skips those that are busy, unless the caller holds the global
// lock (global).
func (db *DB) AverageTTL(nowMs int64, rnd uint64, global bool) int64 {
	if last := db.lastTTL.Load(); last != nil && nowMs >= last.at && nowMs < last.at+ttlReuseMs {
		return last.average
	}
	n, sum := 0, float64(0)
	first := int(rnd % Slots)
	for i := 0; i < Slots && n < ttlSample; i++ {
		slot := uint16((first + i) % Slots)
		if db.groupExpire[slot/groupSlots].Load() == 0 {
			i += groupSlots - 1 - int(slot%groupSlots)
			continue
		}
		if db.slot(slot).nextExpire.Load() == 0 || db.st.SlotHidden(slot) {
			continue
		}
		if !global && !db.st.TryLock(slot) {
			continue
		}
		found := 0
		for pos, step := uint64(0), 0; step < ttlSteps && found < ttlPerSlot; step++ {
			pos = db.slot(slot).dict.Scan(db.st.Heap, pos, func(ref memRef, volatile bool) {
				var o Obj
				if !volatile || found == ttlPerSlot {
					return
				}
				db.openRef(slot, ref, &o)
				if left := o.ExpireAt() - nowMs; left > 0 {
					found++
					sum += float64(left)
				}
			})
			if pos == 0 {
				break
			}
		}
		n += found
		if !global {
			db.st.Unlock(slot)
		}
	}
	if n == 0 {
		return 0
	}
	average := int64(sum / float64(n))
	if n >= ttlCostly {
		db.lastTTL.Store(&ttlEstimate{nowMs, average})
	}
	return average
}
