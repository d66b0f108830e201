package upkeep

import (
	"sync/atomic"
	"time"
)

// ExpiryDebt says how many expired keys or fields a writer must delete. While the expiry cycle is behind, each new TTL
// costs deletionsPerTTL, so the backlog shrinks at any number of cores. The cycle's own deletions count
// too. Writers that it outruns therefore pay nothing, however many keys have expired at once.
type ExpiryDebt struct {
	behind  atomic.Bool
	_       [64]byte     // writers only read the field above
	balance atomic.Int64 // deletions since the last cycle began, minus the price of the TTLs since it ended
}

const deletionsPerTTL = 2

// ExpiryGrace is how long writers leave an expired key to the cycle.
const ExpiryGrace = 100 * time.Millisecond

// CycleEnded records what an expiry cycle has deleted, and whether it has visited all slots.
func (d *ExpiryDebt) CycleEnded(deleted int64, through bool) {
	d.balance.Store(deleted)
	d.behind.Store(!through)
}

// Charge records that a batch has set some TTLs, and returns the deletions that it owes.
func (d *ExpiryDebt) Charge(ttls int64) (deletions int64) {
	if !d.behind.Load() {
		return 0
	}

	price := deletionsPerTTL * ttls
	balance := d.balance.Add(-price)
	return min(max(-balance, 0), price)
}

// Paid records the deletions of a writer. A surplus spares the next ones.
func (d *ExpiryDebt) Paid(deletions int64) { d.balance.Add(deletions) }

// ExpiryBudget returns how long a writer may work on its deletions, if its writes have run for the given time.
// So a writer of small strings pays little for another's indexed documents.
func ExpiryBudget(ran time.Duration) time.Duration { return max(200*time.Microsecond, 3*ran) }
