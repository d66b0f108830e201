package bus

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/reasons"
	"github.com/skeindb/skein/internal/cluster/model"
)

// leaseState is what the bus remembers about the engine's lease (route/lease.go).
type leaseState struct {
	mu sync.Mutex // orders changes of the lease; a leaf

	// The settings by which it was last renewed, for the driver only.
	timeout model.Millis
	safe    bool

	granted bool // the voters have given a lease in this term; for the driver only

	tickedAt atomic.Int64 // when the driver last began a tick, on the engine's clock; 0: never
}

// SinceTick returns how long ago the driver began its last tick, or 0 before the first. While the driver
// waits for the disk, the node hears nothing from the others and its view does not change.
func (b *Bus) SinceTick() time.Duration {
	at := b.lease.tickedAt.Load()
	if at == 0 {
		return 0
	}
	return time.Duration(b.opt.Engine.Lease.In(0) - at)
}

// leaseEnd returns the time, on the engine's clock, after which the engine must not serve
// slots without another tick.
func (b *Bus) leaseEnd() int64 {
	set := b.m.Settings()
	if !set.WakeGuard || b.m.Alone() && !set.SafeWrites {
		return math.MaxInt64
	}
	gap := set.WakeGap()
	if set.SafeWrites { // it may get its first slots before the next tick, and the voters' lease is at most this long
		gap = min(gap, set.NodeTimeout*7/8)
	}
	return b.opt.Engine.Lease.In(int64(gap))
}

// safeEnd returns the end of the lease that the voters have given, on the engine's clock.
func (b *Bus) safeEnd() int64 {
	from := b.opt.Engine.Lease.In(0) // first: the process may be stopped between the two readings
	until, needed := b.m.SafeUntil()
	if !needed {
		return math.MaxInt64
	}
	return max(from+int64(until-b.now().Mono)*1e6, 1)
}

// renewLease extends the engine's lease to the time that the last tick allows, provided that the
// engine already uses the machine's newest view. The driver calls it after a tick, and the applier
// after a view. It reads the tick before the views, because the driver writes them in the opposite
// order.
func (b *Bus) renewLease() {
	b.lease.mu.Lock()
	defer b.lease.mu.Unlock()
	until := b.lastTick.Load()
	if until != 0 && b.View() == b.view.Load() {
		b.opt.Engine.Lease.Renew(until)
	}
}

// limitLease shortens the engine's lease after a change of settings that allows only shorter ones.
// Other nodes would otherwise take over while this one still serves.
func (b *Bus) limitLease() {
	l, set := &b.lease, b.m.Settings()
	shorter := set.NodeTimeout < l.timeout || set.SafeWrites && !l.safe
	if l.timeout, l.safe = set.NodeTimeout, set.SafeWrites; !shorter {
		return
	}
	until := b.leaseEnd()
	if set.SafeWrites {
		until = min(until, b.opt.Engine.Lease.In(int64(set.NodeTimeout*7/8)))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if b.lastTick.Load() > until {
		b.lastTick.Store(until)
		b.opt.Engine.Lease.Limit(until)
	}
}

// endLeaseWithTerm ends the engine's lease when the primary has given up its term. That must precede the
// message which lets a successor be elected, and the view may be shown only later.
func (b *Bus) endLeaseWithTerm() {
	l := &b.lease
	until, needed := b.m.SafeUntil()
	ended := l.granted && needed && until == 0
	l.granted = until != 0
	if !ended {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	b.lastTick.Store(0)
	b.opt.Engine.Lease.Drop()
}

// WhyLeaseOver returns why this primary refuses clients although its view does not say so, if it does.
// The driver publishes no view while it waits for the disk.
func (b *Bus) WhyLeaseOver(v *model.View) model.Reason {
	if v.Mine.Empty() || !b.opt.Engine.Lease.Over() {
		return model.Reason{}
	}
	if block := b.blocked.Load(); block.reply() != nil {
		return model.Reason{Code: reasons.ConfigUnsaved, Text: "This primary cannot save its cluster configuration: " + block.cause.Error() + ". It serves again when the file can be written"}
	}
	if v.Safe.Holds() && v.State == model.StateOK && !v.ManualFailover {
		return model.NotConfirmed
	}
	return model.Reason{}
}

// NotLeading returns the error of a primary that safe writes keep from serving.
func NotLeading(v *model.View) string {
	if !v.Safe.Refusal.IsZero() {
		return "CLUSTERDOWN " + v.Safe.Refusal.Text
	}
	return "CLUSTERDOWN The other primaries have not confirmed this one yet (cluster-safe-writes)"
}
