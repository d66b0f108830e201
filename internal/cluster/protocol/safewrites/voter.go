package safewrites

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
)

// Voter records the sets of other shards, gives leases, and decides whom self may vote for.
type Voter struct {
	*deps
	leases map[model.NodeID]model.Millis // by shard: no vote about it before that time
	freed  map[model.NodeID]uint64       // by shard: the term whose leader has given up its lease
	// The longest lease that self may have given, and when a leader last asked for one so long.
	longestLease, longestLeaseAt model.Millis
}

// LongestLease returns the length of the longest lease that self may have given.
func (vt *Voter) LongestLease() model.Millis { return vt.longestLease }

// RefuseVote returns why safe writes forbid a vote for r as the leader of p's shard, or "".
func (vt *Voter) RefuseVote(r, p *node) string {
	if !vt.env.Cfg.SafeWrites || vt.shard.loose() {
		return ""
	}
	set := vt.shard.records.Of(&p.Shard).Set
	switch {
	case set == nil && r != p && vt.env.Since(vt.env.RunningSince) < 2*vt.env.Cfg.NodeTimeout:
		return "its shard's in-sync set is not known yet"
	case set != nil && !set.Has(r.ID):
		return "it is not in its shard's in-sync set"
	case p == vt.self && r != p && vt.leader.HoldsLead(), vt.leadsInPlaceOf(p) && vt.leader.HoldsLead():
		return "this node leads that shard"
	case set == nil && vt.leases[p.Shard] > vt.env.Now.Mono && r != p,
		set != nil && vt.leases[p.Shard] > vt.env.Now.Mono && vt.freed[p.Shard] != set.Term && set.Leader != r.ID:
		return "its primary may still serve"
	}
	return ""
}

// leadsInPlaceOf reports whether self is a listed voter that has succeeded p.
func (vt *Voter) leadsInPlaceOf(p *node) bool {
	return vt.voters.Listed() && p != vt.self && p.Shard == vt.self.Shard && vt.leader.lead.term != 0
}

// noteVoteNow notes a vote about p's shard in the current epoch.
func (vt *Voter) noteVoteNow(p *node) { vt.NoteVote(p, vt.nodes.CurrentEpoch()) }

// NoteVote records that self has voted on the leader of p's shard in an epoch.
func (vt *Voter) NoteVote(p *node, epoch uint64) {
	if !vt.env.Cfg.SafeWrites {
		return
	}
	r := vt.shard.records.Of(&p.Shard)
	r.Vote = max(r.Vote, epoch)
	vt.shard.records.Put(p.Shard, r)
	delete(vt.leases, p.Shard)
	if p == vt.self && vt.leader.lead.asked != epoch || vt.leadsInPlaceOf(p) {
		vt.leader.resign() // this also ends an earlier request for a term
	}
}

// release notes that the leader of a term has given up its lease.
func (vt *Voter) release(shard model.NodeID, term uint64) {
	if vt.freed == nil {
		vt.freed = map[model.NodeID]uint64{}
	}
	vt.freed[shard] = max(vt.freed[shard], term)
}

// hearSet records the set that a leader proposes, if it may replace the recorded one, and answers.
func (vt *Voter) hearSet(l *link, sender *node, set *model.InSync, request []byte, sameVoters bool) {
	if sender == vt.self.Primary && set.Settled {
		vt.candidate.ledAt = vt.env.Now.Mono
	}
	if sender.IsPrimary() {
		vt.nodes.TakeShard(sender, set.Shard) // no PING may have told its shard ID yet
	}
	if !sameVoters || vt.voters.Abstaining() || vt.seatLeaves(set.Shard) || vt.seatDoubted() && set.Shard != vt.self.Shard {
		vt.abstain(l)
		return
	}
	r := vt.shard.records.Of(&set.Shard)
	known := r.Set
	same := set.Is(known)
	if !same && !r.Follows(set) || r.Vote > set.Term {
		if vt.voters.IsVoter(vt.self) {
			if set.Widens(known) {
				// The set gets no confirmation, but its members may be elected, since they have all writes
				// of its term. Self's later vote may have gone to a leader that had already crashed.
				vt.shard.keep(set)
				known = set
			}
			vt.links.Send(l, vt.shard.safeMessage(model.SafeRefused, model.AppendInSync(binary.BigEndian.AppendUint64(nil, r.Vote), known)))
		} else if sender == vt.self.Primary && r.Follows(set) {
			vt.shard.keep(set) // a vote that came to nothing must not keep a replica from knowing that it is a member
		}
		return
	}
	if !same {
		vt.shard.keep(set)
		if set.Shard == vt.self.Shard && vt.leader.lead.term != 0 {
			vt.leader.resign() // or it would outbid its successor's claim until the lease is over
		}
	}
	if !vt.voters.IsVoter(vt.self) && (set.Settled || vt.voters.Listed() || vt.self.Shard != set.Shard) {
		return // only a former primary has to answer, to its successor's first set
	}
	if vt.env.Local.Unsaved {
		vt.abstain(l)
		return
	}
	vt.giveLease(set.Shard, model.Millis(binary.BigEndian.Uint64(request)>>model.LeaseShift))
	b := append(make([]byte, 0, 64), set.Shard[:]...)
	b = binary.BigEndian.AppendUint64(b, set.Term)
	b = binary.BigEndian.AppendUint64(b, set.Number)
	vt.links.Send(l, vt.shard.safeMessage(model.SafeRecorded, append(b, request...)))
}

// giveLease promises not to vote about a shard for a time. nodes.conf has only the longest such
// time, for which a restarted node votes about no shard.
func (vt *Voter) giveLease(shard model.NodeID, length model.Millis) {
	vt.extendLease(shard, length)
	if length >= vt.longestLease || vt.env.Since(vt.longestLeaseAt) > vt.longestLease {
		if length != vt.longestLease {
			vt.out.Save(true)
		}
		vt.longestLease, vt.longestLeaseAt = length, vt.env.Now.Mono
	}
}

func (vt *Voter) extendLease(shard model.NodeID, length model.Millis) {
	if vt.leases == nil {
		vt.leases = map[model.NodeID]model.Millis{}
	}
	vt.leases[shard] = max(vt.leases[shard], vt.env.Now.Mono+length)
}

// hearOutdated adds the owner of a shard's slots to a recorded set that lacks it. That node has led the
// shard since the set was recorded, or has found that no member has the data any more. A primary without
// slots is added only if all members have left the shard.
func (vt *Voter) hearOutdated(p *node, set *model.InSync) {
	known := vt.shard.records.Of(&p.Shard).Set
	if set.Is(known) && !known.Has(p.ID) && (p.ServesSlots() || p.IsPrimary() && vt.deserted(known)) && vt.leases[p.Shard] <= vt.env.Now.Mono {
		wider := *known
		wider.Members = append(slices.Clone(known.Members), model.Member{ID: p.ID})
		vt.shard.keep(&wider)
	}
}

// deserted reports whether all members of a set have moved to other shards or left the cluster.
func (vt *Voter) deserted(set *model.InSync) bool {
	return !slices.ContainsFunc(vt.nodes.All, func(n *node) bool { return n.Shard == set.Shard && set.Has(n.ID) })
}

// TellRecords sends what self has recorded to a node that it votes for.
func (vt *Voter) TellRecords(to *link) {
	if !vt.env.Cfg.SafeWrites {
		return
	}
	b := model.AppendRecords(nil, vt.shard.savedRecords(nil))
	vt.links.Send(to, vt.shard.safeMessage(model.SafeKnown, binary.BigEndian.AppendUint64(b, uint64(vt.longestLease))))
}

// learnOwnRecord takes a listed voter's record of self's shard, which comes with its vote. The first
// set of self's term must have no member that the voters have seen leave.
func (vt *Voter) learnOwnRecord(b []byte) {
	list, _ := model.ParseRecords(b)
	for _, c := range list {
		if c.Shard == vt.self.Shard && vt.self.IsReplica() && c.Set != nil && c.Set.After(vt.shard.OwnSet()) {
			vt.shard.keep(model.NewerSet(vt.shard.OwnSet(), c.Set))
		}
	}
}

// learnRecords takes what a voter has recorded, where it is newer.
func (vt *Voter) learnRecords(b []byte) {
	list, b := model.ParseRecords(b)
	for _, c := range list {
		r := vt.shard.records.Of(&c.Shard)
		if c.Set != nil && c.Set.After(r.Set) {
			r.Set = c.Set
		}
		r.Vote = max(r.Vote, c.Vote)
		vt.shard.records.Put(c.Shard, r)
	}
	if len(b) == 8 {
		vt.longestLease, vt.longestLeaseAt = max(vt.longestLease, model.Millis(min(binary.BigEndian.Uint64(b), model.MaxLease))), vt.env.Now.Mono
	}
	vt.holdVotes()
	vt.out.Save(true)
}

// holdVotes keeps self from voting for the length of a lease. It has just started or become a voter, and
// does not know which leases its earlier process or its predecessor has given.
func (vt *Voter) holdVotes() {
	for _, c := range vt.shard.records {
		if c.Shard != vt.self.Shard {
			vt.extendLease(c.Shard, cmp.Or(vt.longestLease, vt.env.Cfg.NodeTimeout))
		}
	}
}

// TellLater sends self's record of a shard to its primary p, after self has refused a vote to one of p's
// replicas.
func (vt *Voter) TellLater(p *node) {
	if set := vt.shard.records.Of(&p.Shard).Set; vt.env.Cfg.SafeWrites && set != nil && p != vt.self {
		vt.links.Send(p.Out, vt.shard.safeMessage(model.SafeRefused, model.AppendInSync(binary.BigEndian.AppendUint64(nil, vt.shard.records.Of(&p.Shard).Vote), set)))
	}
}

// grantLead votes for a primary that asks to lead its own shard.
func (vt *Voter) grantLead(l *link, p *node, msg *model.Message, epoch uint64) {
	if !vt.voters.SameVoters(msg) || vt.voters.Abstaining() || vt.seatLeaves(p.Shard) || vt.env.Local.Unsaved {
		vt.abstain(l)
		return
	}
	if !vt.voters.IsVoter(vt.self) || !p.IsPrimary() || epoch != msg.CurrentEpoch || epoch < vt.nodes.CurrentEpoch() || vt.nodes.LastVoteEpoch >= epoch {
		return
	}
	if why := vt.RefuseVote(p, p); why != "" {
		vt.out.LogEvent(model.Event{Level: model.LevelInfo, What: "lead refused: " + why, Epoch: epoch, Slot: -1}, p)
		r := vt.shard.records.Of(&p.Shard)
		vt.links.Send(l, vt.shard.safeMessage(model.SafeRefused, model.AppendInSync(binary.BigEndian.AppendUint64(nil, r.Vote), r.Set)))
		return
	}
	if owner := vt.outbidByFirstTerm(p, msg); owner != nil {
		vt.out.LogEvent(model.Event{Level: model.LevelInfo, What: "lead refused: it claims a slot that has a newer owner", Epoch: epoch, Slot: -1}, p)
		vt.claims.SendUpdate(l, owner)
		vt.abstain(l)
		return
	}
	vt.nodes.LastVoteEpoch = epoch
	vt.noteVoteNow(p)
	vt.out.ViewChanged = true
	vt.out.Save(true)
	if !p.ServesSlots() && !vt.voters.Listed() { // it is about to become one
		vt.TellRecords(l)
	}
	vt.links.Send(l, vt.shard.safeMessage(model.SafeGrant, binary.BigEndian.AppendUint64(nil, epoch)))
}

// outbidByFirstTerm returns a node that would lose a slot to p by the epoch of p's first term, or nil. A
// node that has lost its nodes.conf claims the slots of its old keys, and may ask before it knows their owner.
func (vt *Voter) outbidByFirstTerm(p *node, msg *model.Message) *node {
	if vt.shard.records.Of(&p.Shard).Set != nil {
		return nil
	}
	for run := range vt.slots.Runs(msg.Slots) {
		if vt.claims.Newer(run, msg.ConfigEpoch) && run.Owner.Shard != p.Shard {
			return run.Owner
		}
	}
	return nil
}

// seatLeaves reports whether self must not answer shard asks, because self is giving away its last slots
// and with them its seat among the voters. The new owner has been sent self's records, and would miss
// any later one. So self answers only that shard and its own.
func (vt *Voter) seatLeaves(asks model.NodeID) bool {
	moves := vt.mover.Moves()
	if len(moves) == 0 || vt.voters.Listed() || asks == vt.self.Shard || !vt.self.ServesSlots() || !vt.mover.NotGiven(vt.self.Slots).Empty() {
		return false
	}
	return !slices.ContainsFunc(moves, func(h model.SlotMove) bool { return h.Stage == model.MoveGiven && h.Other == asks })
}

// seatDoubted reports whether another node may have been elected in self's place. A majority must not
// count the votes of both.
func (vt *Voter) seatDoubted() bool {
	l := &vt.leader.lead
	return vt.env.Cfg.SafeWrites && !vt.voters.Listed() && vt.self.ServesSlots() && (l.released || l.doubted != 0 && l.until < l.doubted+vt.leader.leaseTime())
}

// abstain sends a leader an answer that neither confirms nor refuses. Without any answer, the leader
// would conclude that self does not have safe writes.
func (vt *Voter) abstain(leader *link) {
	vt.links.Send(leader, vt.shard.safeMessage(model.SafeRefused, make([]byte, 8)))
}

// AbstainsFor reports whether self must not answer candidate r, because its own seat may pass to another node.
func (vt *Voter) AbstainsFor(r *node) bool {
	return vt.seatLeaves(r.Shard) || vt.seatDoubted() && r.Primary != vt.self
}

// Promises returns what self has promised as a voter.
func (vt *Voter) Promises() model.Promises {
	p := model.Promises{LastVote: vt.nodes.LastVoteEpoch}
	if vt.env.Cfg.SafeWrites {
		p.Lease, p.Records = max(vt.longestLease, min(vt.env.Cfg.NodeTimeout, model.MaxLease)), vt.shard.savedRecords(nil)
	}
	return p
}

// TakePromises makes self keep what earlier voters have promised about in-sync sets and leases.
func (vt *Voter) TakePromises(p model.Promises) {
	vt.leader.forgetConfirmations()
	if !vt.env.Cfg.SafeWrites {
		return
	}
	if vt.leader.lead.set == nil {
		vt.leader.StepDown() // answers of the old voters to its request or its first set no longer count
	}
	for _, r := range p.Records {
		vt.learnRecord(r)
	}
	vt.longestLease, vt.longestLeaseAt = max(vt.longestLease, p.Lease), vt.env.Now.Mono
	for _, r := range vt.shard.records {
		vt.extendLease(r.Shard, vt.longestLease)
	}
	if own := vt.shard.OwnSet(); vt.leader.lead.term != 0 && (own.Term > vt.leader.lead.term || own.Leader != vt.self.ID) {
		vt.leader.resign()
	}
}

// learnRecord merges another voter's record into self's.
func (vt *Voter) learnRecord(c model.ConfShard) {
	r := vt.shard.records.Of(&c.Shard)
	switch own := r.Set; {
	case c.Set == nil:
	case own != nil && own.Leader == vt.self.ID && c.Set.Leader == vt.self.ID && own.Term == c.Set.Term:
		// A leader's own record keeps members until their removal has taken effect.
	case c.Set.After(own):
		r.Set = c.Set
	default:
		r.Set = model.NewerSet(own, c.Set)
	}
	r.Vote = max(r.Vote, c.Vote)
	vt.shard.records.Put(c.Shard, r)
}
