package slots

import (
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol/step"
)

// SetOwnEpoch gives self a configEpoch.
func (cl *Claims) SetOwnEpoch(e uint64) {
	cl.majority.Proven() // an election or a command has confirmed self
	cl.self.ConfigEpoch, cl.bumpedAt = e, 0
	cl.slots.slotsGen++
	cl.out.ClaimNow, cl.out.EpochNow = true, true
	cl.nodes.RaiseEpoch(e)
	cl.nodes.Changed(cl.self)
	cl.out.Save(true)
}

// BumpEpoch takes a new epoch without agreement. It returns false if self already has the
// greatest one, or if with safe writes another node may have been elected in its place.
func (cl *Claims) BumpEpoch() bool {
	if cl.self.IsPrimary() && !cl.leader.HoldsLead() {
		return false
	}
	if cl.self.ConfigEpoch != 0 && cl.self.ConfigEpoch == cl.nodes.TopEpoch() {
		return false
	}
	cl.nodes.NewEpoch()
	cl.SetOwnEpoch(cl.nodes.CurrentEpoch())
	cl.bumpedAt = cl.env.Now.Mono
	cl.out.Todo |= step.TodoPong
	cl.out.LogEvent(model.Event{Level: model.LevelInfo, What: "new configEpoch taken without agreement", Epoch: cl.self.ConfigEpoch, Slot: -1}, nil)
	return true
}

// Outbid carries out the command of that name. It returns false if that has to wait, because self
// does not know the successor's epoch yet, or may have been replaced.
func (cl *Claims) Outbid(c model.Outbid) bool {
	if !cl.self.Slots.Overlaps(c.Slots) {
		return true
	}
	if n := cl.nodes.Get(&c.Successor); n == nil || !n.IsPrimary() || cl.majority.Unproven() || cl.majority.MayOutbidSuccessor() {
		return false
	}
	cl.BumpEpoch()
	return true
}

// yieldsTie reports whether self gives way to a sender with the same epoch, although its ID would let it
// win. The sender has replaced self, and no longer knows that if it has restarted since.
func (cl *Claims) yieldsTie(sender *node) bool {
	return !cl.env.Cfg.SafeWrites && cl.bumpedAt > cl.promotedAt && sender.PrimaryAt > cl.bumpedAt &&
		sender.SharesShard(cl.self) && cl.self.ID.Less(sender.ID)
}

// ResolveCollision makes the node with the smaller id take a new epoch when two primaries
// have the same configEpoch. One that may have been replaced waits, or it would outbid its successor.
func (cl *Claims) ResolveCollision(sender *node) {
	loses := !cl.self.ID.Less(sender.ID)
	if cl.shard.InForce() && sender.SharesShard(cl.self) {
		loses = false // only one of the two holds the lead
	} else if cl.promotedAt != 0 && sender.PrimaryAt < cl.promotedAt && sender.SharesShard(cl.self) {
		loses = false // self has replaced the sender, which took the same epoch while it was cut off
	}
	if cl.majority.Unproven() || loses || !cl.leader.HoldsLead() || cl.majority.Rejoining() && !cl.shard.InForce() || cl.majority.MayOutbidSuccessor() {
		return
	}
	cl.nodes.NewEpoch()
	cl.SetOwnEpoch(cl.nodes.CurrentEpoch())
	cl.out.Todo |= step.TodoPong
	cl.out.LogEvent(model.Event{Level: model.LevelInfo, What: "configEpoch collision resolved", Epoch: cl.self.ConfigEpoch, Slot: -1}, sender)
}
