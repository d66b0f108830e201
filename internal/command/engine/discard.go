package engine

import "time"

// The cluster may replace a primary, or give one of its slots away, without waiting for its commands.
// A transaction or a script that is running then still runs to its end, and the node drops all its writes
// later, with the slot or at its next sync. Nobody may hear of those writes: the client gets no reply, no
// message is sent, and no blocked client is served.

const (
	// doubtLimit is how long a transaction with messages waits to learn whether the node was replaced. After
	// that they are sent, like those of any write that a failover may still lose.
	doubtLimit = 2 * time.Second
	doubtPoll  = 5 * time.Millisecond
)

// writesDiscarded reports whether the writes of the transaction or script that is ending will be dropped.
// It comes before they enter the log, so that a successor does not get writes whose messages are dropped.
func (s *Session) writesDiscarded() bool {
	if !s.multi.wrote || !s.onClusterPrimary() {
		return false
	}
	if s.multi.kept != nil && s.mayBeReplaced() {
		for waited := time.Duration(0); waited < doubtLimit && !s.replaced() && !s.servesAgain(); waited += doubtPoll {
			<-s.e.Nodes.After(doubtPoll)
		}
	}
	return s.replaced()
}

// waiterTerms returns the terms for the blocked clients that the running command has woken. These are
// its own, unless its writes may be dropped. The present terms then refuse them or let them wait.
func (s *Session) waiterTerms() terms {
	if s.onClusterPrimary() && (s.discarded || s.mayBeReplaced()) {
		return s.e.presentTerms()
	}
	return s.terms
}

func (s *Session) onClusterPrimary() bool {
	return s.terms.view.Cluster && !s.terms.view.Replica && s.special&specialPrimary == 0
}

// replaced reports whether the node has lost its role, or the slot of the first write, since admission.
func (s *Session) replaced() bool {
	then, now := s.terms.view, s.e.view.Load()
	if now == then {
		return false
	}
	slot := s.multi.wroteSlot
	return now.Replica || slot >= 0 && now.Foreign(uint16(slot)) && !then.Foreign(uint16(slot))
}

// mayBeReplaced reports whether another node may have taken over, unknown to this one, since the command began.
func (s *Session) mayBeReplaced() bool {
	lease, now := &s.e.Lease, s.e.nanos()
	return lease.Lapsed(now) || lease.WokeAfter(s.began) || lease.Past(s.until, now) && s.e.lost.After(s.began) || s.abandoned()
}

// abandoned reports whether a hand-over has stopped waiting for the command (KillRunningClients).
func (s *Session) abandoned() bool { return s.kill.Load() && s.e.PausedFor("failover") }

// servesAgain reports whether the node is sure again that it is a primary.
func (s *Session) servesAgain() bool {
	return !s.e.Lease.Over() && s.e.view.Load().Held != nil && !s.abandoned()
}
