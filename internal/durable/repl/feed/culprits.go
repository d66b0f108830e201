package feed

import (
	"github.com/skeindb/skein/internal/command/upkeep"
	"github.com/skeindb/skein/internal/command/waits"
)

// This file names the replica for which clients have waited.

// nameOf returns the name of the replica with a node ID. One without a link is named by that ID.
func (r *Replicas) nameOf(id string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.peers {
		if p.nodeID == id {
			return p.nameLocked()
		}
	}
	return id
}

// furthestBehind is the waits.Suspect of a slowed writer.
type furthestBehind Replicas

// Culprit implements waits.Suspect. It names nobody if only a slot move slows the writers.
func (f *furthestBehind) Culprit() (c waits.Culprit) {
	r := (*Replicas)(f)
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
