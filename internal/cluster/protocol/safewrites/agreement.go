package safewrites

import "github.com/skeindb/skein/internal/cluster/model"

// Every member of an in-sync set must know its primary's slots, or it would claim the wrong ones after a
// failover.

// CompareSlots notes whether a replica of self knows which slots self has.
func (ld *Leader) CompareSlots(r *node, msg *model.Message) {
	ld.peers.Of(r).agreed = 0
	if msg.ConfigEpoch != ld.self.ConfigEpoch {
		return
	}
	if !ld.self.Slots.Equal(msg.Slots) {
		for run := range ld.slots.Runs(msg.Slots) {
			if run.Owner != nil && run.Owner != ld.self { // slots without an owner need no correction
				ld.claims.SendUpdate(r.Out, run.Owner)
				return
			}
		}
		if !msg.Slots.Contains(ld.self.Slots) {
			return
		}
	}
	if ld.peers.Of(r).agreed = ld.slots.Generation(); ld.lead.term != 0 {
		ld.mover.forgetSettled()
	}
}

// membersAgree reports whether every member of the set knows which slots self has.
func (ld *Leader) membersAgree() bool {
	all := true
	for _, o := range ld.lead.set.Members {
		if n := ld.nodes.Get(&o.ID); n != ld.self && !ld.agrees(n) {
			all = false
		}
	}
	return all
}

// agrees reports whether a replica of self knows which slots self has. If not, it is asked.
func (ld *Leader) agrees(n *node) bool {
	if n == nil || ld.peers.Of(n).agreed == ld.slots.Generation() {
		return n != nil
	}
	if n.Out != nil && n.Out.Up && n.PingSent == 0 {
		ld.gossip.SendPing(n)
	}
	return false
}

// mayJoin reports whether a replica that has caught up may become a member.
func (ld *Leader) mayJoin(id model.NodeID, now *model.InSync) bool {
	n := ld.nodes.Get(&id)
	if !ld.agrees(n) {
		return false
	}
	if len(now.Moves) > 0 && !n.KnowsMoves {
		ld.mover.askAble(n)
		return false
	}
	return true
}
