package engine

import (
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/outage"
	"github.com/skeindb/skein/internal/command/upkeep"
)

// Writers pay for the work that follows their writes: they help with expiry, and wait if they outrun the replicas.
// Package upkeep sets the amounts, by the run time that the meter has measured.

// throttleWrite records the run time of a command that has changed data, and has ended at the given time. It reports
// whether the batch must end, so that the session waits for Engine.Brake.
func (x *executor) throttleWrite(end int64) (due bool) {
	ran := x.meter.countWrite(end)
	if !x.e.Brake.On() || x.ctx.Spec.Flags&command.ReadOnly != 0 { // a read has only deleted expired fields
		return false
	}
	return x.meter.owe(x.share().Cost(ran)) >= upkeep.Installment
}

// share returns the limit that applies to the planned command.
func (x *executor) share() upkeep.Share {
	if len(x.ctx.Keys) == 0 {
		return x.e.Brake.Share(upkeep.NoSlot)
	}
	return x.e.Brake.Share(int(x.ctx.Keys[0].Slot))
}

// ChargeWrites returns how long the session must wait for its writes so far.
func (x *executor) ChargeWrites() time.Duration {
	cost := x.meter.takeOwed()
	if cost == 0 || !x.e.Brake.On() {
		return 0
	}

	now := time.Duration(x.e.nanos())
	if d := x.dispatch.Load(); d != nil && d.Diverts { // see declineSlowed
		x.e.Brake.Count(cost, now)
		return 0
	}

	wait, unpaid := x.e.Brake.Charge(cost, now)
	x.meter.owe(unpaid)
	return wait
}

// declineSlowed keeps a write that Engine.Brake would delay off a shared link, where its wait would hold up readers. The
// other node sends it again on a private link. It reports whether it has declined the planned command.
func (x *executor) declineSlowed(spec *command.Spec) bool {
	d := x.dispatch.Load()
	if d == nil || !d.Diverts || !d.retried || !d.trying || len(x.ctx.Keys) == 0 || spec.Flags&command.Blocking != 0 {
		return false
	}

	writes := spec.Flags&command.Write != 0 || (spec.Program != nil && spec.Flags&command.ReadOnly == 0) || (spec == x.e.exec && (x.multi.writes || x.multi.scripts))
	if !writes || x.share() == upkeep.Unlimited || !x.e.Brake.Binds(time.Duration(x.e.nanos())) {
		return false
	}
	x.declineWith(outage.CodeSlow.With("").Text)
	x.meter.skip()
	return true
}

// helpWithExpiry lets a batch that has set TTLs help with expiry. The caller holds no locks.
func (x *executor) helpWithExpiry() {
	ran := x.meter.takeTTLTime()
	if x.e.Expirer != nil {
		x.e.Expirer.Help(x.ctx.TTLs, ran)
	}
	x.ctx.TTLs = command.TTLCount{}
}
