package upkeep

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/hashslot"
)

// Share is the run time that all writers together may use, in cores.
type Share float64

// The bounds of a Share.
const (
	LeastShare Share = 0.5
	Unlimited  Share = math.MaxFloat64
)

// Slots has a bit for each slot.
type Slots = [hashslot.Count / 64]uint64

// Brake holds writers to a Share. Each waits in proportion to its own run time and to the number of writers that are
// waiting, so cheap writes do not queue behind costly ones. Times count from any fixed moment. Its lock is a leaf.
type Brake struct {
	limits atomic.Pointer[[]limit] // nil: none
	_      [64]byte                // every write reads the field above

	bindsUntil atomic.Int64 // see Binds

	mu        sync.Mutex
	usedUntil time.Duration   // the writes so far have used the share up to this time
	waits     []time.Duration // when the present waits end, in ascending order; about one for each writer
}

type limit struct {
	slots *Slots
	share Share
}

const (
	// LongestWait is the longest time for which a writer is held back at once.
	LongestWait = time.Second
	// Installment is the Cost after which a pipeline must wait. With more, few writers would reach LongestWait.
	Installment = 4 * time.Millisecond

	shortestWait = 2 * time.Millisecond   // timers are not exact enough for less
	brakeMemory  = 100 * time.Millisecond // for how long an unused or overdrawn share counts
)

// Limit sets the share for the writers of some slots, or of all if slots is nil. It keeps slots, whose address
// identifies the limit, until the share is Unlimited.
func (b *Brake) Limit(slots *Slots, share Share) {
	b.mu.Lock()
	defer b.mu.Unlock()

	var limits []limit
	if old := b.limits.Load(); old != nil {
		limits = slices.DeleteFunc(slices.Clone(*old), func(l limit) bool { return l.slots == slots })
	}
	if share != Unlimited {
		limits = append(limits, limit{slots, share})
	}

	if len(limits) > 0 {
		b.limits.Store(new(limits))
	} else if b.On() {
		b.limits.Store(nil)
		b.waits = nil
	}
}

// On reports whether there is any limit.
func (b *Brake) On() bool { return b.limits.Load() != nil }

// NoSlot stands for the slot of a write without keys.
const NoSlot = -1

// Share returns the lowest share that applies to a slot.
func (b *Brake) Share(slot int) Share {
	share := Unlimited
	if limits := b.limits.Load(); limits != nil {
		for _, l := range *limits {
			if l.slots == nil || (slot != NoSlot && l.slots[slot>>6]&(1<<(slot&63)) != 0) {
				share = min(share, l.share)
			}
		}
	}
	return share
}

// Cost returns for how long a write that has run for some time uses up the whole share.
func (s Share) Cost(ran time.Duration) time.Duration { return time.Duration(Share(ran) / s) }

// Charge returns how long a writer must wait for writes of some cost. If the cost is too small for a wait, it is
// returned as unpaid, to be added to the writer's next one.
func (b *Brake) Charge(cost, now time.Duration) (wait, unpaid time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()

	ended, _ := slices.BinarySearch(b.waits, now+1)
	b.waits = slices.Delete(b.waits, 0, ended)
	// The writer counts half, because at the least share it has already run for half of the cost.
	wait = min(cost*time.Duration(len(b.waits))+cost/2, LongestWait)
	if wait < shortestWait {
		return 0, cost
	}

	overdrawn := b.useLocked(cost, wait, now)
	if !overdrawn {
		return 0, 0
	}

	i, _ := slices.BinarySearch(b.waits, now+wait)
	b.waits = slices.Insert(b.waits, i, now+wait)
	return wait, 0
}

// Count records the cost of writes that cannot wait.
func (b *Brake) Count(cost, now time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.useLocked(cost, 0, now)
}

// Binds reports whether writers have lately needed more than their share. If not, the limit delays nobody.
func (b *Brake) Binds(now time.Duration) bool { return int64(now) < b.bindsUntil.Load() }

func (b *Brake) useLocked(cost, wait, now time.Duration) (overdrawn bool) {
	b.usedUntil = min(max(b.usedUntil, now-brakeMemory)+cost, now+brakeMemory+wait)
	if b.usedUntil <= now {
		return false
	}
	b.bindsUntil.Store(int64(now + 2*LongestWait)) // until the writers that wait have come back
	return true
}
