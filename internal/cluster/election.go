package cluster

import (
	"cmp"
	"fmt"
	"slices"
)

// election is what self remembers about the election that it stands in.
type election struct {
	authTime   Millis // when the request goes out; 0 = no election
	authFrom   Millis // when the election was scheduled
	authWait   Millis // the part of the wait that does not depend on ranks
	authSent   bool
	authEpoch  uint64
	authRank   int
	authPRank  int    // failed-primary rank
	authQuorum int    // set at the request: if the table shrinks later, that makes no winner
	authAgain  Millis // when an early request is repeated; 0 = it is not
	authFirst  uint64 // epoch of the first election about this failure; 0 = there was none
	authLost   int    // elections about this failure that expired
	slowVotes  bool   // a vote for one of them arrived too late
	votedBy    map[*node]struct{}
	ownVote    bool // self is a listed voter, and has kept its vote in authEpoch for itself
	votes      int
	stalled    string // why no failover happens, for the log
	stalledLog Millis
}

// voteTimeout returns how long an election may wait for votes, and the time from one
// election to the next, after lost elections in a row. A new election discards the votes
// that are still on their way, so the fast retry doubles its wait each time, until it waits
// as long as Redis does.
func (m *Machine) voteTimeout(lost int) (timeout, retry Millis) {
	longest := max(2*m.cfg.NodeTimeout, minVoteTimeout)
	if !m.cfg.RetryWithinTimeout {
		return longest, 2 * longest
	}
	timeout = min(max(m.cfg.NodeTimeout/4, minFastRetry), maxFastRetry)
	timeout = min(timeout<<min(lost, maxBackoffs), longest)
	return timeout, timeout
}

// resetBackoff makes the next election the first one about a failure.
func (m *Machine) resetBackoff() { m.authFirst, m.authLost, m.slowVotes = 0, 0, false }

// manualReady reports whether a manual failover may go ahead. If it relies on the primary's
// pause, it must end before the primary resumes, whose clock may run faster.
func (m *Machine) manualReady() bool {
	return m.mfEnd != 0 && m.mfCanStart &&
		(!m.mfHasOffs || m.now.Mono <= m.mfEnd-m.cfg.ManualFailoverTimeout/manualMarginPart)
}

// dataAge returns how old this replica's data is.
func (m *Machine) dataAge() Millis {
	if m.local.PrimaryLinkAge < 0 {
		return 1 << 60
	}
	age := (m.local.PrimaryLinkAge + m.now.Mono - m.localAt) / 1000 * 1000
	if age > m.cfg.NodeTimeout {
		age -= m.cfg.NodeTimeout
	}
	return age
}

// failoverStep runs a replica's election. Each time it returns without a change of state,
// it waits for the next tick, a vote, or news.
func (m *Machine) failoverStep() {
	s, now, manual := m.self, m.now.Mono, m.manualReady()
	p := s.primary
	if !s.isReplica() || p == nil || (!p.isFail() && !manual) ||
		((m.cfg.ReplicaNoFailover || m.cfg.ModuleNoFailover) && !manual) || (!m.cfg.SlotlessFailover && p.slotCount == 0 && (!m.cfg.SafeWrites || m.idle()) && !(manual && m.cfg.keys() > 0)) {
		m.stalled = ""
		m.resetBackoff()
		m.speak()
		return
	}
	timeout, retry := m.voteTimeout(m.authLost)
	if m.slowVotes {
		timeout, retry = m.voteTimeout(maxBackoffs)
	}
	age := m.since(m.authTime)
	if (m.local.Unsynced || m.needsFullSync) && m.cfg.SyncGuard {
		m.stallUntil("no complete data of this shard", "TAKEOVER")
		return
	}
	if m.local.MissedWrites && m.cfg.SyncGuard && !manual {
		m.stallUntil("this replica has missed writes of its primary", "FORCE")
		return
	}
	if why := m.mayStand(); why != "" {
		m.stall(why)
		return
	}
	if m.restart != nil && !m.mfHasOffs && !m.compared(m.restart.began) {
		m.stall("comparing the loaded data with the other nodes of the shard")
		return
	}
	if f := m.cfg.ReplicaValidityFactor; f > 0 && !manual && !m.inSet() {
		if m.dataAge() > m.cfg.ReplPingPeriod+m.cfg.NodeTimeout*Millis(f) {
			m.stallUntil("data too old", "FORCE")
			return
		}
	}
	if !manual && !m.authSent && m.listed() && m.since(p.voted) < timeout {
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
	needed := max(m.quorum(), m.authQuorum)
	if m.votes == needed-1 && m.ownVoteCounts() {
		m.votes++
		m.noteVoteIn(p, m.authEpoch)
	}
	if m.votes < needed {
		m.askAgain()
		m.stall("waiting for votes")
		return
	}
	m.eventX(Event{Level: LevelInfo, What: "election won", Epoch: m.authEpoch, Slot: -1, Info: m.whyElected()}, p)
	if s.configEpoch < m.authEpoch {
		m.setOwnEpoch(m.authEpoch)
	}
	term := m.authEpoch
	m.promote()
	if !m.listed() {
		m.holdVotes()
	}
	m.former = p
	m.beginTerm(term)
}

// whyElected returns, for the log, why self is about to succeed its primary.
func (m *Machine) whyElected() string {
	p := m.self.primary
	why := fmt.Sprintf("%d of %d votes", m.votes, m.voterCount())
	if m.mfEnd != 0 {
		why = "on request, " + why
	} else if p.pongRecv != 0 {
		why = fmt.Sprintf("the primary was silent for %.1f s, ", float64(m.since(p.pongRecv))/1000) + why
	}
	behind := uint64(0)
	for _, r := range p.replicas {
		if r != m.self {
			behind = max(behind, r.offset)
		}
	}
	if own := m.local.ReplOffset; len(p.replicas) > 1 && own > behind {
		why += fmt.Sprintf(", %d bytes ahead of the other replicas", own-behind)
	}
	return why
}

// schedule sets the time of a new election.
func (m *Machine) schedule(manual bool) {
	now := m.now.Mono
	clear(m.votedBy)
	m.votes = 0
	m.authSent, m.authQuorum = false, 0
	m.authFrom, m.authWait = now, m.cfg.ElectionDelay
	if m.cfg.ElectionJitter > 0 {
		m.authWait += Millis(m.intn(int(m.cfg.ElectionJitter)))
	}
	if manual {
		m.authTime, m.authRank, m.authPRank = now, 0, 0
	} else {
		m.followRanks()
	}
	m.eventX(Event{Level: LevelInfo, What: "election scheduled", Slot: -1,
		Info: fmt.Sprintf("delayMs=%d rank=%d failedPrimaryRank=%d offset=%d", m.authTime-now, m.authRank, m.authPRank, m.local.ReplOffset)}, m.self.primary)
	for _, r := range m.self.primary.replicas {
		if r != m.self {
			m.sendGossip(r.out, TypePong)
		}
	}
}

// followRanks sets the time of an election that has not begun, by what is now known about
// the siblings and other shards.
func (m *Machine) followRanks() {
	rank, slow := m.rank()
	m.authRank, m.authPRank = rank, m.failedPrimaryRank()
	wait := m.authWait + Millis(rank)*m.cfg.RankDelay + Millis(m.authPRank)*m.cfg.FailedPrimaryRankDelay
	if slow {
		wait = max(wait, m.cfg.ElectionDelay+Millis(rank)*slowRankDelay)
	}
	if m.newcomer() {
		wait += newcomerDelay
	}
	if m.foremost() {
		wait = 0
	}
	m.authTime = m.authFrom + wait
}

// foremost reports whether no sibling can have more data, so that there is nothing to wait
// for: all siblings know that the primary has failed, and have sent their last offset along
// with that.
func (m *Machine) foremost() bool {
	if !m.cfg.EarlyElection || m.mfEnd != 0 || m.authRank != 0 || m.authPRank != 0 || m.newcomer() {
		return false
	}
	for _, r := range m.self.primary.replicas {
		if r != m.self && !r.is(FlagPrimaryFail) {
			return false
		}
	}
	// Voters have one vote for each epoch, so shards that fail together take turns.
	return !slices.ContainsFunc(m.nodes, func(n *node) bool {
		return n.isPFail() && n.servesSlots() && len(n.replicas) > 0 && n.shard.Less(m.self.shard)
	})
}

// rank returns the number of siblings that should stand for election first. slow says that
// one of them may wait as long as Redis does, whatever the node timeout. That is so if it
// has not said that its primary has failed, which Valkey from 9.1 on does as soon as it
// knows.
func (m *Machine) rank() (rank int, slow bool) {
	for _, r := range m.self.primary.replicas {
		if r == m.self || r.is(FlagNoFailover) {
			continue
		}
		// Redis, which has no light messages, lets replicas with equal offsets stand at the
		// same time.
		if r.offset > m.local.ReplOffset || r.offset == m.local.ReplOffset && r.is(FlagLightPubSub) && r.id.Less(m.self.id) {
			rank++
			slow = slow || !r.is(FlagPrimaryFail)
		}
	}
	return rank, slow
}

// failedPrimaryRank returns the number of failed shards whose replicas should stand first.
func (m *Machine) failedPrimaryRank() int {
	limit := m.cfg.NodeTimeout * Millis(m.cfg.ReplicaValidityFactor)
	rank := 0
	for _, n := range m.nodes {
		if n.isFail() && n.servesSlots() && len(n.replicas) > 0 && n.shard.Less(m.self.shard) &&
			(limit == 0 || m.since(n.failTime) <= limit) {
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
	m.currentEpoch++
	m.authEpoch, m.authAgain = m.currentEpoch, 0
	m.authFirst = cmp.Or(m.authFirst, m.authEpoch)
	m.reserveOwnVote()
	m.viewChanged = true
	msg := m.header(TypeAuthRequest)
	started := Event{Level: LevelInfo, What: "election started", Epoch: m.authEpoch, Slot: -1}
	if manual {
		msg.MFlags |= MFlagForceAck
	} else if m.foremost() {
		m.authAgain, started.Info = m.now.Mono+TickPeriod, EarlyElectionInfo
	}
	if m.cfg.SafeWrites {
		m.fallSilent()
		m.tellRelease()
	}
	m.broadcast(msg)
	m.authSent = true
	m.authQuorum = m.quorum()
	m.save(true)
	m.todo |= todoState
	m.eventX(started, m.self.primary)
}

// EarlyElectionInfo is the Info of the event "election started" when the election began
// without a delay.
const EarlyElectionInfo = "no other replica has more data"

// askAgain repeats the request of an early election, once, to the voters that have not
// answered. The first request may have overtaken the FAIL message on its way to them.
func (m *Machine) askAgain() {
	if m.authAgain == 0 || m.now.Mono < m.authAgain || m.currentEpoch != m.authEpoch {
		return
	}
	m.authAgain = 0
	msg := m.header(TypeAuthRequest)
	for _, n := range m.nodes {
		if _, voted := m.votedBy[n]; !voted && m.isVoter(n) && n != m.self.primary {
			m.send(n.out, msg)
		}
	}
	m.save(true) // the first request was held back if its save failed, and so must this one be
}

// stall notes why the failover does not go on. It logs the reason when it changes, and
// otherwise every ten seconds at most.
func (m *Machine) stall(reason string) { m.stallUntil(reason, "") }

// stallUntil is stall for a reason that lasts until the primary returns, or until an operator
// sends CLUSTER FAILOVER with the given option.
func (m *Machine) stallUntil(reason, option string) {
	if m.stalled == reason && m.since(m.stalledLog) < 10000 {
		return
	}
	m.stalled, m.stalledLog = reason, m.now.Mono
	info := fmt.Sprintf("votes=%d quorum=%d", m.votes, max(m.quorum(), m.authQuorum))
	if option != "" {
		info = "restart the primary, or send CLUSTER FAILOVER " + option + " to this replica to promote it with the data that it has"
	}
	m.eventX(Event{Level: LevelInfo, What: "failover not possible yet: " + reason, Slot: -1, Info: info}, m.self.primary)
}

// vote answers a request for a vote.
func (m *Machine) vote(r *node, msg *Message) {
	deny := func(why string, e Event) {
		e.Level, e.What = LevelInfo, "vote refused: "+why
		if e.Epoch == 0 {
			e.Epoch, e.Slot = msg.CurrentEpoch, -1
		}
		m.eventX(e, r)
	}
	if !m.mayVote() || !m.sameVoters(msg) || m.seatLeaves(r.shard) || m.seatDoubted() && r.primary != m.self {
		return
	}
	if !msg.ReplicaOf.IsZero() && (r.primary == nil || r.primary.id != msg.ReplicaOf) && m.takeRole(r, msg) {
		// It became a replica so recently that no PING has said so yet, but this header
		// does. Without this, nobody might vote for the replica with the most data.
		deny("its view of its shard is stale", Event{})
		return
	}
	p := r.primary
	switch {
	case msg.CurrentEpoch < m.currentEpoch:
		deny("its epoch is older than ours", Event{})
		return
	case m.lastVoteEpoch == m.currentEpoch:
		deny("already voted in this epoch", Event{})
		return
	case r.isPrimary():
		deny("it is a primary", Event{})
		return
	case p == nil:
		deny("its primary is unknown", Event{})
		return
	case !p.isFail() && !m.hasResigned(p) && msg.MFlags&MFlagForceAck == 0:
		deny("its primary is up", Event{})
		return
	case m.cfg.VoteSpacing && !m.cfg.SafeWrites && m.since(p.voted) < voteSpacingTimeouts*m.cfg.NodeTimeout:
		deny("voted about this primary not long ago", Event{})
		return
	}
	if m.cfg.SafeWrites && msg.Slots.Empty() && m.successorOf(p) != nil { // it would lead the shard without its slots
		deny("its primary has been replaced", Event{})
		return
	}
	if why := m.refuseVote(r, p); why != "" {
		deny(why, Event{})
		m.tellLater(p)
		return
	}
	for run := range m.runs(msg.Slots) {
		if !m.newer(run, msg.ConfigEpoch) {
			continue
		}
		owner := run.owner
		deny("it claims a slot that has a newer owner", Event{
			Slot: run.first, Epoch: owner.configEpoch, Other: owner.id,
			Info: fmt.Sprintf("requestEpoch=%d", msg.ConfigEpoch)})
		m.sendUpdate(r.out, owner)
		return
	}
	m.lastVoteEpoch = m.currentEpoch
	m.noteVote(p)
	m.viewChanged = true
	p.voted = m.now.Mono
	m.save(true)
	m.tellRecords(r)
	m.send(r.out, m.header(TypeAuthAck))
	m.eventX(Event{Level: LevelInfo, What: "vote granted", Epoch: m.currentEpoch, Slot: -1, Other: p.id}, r)
}

// countVote counts a vote (an ACK).
func (m *Machine) countVote(sender *node, msg *Message) {
	if m.authFirst != 0 && msg.CurrentEpoch >= m.authFirst && (msg.CurrentEpoch < m.authEpoch || !m.authSent) && m.authLost > 0 {
		m.slowVotes = true
	}
	if m.authSent && !m.listed() && !m.isVoter(sender) && msg.ReplicaOf.IsZero() && !msg.Slots.Empty() {
		// It has been promoted so recently that no PING has said so yet, but this header does. It
		// votes only once, and Redis then refuses to vote again for two node timeouts.
		m.takeRole(sender, msg)
		m.claim(sender, msg.ConfigEpoch, msg.Slots)
		for earlier := range m.votedBy {
			if earlier.shard == sender.shard {
				return // its predecessor has cast the shard's vote
			}
		}
	}
	if !m.authSent || m.authTime == 0 || !m.isVoter(sender) || !m.sameVoters(msg) || msg.CurrentEpoch < m.authEpoch {
		return
	}
	if _, counted := m.votedBy[sender]; counted && m.cfg.VoteOnceGuard {
		return
	}
	m.votedBy[sender] = struct{}{}
	m.votes++
	m.todo |= todoFailover
}
