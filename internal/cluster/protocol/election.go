package protocol

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/skeindb/skein/internal/base/reasons"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol/step"
)

const (
	voteSpacingTimeouts              = 2
	slowRankDelay       model.Millis = 1000 // what Redis, and Valkey before 9, waits for each sibling with more data
	newcomerDelay       model.Millis = 500  // extra for a replica without data, which may not know its siblings yet
	manualMarginPart                 = 16   // a manual failover keeps 1/16 of its time in reserve, for ticks and drifting clocks
)

// election is what self remembers about the election that it stands in.
type election struct {
	authTime     model.Millis // when the request goes out; 0 = no election
	authFrom     model.Millis // when the election was scheduled
	authWait     model.Millis // the part of the wait that does not depend on ranks
	authSent     bool
	authEpoch    uint64
	authRank     int
	authPRank    int          // failed-primary rank
	authQuorum   int          // set at the request: if the table shrinks later, that makes no winner
	authAgain    model.Millis // when an early request is repeated; 0 = it is not
	siblingUntil model.Millis // see noteCandidate
	authFirst    uint64       // epoch of the first election about this failure; 0 = there was none
	authLost     int          // elections about this failure that expired
	slowVotes    bool         // a vote for one of them arrived too late
	votedBy      map[*node]struct{}
	ownVote      bool // self is a listed voter, and has kept its vote in authEpoch for itself
	votes        int
	stalled      string // why no failover happens, for the log
	stalledLog   model.Millis
}

// resetBackoff makes the next election the first one about a failure.
func (m *Machine) resetBackoff() { m.authFirst, m.authLost, m.slowVotes = 0, 0, false }

// manualReady reports whether a manual failover may go ahead. If it relies on the primary's
// pause, it must end before the primary resumes, whose clock may run faster.
func (m *Machine) manualReady() bool {
	return m.mfEnd != 0 && m.mfCanStart &&
		(!m.mfHasOffs || m.env.Now.Mono <= m.mfEnd-m.env.Cfg.ManualFailoverTimeout/manualMarginPart)
}

// dataAge returns how old this replica's data is.
func (m *Machine) dataAge() model.Millis {
	if m.env.Local.PrimaryLinkAge < 0 {
		return 1 << 60
	}
	age := (m.env.Local.PrimaryLinkAge + m.env.Now.Mono - m.localAt) / 1000 * 1000
	if age > m.env.Cfg.NodeTimeout {
		age -= m.env.Cfg.NodeTimeout
	}
	return age
}

// lacksData reports whether self, a replica, may not be elected before it has had a full sync.
func (m *Machine) lacksData() bool {
	return (m.env.Local.Unsynced || m.needsFullSync) && m.env.Cfg.SyncGuard && !m.recovery.NothingToLose()
}

// failoverStep runs a replica's election. Each time it returns without a change of state,
// it waits for the next tick, a vote, or news.
func (m *Machine) failoverStep() {
	s, now, manual := m.self, m.env.Now.Mono, m.manualReady()
	p := s.Primary
	failed := p != nil && p.IsFail() && !m.safe.Candidate.PrimaryLeadsAgain(p)
	if !s.IsReplica() || p == nil || (!failed && !manual) ||
		((m.env.Cfg.ReplicaNoFailover || m.env.Cfg.ModuleNoFailover) && !manual) || (!m.env.Cfg.SlotlessFailover && p.SlotCount == 0 && (!m.env.Cfg.SafeWrites || m.safe.Shard.Idle()) && !(manual && m.env.Cfg.KeyCount() > 0)) {
		m.stalled = ""
		m.resetBackoff()
		if m.safe.Candidate.Withdraw() {
			m.cancelElection() // votes that are still on their way do not count
			clear(m.votedBy)
			m.votes = 0
		}
		return
	}
	timeout, retry := m.env.VoteTimeout(m.authLost)
	if m.slowVotes {
		timeout, retry = m.env.VoteTimeout(model.MaxBackoffs)
	}
	age := m.env.Since(m.authTime)
	if m.env.Local.Stopping {
		m.stall("this replica is shutting down")
		return
	}
	if m.env.Local.CatchingUp && !manual {
		m.stall("applying the writes that arrived during the full sync")
		return
	}
	if m.lacksData() {
		m.stallUntil(reasons.NoData, "no complete data of this shard", "TAKEOVER")
		return
	}
	if m.env.Local.MissedWrites && m.env.Cfg.SyncGuard && !manual && !m.recovery.NothingToLose() {
		m.stallUntil(reasons.MissedWrites, "this replica has missed writes of its primary", "FORCE")
		return
	}
	if why := m.safe.Candidate.WhyIneligible(); why != "" {
		m.stallUntil(reasons.NotInSync, why, "")
		return
	}
	if !m.mfHasOffs && m.safe.Copies.Comparing() {
		m.stall("comparing the loaded data with the other nodes of the shard")
		return
	}
	if !manual && m.fitness.Freshness.Stale() {
		m.stallUntil(reasons.DataTooOld, "data too old", "FORCE")
		return
	}
	if !manual && !m.authSent && m.quorum.Voters.Listed() && m.env.Since(p.Voted) < timeout {
		m.stall("this node has voted for another replica")
		return
	}
	if age > retry {
		if m.authSent && m.authTime != 0 {
			m.stall("election expired")
			m.authLost++
		}
		m.schedule(manual)
		if m.authTime > now {
			return
		}
		age = 0
	}
	if !m.authSent && !manual {
		m.followRanks()
	}
	if now < m.authTime {
		m.stall("waiting before the election")
		return
	}
	if age > timeout {
		m.stall("election expired")
		return
	}
	if !m.authSent {
		m.askForVotes(manual)
		return
	}
	needed := max(m.quorum.Voters.Quorum(), m.authQuorum)
	if m.votes == needed-1 && m.ownVoteCounts() {
		m.votes++
		m.safe.Voter.NoteVote(p, m.authEpoch)
	}
	if m.votes < needed {
		m.askAgain()
		m.stall("waiting for votes")
		return
	}
	m.out.LogEvent(model.Event{Level: model.LevelInfo, What: "election won", Epoch: m.authEpoch, Slot: -1, Info: m.whyElected()}, p)
	if m.env.Local.Unsynced {
		m.out.Log(model.LevelWarn, "This replica takes over without the data of its primary", p)
	}
	if s.ConfigEpoch < m.authEpoch {
		m.slots.Claims.SetOwnEpoch(m.authEpoch)
	}
	term := m.authEpoch
	m.promote()
	m.safe.Candidate.Won(p, term)
}

// whyElected returns, for the log, why self is about to succeed its primary.
func (m *Machine) whyElected() string {
	p := m.self.Primary
	why := fmt.Sprintf("%d of %d votes", m.votes, m.quorum.Voters.Count())
	if m.mfEnd != 0 {
		why = "on request, " + why
	} else if heard := max(p.PongRecv, p.DataRecv); heard != 0 {
		why = fmt.Sprintf("the primary was silent for %.1f s, ", float64(m.env.Since(heard))/1000) + why
	}
	behind := uint64(0)
	for _, r := range p.Replicas {
		if r != m.self {
			behind = max(behind, r.Offset)
		}
	}
	if own := m.env.Local.ReplOffset; len(p.Replicas) > 1 && own > behind {
		why += fmt.Sprintf(", %d bytes ahead of the other replicas", own-behind)
	}
	return why
}

// schedule sets the time of a new election.
func (m *Machine) schedule(manual bool) {
	now := m.env.Now.Mono
	clear(m.votedBy)
	m.votes = 0
	m.authSent, m.authQuorum = false, 0
	m.authFrom, m.authWait = now, m.env.Cfg.ElectionDelay
	if m.env.Cfg.ElectionJitter > 0 {
		m.authWait += model.Millis(m.env.Intn(int(m.env.Cfg.ElectionJitter)))
	}
	if manual {
		m.authTime, m.authRank, m.authPRank = now, 0, 0
	} else {
		m.followRanks()
	}
	m.out.LogEvent(model.Event{Level: model.LevelInfo, What: "election scheduled", Slot: -1,
		Info: fmt.Sprintf("delayMs=%d rank=%d failedPrimaryRank=%d offset=%d", m.authTime-now, m.authRank, m.authPRank, m.env.Local.ReplOffset)}, m.self.Primary)
	for _, r := range m.self.Primary.Replicas {
		if r != m.self {
			m.members.Gossip.SendGossip(r.Out, model.TypePong)
		}
	}
}

// followRanks sets the time of an election that has not begun, by what is now known about
// the siblings and other shards.
func (m *Machine) followRanks() {
	rank, slow := m.rank()
	m.authRank, m.authPRank = rank, m.failedPrimaryRank()
	wait := m.authWait + model.Millis(rank)*m.env.Cfg.RankDelay + model.Millis(m.authPRank)*m.env.Cfg.FailedPrimaryRankDelay
	if slow {
		wait = max(wait, m.env.Cfg.ElectionDelay+model.Millis(rank)*slowRankDelay)
	}
	if m.newcomer() {
		wait += newcomerDelay
	}
	if m.foremost() {
		wait = 0
	}
	m.authTime = max(m.authFrom+wait, m.siblingUntil)
}

// noteCandidate gives a sibling with at least as much data the time to finish its election. If votes take
// longer than the delay for a rank, both would otherwise win, and the second would undo the writes of
// the first. A sibling that keeps losing gets that time only now and then.
func (m *Machine) noteCandidate(r *node, request *model.Message) {
	const restTimeouts = 8
	timeout, _ := m.env.VoteTimeout(0)
	if p := m.self.Primary; p != nil && r.Primary == p && request.MFlags&model.MFlagForceAck == 0 &&
		m.fitness.Ranking.Compare(r, m.self) >= 0 && m.env.Since(m.siblingUntil) > restTimeouts*timeout {
		m.siblingUntil = m.env.Now.Mono + min(timeout, maxSiblingWait)
	}
}

// maxSiblingWait limits that time where an election lasts for two node timeouts.
const maxSiblingWait model.Millis = 2000

// foremost reports whether no sibling can have more data, so that there is nothing to wait
// for: all siblings know that the primary has failed, and have sent their last offset along
// with that.
func (m *Machine) foremost() bool {
	if !m.env.Cfg.EarlyElection || m.mfEnd != 0 || m.authRank != 0 || m.authPRank != 0 || m.newcomer() {
		return false
	}
	for _, r := range m.self.Primary.Replicas {
		if r != m.self && !r.Is(model.FlagPrimaryFail) {
			return false
		}
	}
	// Voters have one vote for each epoch, so shards that fail together take turns.
	return !slices.ContainsFunc(m.nodes.All, func(n *node) bool {
		return n.IsPFail() && n.ServesSlots() && len(n.Replicas) > 0 && n.Shard.Less(m.self.Shard)
	})
}

// rank returns the number of siblings that should stand for election first. slow says that
// one of them may wait as long as Redis does, whatever the node timeout. That is so if it
// has not said that its primary has failed, which Valkey from 9.1 on does as soon as it
// knows.
func (m *Machine) rank() (rank int, slow bool) {
	for _, r := range m.self.Primary.Replicas {
		if r == m.self || r.Is(model.FlagNoFailover) {
			continue
		}
		// Redis, which has no light messages, lets replicas with equal offsets stand at the
		// same time.
		winsTie := r.Is(model.FlagLightPubSub) && r.ID.Less(m.self.ID)
		if sick := m.self.Health.Any(model.HealthCannotServe); sick != r.Health.Any(model.HealthCannotServe) {
			winsTie = sick
		}
		if order := m.fitness.Ranking.Compare(r, m.self); order > 0 || (order == 0 && winsTie) {
			rank++
			slow = slow || !r.Is(model.FlagPrimaryFail)
		}
	}
	if m.fitness.Ranking.GoesLast() {
		// A sibling that goes by the offsets may rank last, and then waits for up to one more second.
		return rank + len(m.self.Primary.Replicas) + 1, true
	}
	return rank, slow
}

// failedPrimaryRank returns the number of failed shards whose replicas should stand first.
func (m *Machine) failedPrimaryRank() int {
	limit := m.env.Cfg.NodeTimeout * model.Millis(m.env.Cfg.ReplicaValidityFactor)
	rank := 0
	for _, n := range m.nodes.All {
		if n.IsFail() && n.ServesSlots() && len(n.Replicas) > 0 && n.Shard.Less(m.self.Shard) &&
			(limit == 0 || m.env.Since(n.FailTime) <= limit) {
			rank++
		}
	}
	return rank
}

// askForVotes begins the election. Only a failover that an operator or the primary itself has
// asked for sets FORCEACK. In any other
// the voters must judge for themselves whether the primary has failed: this replica's FAIL may be
// outdated, after a pause or a start from an old nodes.conf.
func (m *Machine) askForVotes(manual bool) {
	m.nodes.NewEpoch()
	m.authEpoch, m.authAgain = m.nodes.CurrentEpoch(), 0
	m.authFirst = cmp.Or(m.authFirst, m.authEpoch)
	m.reserveOwnVote()
	m.out.ViewChanged = true
	msg := m.links.Header(model.TypeAuthRequest)
	started := model.Event{Level: model.LevelInfo, What: "election started", Epoch: m.authEpoch, Slot: -1}
	if manual {
		msg.MFlags |= model.MFlagForceAck
		if m.mfSilentFrom != 0 && !m.mfHasOffs {
			msg.MFlags |= model.MFlagIfSilent
		}
	} else if m.foremost() {
		m.authAgain, started.Info = m.env.Now.Mono+model.TickPeriod, model.EarlyElectionInfo
	}
	if m.env.Cfg.SafeWrites {
		m.safe.Candidate.Stand(m.mfEpoch)
	}
	m.links.Broadcast(msg)
	m.authSent = true
	m.authQuorum = m.quorum.Voters.Quorum()
	m.out.Save(true)
	m.out.Todo |= step.TodoState
	m.out.LogEvent(started, m.self.Primary)
}

// askAgain repeats the request of an early election, once, to the voters that have not
// answered. The first request may have overtaken the FAIL message on its way to them.
func (m *Machine) askAgain() {
	if m.authAgain == 0 || m.env.Now.Mono < m.authAgain || m.nodes.CurrentEpoch() != m.authEpoch {
		return
	}
	m.authAgain = 0
	msg := m.links.Header(model.TypeAuthRequest)
	for _, n := range m.nodes.All {
		if _, voted := m.votedBy[n]; !voted && m.quorum.Voters.IsVoter(n) && n != m.self.Primary {
			m.links.Send(n.Out, msg)
		}
	}
	m.out.Save(true) // the first request was held back if its save failed, and so must this one be
}

// stall notes why the failover does not go on. It logs the reason when it changes, and
// otherwise every ten seconds at most.
func (m *Machine) stall(reason string) { m.stallUntil(reasons.None, reason, "") }

// stallUntil is stall for a reason that lasts until the primary returns, or until an operator
// sends CLUSTER FAILOVER. The log recommends option, unless that is "".
func (m *Machine) stallUntil(code reasons.Code, reason, option string) {
	if m.stalled == reason && m.env.Since(m.stalledLog) < 10000 {
		return
	}
	m.stalled, m.stalledLog = reason, m.env.Now.Mono
	info := fmt.Sprintf("votes=%d quorum=%d", m.votes, max(m.quorum.Voters.Quorum(), m.authQuorum))
	if option != "" {
		info = "restart the primary, or send CLUSTER FAILOVER " + option + " to this replica to promote it with the data that it has"
	}
	m.out.LogEvent(model.Event{Level: model.LevelInfo, What: "failover not possible yet: " + reason, Slot: -1, Info: info, Code: code}, m.self.Primary)
}

// vote answers a request for a vote.
func (m *Machine) vote(r *node, msg *model.Message) {
	deny := func(why string, e model.Event) {
		e.Level, e.What = model.LevelInfo, "vote refused: "+why
		if e.Epoch == 0 {
			e.Epoch, e.Slot = msg.CurrentEpoch, -1
		}
		m.out.LogEvent(e, r)
	}
	if !m.quorum.Voters.MayVote() || !m.quorum.Voters.SameVoters(msg) || m.safe.Voter.AbstainsFor(r) {
		return
	}
	if !msg.ReplicaOf.IsZero() && (r.Primary == nil || r.Primary.ID != msg.ReplicaOf) && m.takeRole(r, msg) {
		// It became a replica so recently that no PING has said so yet, but this header
		// does. Without this, nobody might vote for the replica with the most data.
		deny("its view of its shard is stale", model.Event{})
		return
	}
	p := r.Primary
	switch {
	case msg.CurrentEpoch < m.nodes.CurrentEpoch():
		deny("its epoch is older than ours", model.Event{})
		return
	case m.nodes.LastVoteEpoch == m.nodes.CurrentEpoch():
		deny("already voted in this epoch", model.Event{})
		return
	case r.IsPrimary():
		deny("it is a primary", model.Event{})
		return
	case p == nil:
		deny("its primary is unknown", model.Event{})
		return
	case !p.IsFail() && !m.recovery.HasResigned(p) && msg.MFlags&model.MFlagForceAck == 0:
		deny("its primary is up", model.Event{})
		return
	case m.hearsPrimary(p, msg):
		deny("this node still hears its primary", model.Event{})
		return
	case m.env.Cfg.VoteSpacing && !m.env.Cfg.SafeWrites && m.env.Since(p.Voted) < voteSpacingTimeouts*m.env.Cfg.NodeTimeout:
		deny("voted about this primary not long ago", model.Event{})
		return
	}
	if m.env.Cfg.SafeWrites && msg.Slots.Empty() && m.nodes.SuccessorOf(p) != nil { // it would lead the shard without its slots
		deny("its primary has been replaced", model.Event{})
		return
	}
	if why := m.safe.Voter.RefuseVote(r, p); why != "" {
		deny(why, model.Event{})
		m.safe.Voter.TellLater(p)
		return
	}
	if !m.env.Cfg.SafeWrites && msg.Slots.Empty() && p.SlotCount > 0 && p.ConfigEpoch > msg.ConfigEpoch { // it would leave them with the failed node
		deny("it has not heard of its primary's first slots", model.Event{})
		m.slots.Claims.SendUpdate(r.Out, p)
		return
	}
	for run := range m.slots.Table.Runs(msg.Slots) {
		if !m.slots.Claims.Newer(run, msg.ConfigEpoch) {
			continue
		}
		owner := run.Owner
		deny("it claims a slot that has a newer owner", model.Event{
			Slot: run.First, Epoch: owner.ConfigEpoch, Other: owner.ID,
			Info: fmt.Sprintf("requestEpoch=%d", msg.ConfigEpoch)})
		m.slots.Claims.SendUpdate(r.Out, owner)
		return
	}
	m.nodes.LastVoteEpoch = m.nodes.CurrentEpoch()
	m.safe.Voter.NoteVote(p, m.nodes.CurrentEpoch())
	m.out.ViewChanged = true
	p.Voted = m.env.Now.Mono
	m.out.Save(true)
	m.safe.Voter.TellRecords(r.Out)
	m.links.Send(r.Out, m.links.Header(model.TypeAuthAck))
	m.out.LogEvent(model.Event{Level: model.LevelInfo, What: "vote granted", Epoch: m.nodes.CurrentEpoch(), Slot: -1, Other: p.ID}, r)
}

// countVote counts a vote (an ACK).
func (m *Machine) countVote(sender *node, msg *model.Message) {
	if m.authFirst != 0 && msg.CurrentEpoch >= m.authFirst && (msg.CurrentEpoch < m.authEpoch || !m.authSent) && m.authLost > 0 {
		m.slowVotes = true
	}
	if m.authSent && !m.quorum.Voters.Listed() && !m.quorum.Voters.IsVoter(sender) && msg.ReplicaOf.IsZero() && !msg.Slots.Empty() {
		// It has been promoted so recently that no PING has said so yet, but this header does. It
		// votes only once, and Redis then refuses to vote again for two node timeouts.
		m.takeRole(sender, msg)
		m.slots.Claims.Claim(sender, msg.ConfigEpoch, msg.Slots)
		for earlier := range m.votedBy {
			if earlier.Shard == sender.Shard {
				return // its predecessor has cast the shard's vote
			}
		}
	}
	if !m.authSent || m.authTime == 0 || !m.quorum.Voters.IsVoter(sender) || !m.quorum.Voters.SameVoters(msg) || msg.CurrentEpoch < m.authEpoch {
		return
	}
	if _, counted := m.votedBy[sender]; counted && m.env.Cfg.VoteOnceGuard {
		return
	}
	m.votedBy[sender] = struct{}{}
	m.votes++
	m.out.Todo |= step.TodoFailover
}

// primaryIsBack ends the election about a primary that is no longer FAIL.
func (m *Machine) primaryIsBack() {
	if m.env.Cfg.FreshElection && !m.manualReady() {
		m.cancelElection() // its next failure needs a new election
	}
}

// cancelElection ends the election that self stands in or has scheduled.
func (m *Machine) cancelElection() { m.authTime, m.authSent = 0, false }

// reserveOwnVote keeps the vote of a candidate that is a listed voter for itself.
func (m *Machine) reserveOwnVote() {
	if m.ownVote = m.quorum.Voters.Listed() && m.quorum.Voters.MayVote(); m.ownVote {
		m.nodes.LastVoteEpoch = m.authEpoch
	}
}

// ownVoteCounts reports whether self may now give itself the vote that it has reserved. The vote is
// cast only if it decides the election, so a lost election leaves the primary's term alone.
func (m *Machine) ownVoteCounts() bool {
	return m.ownVote && m.quorum.Voters.MayVote() && m.nodes.LastVoteEpoch == m.authEpoch && m.safe.Voter.RefuseVote(m.self, m.self.Primary) == ""
}

// newcomer reports whether self is a replica without data that may not know its siblings yet.
func (m *Machine) newcomer() bool {
	return m.env.Local.ReplOffset == 0 && (!m.members.Watch.Active() || m.env.Since(m.followedAt) < m.env.Cfg.NodeTimeout)
}
