package safewrites

import (
	"encoding/binary"
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
)

// A leader whose stream does not reach its replicas cannot hand over by a coordinated failover, in
// which the successor waits for the end of that stream. It need not either, since each member has all
// acknowledged writes. So it ends its term, and tells one member to stand for election at once.

// Yield hands the lead of a stalled shard to a member of its in-sync set.
type Yield struct {
	*deps
	until model.Millis // when self asks to lead again if nobody has been elected; 0: it does not yield
	tried *node        // the member that it has last yielded to in vain
}

// Active reports whether self has given up the lead, and waits for the election of its successor.
func (yd *Yield) Active() bool { return yd.until != 0 }

// Helps reports whether a successor could do more than self: accept writes with the other replicas, or at
// least serve reads while self keeps losing the voters. Otherwise the role might pass to the faulty
// machine, and nobody could take it back if that one died.
func (yd *Yield) Helps() bool {
	usable := 0
	for _, r := range yd.self.Replicas {
		if mayConfirm(r) && yd.stall.runs(r) {
			usable++
		}
	}
	return usable > yd.env.Local.ReplicasNeeded || yd.stall.flaps()
}

// Successor returns the fit member with the most data, so that the others can continue its stream. It
// prefers one that has not failed at the last attempt, and returns nil if none is fit.
func (yd *Yield) Successor() (best *node) {
	set := yd.shard.OwnSet()
	for _, r := range yd.self.Replicas {
		heard := yd.stall.conditionOf(r, yd.self) == memberIdle || yd.stall.count(r, memberIdle) > 0 ||
			yd.stall.flaps() && !r.Is(model.FlagPFail|model.FlagFail)
		if set == nil || !set.Has(r.ID) || !heard || r.Health&^model.HealthLinkDown != model.HealthKnown || r.Is(model.FlagNoFailover) {
			continue
		}
		if best == nil || best == yd.tried || r != yd.tried && r.Offset > best.Offset {
			best = r
		}
	}
	return best
}

// To ends self's term, and tells member r to take over. If r does not answer self, the voters pass that on.
func (yd *Yield) To(r *node) {
	yd.until, yd.tried = yd.env.Now.Mono+yd.env.Cfg.ManualFailoverTimeout, r
	yd.leader.ReleaseLead()
	yd.leader.resign()
	yd.links.Send(r.Out, yd.shard.safeMessage(model.SafeHandOver, nil))
	if yd.nodes.Answers(r) {
		return
	}
	msg := yd.passOnMessage(r)
	for _, n := range yd.nodes.All {
		if n != yd.self && yd.voters.IsVoter(n) {
			yd.links.Send(n.Out, msg)
		}
	}
}

// passOnMessage returns the call for member r that any node can deliver.
func (yd *Yield) passOnMessage(r *node) *model.Message {
	return yd.shard.safeMessage(model.SafePassOn, binary.BigEndian.AppendUint64(slices.Concat(yd.self.ID[:], r.ID[:]), yd.self.ConfigEpoch))
}

// callAgain repeats the call for member r, because the fault that makes self yield may have lost it. It goes to
// a few nodes that self has just heard, on the links of both sides.
func (yd *Yield) callAgain(r *node) {
	const mostRelays = 5
	msg, relays := yd.passOnMessage(r), 0
	for _, n := range yd.nodes.All {
		if n == yd.self || yd.env.Since(n.DataRecv) > newsTime || (n != r && relays == mostRelays) {
			continue
		}
		if n != r {
			relays++
		}
		yd.links.Send(n.Out, msg)
		yd.links.Send(n.In, msg)
	}
}

// hearPassOn handles SafePassOn, at the member or on the way to it.
func (yd *Yield) hearPassOn(sender *node, b []byte) {
	if len(b) < 2*model.IDLen+8 {
		return
	}
	leader, member := yd.nodes.Get((*model.NodeID)(b)), yd.nodes.Get((*model.NodeID)(b[model.IDLen:]))
	epoch := binary.BigEndian.Uint64(b[2*model.IDLen:])
	switch {
	case leader == nil || member == nil:
	case member == yd.self:
		yd.candidate.hearHandOver(leader, nil, epoch)
	case sender == leader:
		// The member may not have heard of the leader's last term, and could not release it.
		if set := yd.shard.records.Of(&leader.Shard).Set; set != nil && set.Leader == leader.ID && set.Term <= epoch {
			yd.voter.release(set.Shard, set.Term)
		}
		yd.links.Send(member.Out, yd.shard.safeMessage(model.SafePassOn, slices.Clone(b)))
	}
}

// tick ends the wait when self has been replaced, or the member's time is over.
func (yd *Yield) tick() {
	if yd.self.IsReplica() {
		yd.tried = nil
	}
	switch {
	case !yd.Active():
	case yd.self.IsReplica() || (yd.env.Now.Mono > yd.until && !yd.host.InManualFailover()):
		yd.until = 0
		yd.leader.TakeLeadBack()
	case !yd.host.InManualFailover():
		yd.callAgain(yd.tried)
	}
}
