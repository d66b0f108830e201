package engine

import (
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/waits"
)

// Waiter is a session, for code that only holds its client up: for memory, for a disk or for replicas. The zero value
// stands for work that no client has asked for. Only the session's goroutine may use it.
//
// It is no interface, because a function that is passed through one escapes to the heap, and some of this runs for each batch.
type Waiter struct{ s *Session }

// Waiter returns the session's Waiter.
func (s *Session) Waiter() Waiter { return Waiter{s} }

// HasClient reports whether w is not the zero value.
func (w Waiter) HasClient() bool { return w.s != nil }

// Wait calls block, which waits. See WaitKind for what happens meanwhile.
func (w Waiter) Wait(kind WaitKind, block func()) { w.s.Wait(kind, block) }

// Suspect is Session.Suspect.
func (w Waiter) Suspect(cause waits.Cause, who waits.Suspect) { w.s.Suspect(cause, who) }

// NeedsOutcome reports whether there is a client that still needs the outcome of its writes.
func (w Waiter) NeedsOutcome() bool { return w.s != nil && w.s.Client.NeedsOutcome() }

// RanWrite reports whether a write command is among those whose replies are not sent yet. Other commands can enter
// the change log too, by a message or by deleting an expired key.
func (w Waiter) RanWrite() bool { return w.s != nil && w.s.effects.Pending.Has(command.Write) }

// PatienceUsed returns how much of the time limit of a wait for memory has passed already.
//
// If the client has timed out, later writes wait for its batch, so the limit counts from the start of that batch, and such waits do
// not add up. If the write adds no data, it waits only because of the last batch (trimMemory), so the limit counts from there.
func (w Waiter) PatienceUsed() time.Duration {
	s := w.s
	switch {
	case s == nil || !s.Client.Rule().WaitsInTurn:
		return 0
	case s.placed && s.plans.place.HungUp() && s.timedOut():
		return s.e.since(s.plans.place.Since())
	case s.Client.Flags&clients.FlagShortOfMemory != 0 && !s.mayGrow():
		return s.Client.Idle()
	}
	return 0
}

// The next methods need a client, as ChargeWrites does. They are those of Session.

func (w Waiter) Closing() bool    { return w.s.Closing() }
func (w Waiter) LogOffset() int64 { return w.s.LogOffset() }

func (w Waiter) ParkUntil(deadlineMs int64, reply func(timedOut bool)) Parking {
	return w.s.ParkUntil(deadlineMs, reply)
}
