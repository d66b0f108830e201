package safewrites

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
)

// Candidate decides whether a replica may stand for election.
type Candidate struct {
	*deps
	silent bool // self stands for election, and confirms no writes to its primary
	called bool // in this manual failover, self's primary has said that the voters know self as a member
	best   bool // self's primary has said that self has the best copy

	stoodAt model.Millis // when self first stood after its primary had failed
	ledAt   model.Millis // when self's primary last asked for its lease
}

// PrimaryLeadsAgain reports whether the primary p has renewed its lease since it was marked as failed, and still
// does. An election would be refused, hold up writes, and make the next attempt wait longer.
func (cd *Candidate) PrimaryLeadsAgain(p *node) bool {
	return cd.ledAt > p.FailTime && cd.env.Since(cd.ledAt) <= cd.env.Cfg.NodeTimeout/2 && p.Health == model.HealthKnown
}

// WhyIneligible returns why self must not stand for election, "" if it may.
func (cd *Candidate) WhyIneligible() string {
	if !cd.env.Cfg.SafeWrites || cd.called && cd.host.InManualFailover() {
		return ""
	}
	if set := cd.shard.OwnSet(); set != nil && !slices.Contains(set.Members, model.Member{ID: cd.self.ID, Life: cd.shard.life}) {
		return "not in the in-sync set"
	}
	return ""
}

// Stand stops self's confirmations to its primary. It must be called before self asks for votes.
// released is the last term for which the primary has given up its lease.
func (cd *Candidate) Stand(released uint64) {
	cd.silent, cd.out.Ready.Silence = true, 1
	if p := cd.self.Primary; p != nil && p.IsFail() && cd.stoodAt < p.FailTime {
		cd.stoodAt = cd.env.Now.Mono
	}
	cd.shard.relaySet(cd.voters.IsVoter)
	cd.tellRelease(released)
}

// stoodInVain reports whether self has tried to replace the failed primary p, and should have succeeded by now.
func (cd *Candidate) stoodInVain(p *node) bool {
	return cd.stoodAt != 0 && cd.stoodAt >= p.FailTime && cd.env.Since(cd.stoodAt) > 2*cd.env.Cfg.NodeTimeout
}

// tellRelease tells the voters that self's primary has given up its lease for a manual failover. If it
// serves again, it does so in a later term.
func (cd *Candidate) tellRelease(released uint64) {
	set := cd.shard.OwnSet()
	if set == nil || set.Term > released {
		return
	}
	msg := cd.shard.safeMessage(model.SafeRelease, binary.BigEndian.AppendUint64(bytes.Clone(set.Shard[:]), set.Term))
	for _, n := range cd.nodes.All {
		if cd.voters.IsVoter(n) {
			cd.links.Send(n.Out, msg)
		}
	}
	if cd.voters.Listed() {
		cd.voter.release(set.Shard, set.Term)
	}
}

// Withdraw lets a replica that stood for election confirm writes to its primary again. It reports
// whether self stood; the caller must then discard the election.
func (cd *Candidate) Withdraw() bool {
	if !cd.silent || !cd.self.IsReplica() {
		return false
	}
	cd.silent, cd.out.Ready.Silence = false, -1
	return true
}

// Won begins the term in which self has succeeded p.
func (cd *Candidate) Won(p *node, term uint64) {
	if !cd.voters.Listed() {
		cd.voter.holdVotes()
	}
	cd.leader.former = p
	cd.leader.beginTerm(term)
}

// FollowsAgain notes a Follow task, after which replication confirms writes again.
func (cd *Candidate) FollowsAgain() { cd.silent = false }

// hearHandOver handles the request of a primary that self take over. That primary serves nobody in
// the terms up to epoch. set is the one that it has learned from the voters, or nil.
func (cd *Candidate) hearHandOver(sender *node, set *model.InSync, epoch uint64) {
	if own := cd.shard.OwnSet(); set != nil && own != nil && sender == cd.self.Primary && set.Leader == sender.ID && own.Leader == cd.self.ID && own.Term > set.Term {
		cd.shard.keep(set) // self's TAKEOVER has come to nothing
	}
	cd.called = cd.best && cd.host.InManualFailover() || set != nil && set.Shard == cd.self.Shard && slices.Contains(set.Members, model.Member{ID: cd.self.ID, Life: cd.shard.life})
	switch {
	case !cd.self.IsReplica() || cd.self.Primary != sender:
	case cd.WhyIneligible() != "" && !cd.called || cd.env.Local.Unsynced:
		cd.links.Send(sender.Out, cd.shard.safeMessage(model.SafeLost, nil))
	case !cd.host.InManualFailover() && cd.env.OwnStatus().NoFailover:
	default:
		if !cd.host.InManualFailover() { // else an operator has told it already
			cd.out.Log(model.LevelInfo, "The primary cannot lead, and asks this replica to take over", sender)
			cd.host.StartManual(model.FailoverForce)
		}
		cd.host.PrimaryReleased(epoch)
	}
}

// hearBest makes self stand for election although it may lack writes, because no member has them all and
// self has the most. answeredAt is when self sent the status on which the primary has based that.
func (cd *Candidate) hearBest(answeredAt model.Millis, epoch uint64) {
	cd.host.TakeOver(answeredAt)
	if cd.host.InManualFailover() {
		cd.called, cd.best = true, true
		cd.host.PrimaryReleased(epoch)
	}
}
