package engine

import (
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/waits"
)

// This file keeps waits out of the run time of commands, and reports them to Engine.Waits.

// ledger returns where the session's waits are counted.
func (s *Session) ledger() *waits.Ledger {
	if s.Client.Rule().Node {
		return s.e.Waits.Replication
	}
	return s.e.Waits
}

// awaitedSlot returns the slot under which a wait for locks is counted.
func (s *Session) awaitedSlot() int {
	if slot, ok := s.locks.OnlySlot(); ok {
		return int(slot)
	}
	return waits.AnySlot
}

// passLocksOn releases the locks of a command that had to wait, and for which others are probably waiting.
func (s *Session) passLocksOn() { s.meter.TimeUnlock(s.ledger(), s.awaitedSlot(), s.locks.Unlock) }

// Suspect says who is behind the present wait, if that has the given cause. Call it within the block of Wait. s may be nil.
func (s *Session) Suspect(cause waits.Cause, who waits.Suspect) {
	if s != nil {
		s.meter.Suspect(cause, who)
	}
}

// Evicting calls evict, for which the writer waits, and returns how long that took. writer may be nil.
func (e *Engine) Evicting(writer Waiter, evict func()) time.Duration {
	if !writer.HasClient() {
		began := e.nanos()
		evict()
		return e.since(began)
	}

	return writer.s.meter.TimeEviction(writer.s.ledger(), evict)
}

// invokeWithAllLocks runs a command for which all others wait, so that it can be named before it ends.
func (s *Session) invokeWithAllLocks(spec *command.Spec) {
	defer s.e.Waits.HoldAll(s.holder(spec))()
	s.invoke(byClient)
}

// Sender returns the command that runs the script, and its client.
func (r *Script) Sender() waits.Holder { return r.s.holder(r.Spec) }

// holder describes a command of the session for those who wait for it.
func (s *Session) holder(spec *command.Spec) waits.Holder {
	h := waits.Holder{Command: spec.Full, Slot: waits.AnySlot}
	h.Client, _ = s.Origin()
	if !s.Client.Rule().Node {
		h.User = s.Client.User()
	}
	return h
}

// noteHolder reports a command that has just ended, if it has run for so long that others may have noticed its locks.
func (s *Session) noteHolder(spec *command.Spec, ran time.Duration) {
	if ran < waits.LongHold || spec == nil || (!s.locks.Any() && spec.Flags&command.OwnLocks == 0 && spec.Program == nil) {
		return
	}

	h := s.holder(spec)
	h.Ran = ran
	if slot, ok := s.locks.OnlySlot(); ok && spec.Flags&command.OwnLocks == 0 && (spec.Program == nil || len(s.ctx.Keys) > 0) {
		h.Slot = int(slot)
	}
	s.e.Waits.NoteHolder(h)
}

// Lane returns a number below meter.MaxLanes that sessions on other processors probably do not have at the moment.
func (s *Session) Lane() int { return s.meter.LaneIndex() }
