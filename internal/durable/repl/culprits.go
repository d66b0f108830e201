package repl

import (
	"github.com/skeindb/skein/internal/command/upkeep"
	"github.com/skeindb/skein/internal/command/waits"
)

// This file names the replica for which clients have waited.

// awaitedReplica is a member of the in-sync set as a waits.Suspect. The zero value is nobody.
type awaitedReplica struct {
	r  *Repl
	id [40]byte
}

// Culprit implements waits.Suspect. A replica without a link is named by its ID.
func (s *awaitedReplica) Culprit() waits.Culprit {
	if s.id == [40]byte{} {
		return waits.Culprit{}
	}

	id := string(s.id[:])
	s.r.mu.Lock()
	defer s.r.mu.Unlock()
	for _, p := range s.r.peers {
		if p.nodeID == id {
			return waits.Culprit{Name: p.nameLocked(), Node: id}
		}
	}
	return waits.Culprit{Name: id, Node: id}
}

// furthestBehind is the waits.Suspect of a slowed writer.
type furthestBehind Repl

// Culprit implements waits.Suspect. It names nobody if only a slot move slows the writers.
func (f *furthestBehind) Culprit() (c waits.Culprit) {
	r := (*Repl)(f)
	forMemory := r.pace.on.Load() // then any follower may be the cause, and otherwise only one that applies the stream
	if !forMemory && r.e.Brake.Share(upkeep.NoSlot) == upkeep.Unlimited {
		return c
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	var last *peer
	for _, p := range r.peers {
		suspect := forMemory || (p.state == peerOnline && p.isCopyLocked())
		if suspect && (last == nil || p.ackOff.Load() < last.ackOff.Load()) {
			last = p
		}
	}
	if last != nil {
		c = waits.Culprit{Name: last.nameLocked(), Node: last.nodeID}
	}
	return c
}
