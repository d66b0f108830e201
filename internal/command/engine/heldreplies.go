package engine

import (
	"slices"

	"github.com/skeindb/skein/internal/command/gate"
)

// Replies wait for their confirmation (confirm.go) however long a busy replica takes. But they wait only for a limited
// time while the primary lacks replicas or a majority.

func (cl *Client) beginHeld(blocking bool) {
	traits := uint32(traitHeld)
	if blocking {
		traits |= traitHeldBlocking
	}
	cl.shown.active.Store(cl.e.nanos())
	cl.traits.Or(traits)
}

func (cl *Client) endHeld() { cl.traits.And(^uint32(traitHeld | traitHeldBlocking)) }

// NeedsOutcome reports whether it is still worth waiting for the confirmation of the session's writes. The proxy
// port waits even without its client, to put back what that has popped.
func (cl *Client) NeedsOutcome() bool { return !cl.Killed() || cl.hasTrait(traitUndoes) }

// OwesReplies reports whether a client's replies are held although only a confirmation is missing, which may have come.
func (e *Engine) OwesReplies() bool {
	return !e.Gates.Closed(gate.MinReplicas) && slices.ContainsFunc(e.Clients(), func(s *Session) bool { return s.hasTrait(traitHeld) })
}

// CloseOverdueClients disconnects the clients whose replies have waited too long for a replica or a majority.
// It takes no slot locks.
func (e *Engine) CloseOverdueClients() {
	cutOff, readOnly := e.Lease.Over(), e.Gates.Closed(gate.MinReplicas)
	if !e.View().Safe || (!cutOff && !readOnly) {
		return
	}

	limits := e.Env.Limits()
	for _, s := range e.Clients() {
		if !s.hasTrait(traitHeld) || s.Killed() {
			continue
		}

		since, d := s.shown.active.Load(), s.dispatch.Load()
		hides := limits.HideClusterErrors && e.View().OneShard && !s.hasTrait(traitClusterAware) && !s.KeepsErrors()
		standalone := d != nil || hides
		patience := proxyTimeout(limits)
		if (d != nil && d.NoBlock) || (!standalone && !s.hasTrait(traitHeldBlocking)) {
			patience = RejoinTime // the reads of others may share the connection
		}

		lacksReplica := readOnly && e.since(max(since, int64(e.replicaLoss.Began()))) > patience
		lacksMajority := cutOff && standalone && e.since(since) > proxyTimeout(limits)
		if lacksReplica || lacksMajority {
			s.sever()
		}
	}
}
