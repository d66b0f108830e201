package safewrites

import (
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
)

// leaseMargin allows for a slow clock: the leader leaves 1/16 of each lease unused.
const leaseMargin = 16

// renewLease extends the lease. It counts from when self sent the last proposal that a majority has
// answered.
func (ld *Leader) renewLease() {
	l := &ld.lead
	at, began := make([]model.Millis, 0, 64), max(l.until-ld.leaseTime(), 0)
	if ld.confirmsSelf() {
		at = append(at, ld.env.Now.Mono) // self does not vote about its own shard
	}
	for _, v := range ld.nodes.All {
		if ld.peers.Of(v).echo > began && ld.voters.IsVoter(v) {
			at = append(at, ld.peers.Of(v).echo)
		}
	}
	if q := ld.voters.Quorum(); len(at) >= q {
		slices.Sort(at)
		l.until = max(l.until, at[len(at)-q]+ld.leaseTime())
	}
}

// forgetConfirmations keeps the answers that voters have given so far from renewing the lease.
func (ld *Leader) forgetConfirmations() {
	for _, n := range ld.nodes.All {
		ld.peers.Of(n).echo = 0
	}
}

func (ld *Leader) leaseRequest() uint64 {
	return uint64(min(ld.env.Cfg.NodeTimeout, model.MaxLease))<<model.LeaseShift | uint64(ld.env.Now.Mono)
}

// leaseTime returns how long self may serve after it has sent a proposal that a majority answers.
func (ld *Leader) leaseTime() model.Millis {
	return usableLease(min(ld.env.Cfg.NodeTimeout, model.MaxLease))
}

func usableLease(length model.Millis) model.Millis { return length - length/leaseMargin }

// starting reports whether a new term is about to begin. Either self has just replaced its primary and waits for the
// voters to record its first set, or it has handed over and waits for its successor's claim.
func (ld *Leader) starting() bool {
	l := &ld.lead
	if l.released {
		return ld.self.IsPrimary()
	}
	return ld.former != nil && l.term != 0 && l.set == nil && !ld.shard.mixed && ld.env.Since(l.since) <= ld.env.Cfg.NodeTimeout/2
}

// ReleaseLead gives up the lease, once clients are paused for a manual failover.
func (ld *Leader) ReleaseLead() { ld.lead.released = true }

// TakeLeadBack undoes ReleaseLead when a manual failover ends. It reports whether self needs a new lease
// before it serves.
func (ld *Leader) TakeLeadBack() bool {
	l := &ld.lead
	if !l.released {
		return false
	}
	ld.resign() // voters may know that the term was released
	ld.lead.released = false
	return ld.env.Cfg.SafeWrites
}

// HoldsLead reports whether no other node can have been elected in self's place. Without safe writes
// that is unknown, and it returns true.
func (ld *Leader) HoldsLead() bool {
	l := &ld.lead
	return !ld.env.Cfg.SafeWrites || !ld.self.ServesSlots() || ld.shard.leads() && !l.released && (ld.env.Now.Mono < l.until || ld.shard.mixed)
}

// LeadsOver reports whether s belongs to self's shard and cannot have been elected, because self holds
// the lease.
func (ld *Leader) LeadsOver(s *node) bool {
	return ld.shard.InForce() && s.SharesShard(ld.self) && ld.HoldsLead()
}

// DefendLead sends self's set to a node of its shard that claims its slots.
func (ld *Leader) DefendLead(s *node) {
	if ld.LeadsOver(s) && ld.lead.set != nil { // after a TAKEOVER s may think the same: the later term stands
		ld.links.Send(s.Out, ld.setMessage(ld.lead.set))
	}
}

// MajorityAnswers reports whether a majority of the voters answers on self's own links.
func (sh *Shard) MajorityAnswers() bool {
	count := 0
	for _, n := range sh.nodes.All {
		if sh.voters.IsVoter(n) && (n == sh.self || sh.nodes.Answers(n)) {
			count++
		}
	}
	return count >= sh.voters.Quorum()
}

// CutOff reports whether self is a primary that has no lease, and cannot ask for one. It need not suspect
// the voters, whose own links to it may work.
func (sh *Shard) CutOff() bool {
	return sh.InForce() && sh.self.ServesSlots() && sh.env.Now.Mono >= sh.leader.lead.until && !sh.MajorityAnswers()
}
