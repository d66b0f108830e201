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
func (s *Session) throttleWrite(end int64) (due bool) {
	ran := s.meter.CountWrite(end)
	if !s.e.Brake.On() || s.ctx.Spec.Flags&command.ReadOnly != 0 { // a read has only deleted expired fields
		return false
	}
	return s.meter.Owe(s.share().Cost(ran)) >= upkeep.Installment
}

// share returns the limit that applies to the planned command.
func (s *Session) share() upkeep.Share {
	if len(s.ctx.Keys) == 0 {
		return s.e.Brake.Share(upkeep.NoSlot)
	}
	return s.e.Brake.Share(int(s.ctx.Keys[0].Slot))
}

// ChargeWrites returns how long the client must wait for its writes so far.
func (w Waiter) ChargeWrites() time.Duration {
	s := w.s
	cost := s.meter.TakeOwed()
	if cost == 0 || !s.e.Brake.On() {
		return 0
	}

	now := time.Duration(s.e.nanos())
	if d := s.dispatch.Load(); d != nil && d.Diverts { // see declineSlowed
		s.e.Brake.Count(cost, now)
		return 0
	}

	wait, unpaid := s.e.Brake.Charge(cost, now)
	s.meter.Owe(unpaid)
	return wait
}

// declineSlowed keeps a write that Engine.Brake would delay off a shared link, where its wait would hold up readers. The
// other node sends it again on a private link. It reports whether it has declined the planned command.
func (s *Session) declineSlowed(spec *command.Spec) bool {
	if !s.mayDivert() || len(s.ctx.Keys) == 0 || spec.Flags&command.Blocking != 0 {
		return false
	}

	c := s.check(spec)
	r := &c.Request
	writes := r.All&command.Write != 0 || (r.Atomic() && r.MayWrite()) || (r.RunsScript() && r.Own&command.ReadOnly == 0)
	if !writes || s.share() == upkeep.Unlimited || !s.e.Brake.Binds(time.Duration(s.e.nanos())) {
		return false
	}
	s.declineWith(outage.CodeSlow.With("").Text)
	s.meter.Skip()
	return true
}

// mayDivert reports whether the running commands have come over a shared link, and can be declined with outage.CodeSlow.
func (s *Session) mayDivert() bool {
	d := s.dispatch.Load()
	return d != nil && d.Diverts && d.Retried && d.Trying
}

// helpWithExpiry lets a batch that has set TTLs help with expiry. The caller holds no locks.
func (s *Session) helpWithExpiry() {
	ran := s.meter.TakeTTLTime()
	if s.e.Expirer != nil {
		s.e.Expirer.Help(s.ctx.TTLs, ran)
	}
	s.ctx.TTLs = command.TTLCount{}
}
