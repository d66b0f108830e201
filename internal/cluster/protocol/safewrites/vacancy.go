package safewrites

import "github.com/skeindb/skein/internal/cluster/model"

// A primary may answer every ping, so that it never counts as failed, and still be unable to lead: it has
// restarted from a nodes.conf in which it is a replica, or it cannot connect to the voters. Its complete
// replicas then stand for election unasked. That is safe whatever they believe, since the voters elect
// nobody while the primary has a lease.

// rankDelay is how long a replica waits for each sibling that should stand first.
const rankDelay model.Millis = 1000

// Vacancy notices that self's primary runs but does not lead.
type Vacancy struct {
	*deps
	demoted *node        // self's primary, if it has last said that it is a replica, and knows no newer epoch
	since   model.Millis // when self could first have stood; 0: it cannot
}

// NoteRole takes the role in a header of self's primary.
func (vc *Vacancy) NoteRole(msg *model.Message) {
	vc.demoted = nil
	if p := vc.self.Primary; !msg.ReplicaOf.IsZero() && msg.ConfigEpoch <= p.ConfigEpoch {
		vc.demoted = p
	}
}

// tick begins the election when the primary's last lease must be over.
func (vc *Vacancy) tick() {
	p := vc.self.Primary
	if p != vc.demoted {
		vc.demoted = nil
	}
	cutOff := p != nil && p.Health.Any(model.HealthCutOff) && vc.hasMajorityWithout(p)
	vacant := p != nil && (p == vc.demoted || cutOff) && !p.IsFail() && vc.nodes.Answers(p)
	vc.env.NoteSince(&vc.since, vacant && vc.mayStand())
	if vc.since == 0 || vc.env.Since(vc.since) < vc.env.Cfg.NodeTimeout+model.Millis(vc.host.Rank())*rankDelay {
		return
	}
	vc.out.Log(model.LevelWarn, "The primary has restarted as a replica or cannot reach the voters, so this replica stands for election", p)
	vc.host.StartManual(model.FailoverForce)
}

func (vc *Vacancy) mayStand() bool {
	own := vc.env.OwnStatus()
	return vc.shard.InSet() && !own.NoFailover && !own.MissedWrites && !vc.host.InManualFailover() && vc.shard.MajorityAnswers()
}

// hasMajorityWithout reports whether self would not be cut off in p's place. Otherwise the trouble is with
// the voters. p does not count, because it may know a new voter that self has missed.
func (vc *Vacancy) hasMajorityWithout(p *node) bool {
	count := 0
	for _, n := range vc.nodes.All {
		if n != p && vc.voters.IsVoter(n) && !n.IsFail() && (n == vc.self || vc.nodes.Answers(n)) {
			count++
		}
	}
	return count >= vc.voters.Quorum()
}
