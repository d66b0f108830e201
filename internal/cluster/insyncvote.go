package cluster

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
)

// What voters and candidates do for safe writes (insync.go).

// Flaw is a broken rule of safe writes.
type Flaw uint8

// The flaws.
const (
	FlawVote   Flaw = 1 + iota // voters vote for nodes that are no members
	FlawRecord                 // a set counts before a majority has recorded it
	FlawMove                   // slots are taken before the source has given them
)

// refuseVote returns why self must not vote for r, to lead the shard of p, "" if it may as far
// as safe writes are concerned.
func (m *Machine) refuseVote(r, p *node) string {
	if !m.cfg.SafeWrites || m.loose() || m.cfg.Flaw == FlawVote {
		return ""
	}
	set := m.records.of(&p.shard).set
	switch {
	case set == nil && r != p && m.since(m.firstEval) < 2*m.cfg.NodeTimeout:
		return "its shard's in-sync set is not known yet"
	case set != nil && !set.has(r.id):
		return "it is not in its shard's in-sync set"
	case p == m.self && r != p && m.holdsLead(), m.leadsInPlaceOf(p) && m.holdsLead():
		return "this node leads that shard"
	case set == nil && m.leases[p.shard] > m.now.Mono && r != p,
		set != nil && m.leases[p.shard] > m.now.Mono && m.freed[p.shard] != set.Term && set.Leader != r.id:
		return "its primary may still serve"
	}
	return ""
}

// leadsInPlaceOf reports whether self is a listed voter that has succeeded p.
func (m *Machine) leadsInPlaceOf(p *node) bool {
	return m.listed() && p != m.self && p.shard == m.self.shard && m.lead.term != 0
}

// noteVote notes a vote about p's shard in the current epoch.
func (m *Machine) noteVote(p *node) { m.noteVoteIn(p, m.currentEpoch) }

func (m *Machine) noteVoteIn(p *node, epoch uint64) {
	if !m.cfg.SafeWrites {
		return
	}
	r := m.records.of(&p.shard)
	r.vote = max(r.vote, epoch)
	m.records.set(p.shard, r)
	delete(m.leases, p.shard)
	if p == m.self && m.lead.asked != epoch || m.leadsInPlaceOf(p) {
		m.resign() // also from what it asked for earlier
	}
}

// mayStand returns why self must not stand for election, "" if it may.
func (m *Machine) mayStand() string {
	if !m.cfg.SafeWrites || m.cfg.Flaw == FlawVote || m.called && m.mfEnd != 0 {
		return ""
	}
	if set := m.ownSet(); set != nil && !slices.Contains(set.Members, Member{m.self.id, m.life}) {
		return "not in the in-sync set"
	}
	return ""
}

// fallSilent ends self's word to its primary, before anybody hears that self stands for
// election.
func (m *Machine) fallSilent() {
	m.silent, m.out.Silence = true, 1
}

// tellRelease tells the voters if self's primary serves nobody until a manual failover is
// over. If it serves again, it does so in another term, whose epoch is greater.
func (m *Machine) tellRelease() {
	set := m.ownSet()
	if set == nil || set.Term > m.mfEpoch {
		return
	}
	msg := m.safeMessage(safeRelease, binary.BigEndian.AppendUint64(bytes.Clone(set.Shard[:]), set.Term))
	for _, n := range m.nodes {
		if m.isVoter(n) {
			m.send(n.out, msg)
		}
	}
	if m.listed() {
		m.release(set.Shard, set.Term)
	}
}

// release notes that the leader of a term has given up its lease.
func (m *Machine) release(shard NodeID, term uint64) {
	if m.freed == nil {
		m.freed = map[NodeID]uint64{}
	}
	m.freed[shard] = term
}

// speak gives up an election that was not won, so that self may confirm to its primary again.
func (m *Machine) speak() {
	if !m.silent || !m.self.isReplica() {
		return
	}
	m.silent, m.out.Silence = false, -1
	m.authTime, m.authSent = 0, false // votes that are still on their way do not count
	clear(m.votedBy)
	m.votes = 0
}

// hearSet records a set that a leader tells, if it may follow what is known, and answers.
func (m *Machine) hearSet(sender *node, set *InSync, request []byte, sameVoters bool) {
	length := Millis(binary.BigEndian.Uint64(request) >> leaseShift)
	if sender == m.self.primary && m.oldPrimary != (length == 0) {
		m.oldPrimary, m.viewChanged = length == 0, true
	}
	if sender.isPrimary() {
		m.takeShard(sender, set.Shard) // it may not have told yet
	}
	if !sameVoters || m.abstaining() || m.seatLeaves(set.Shard) || m.seatDoubted() && set.Shard != m.self.shard {
		m.abstain(sender)
		return
	}
	r := m.records.of(&set.Shard)
	known := r.set
	same := set.is(known)
	if !same && !r.follows(set) || r.vote > set.Term {
		if m.isVoter(m.self) {
			if set.widens(known) {
				// It does not count, but its members may be elected: they have all of its term. The vote
				// may have gone to a process of the leader that was dead by then.
				m.keep(set)
				known = set
			}
			m.send(sender.out, m.safeMessage(safeRefused, appendInSync(binary.BigEndian.AppendUint64(nil, r.vote), known)))
		} else if sender == m.self.primary && r.follows(set) {
			m.keep(set) // a vote that came to nothing must not keep a replica from knowing that it is a member
		}
		return
	}
	if !same {
		m.keep(set)
		if set.Shard == m.self.shard && m.lead.term != 0 {
			m.resign() // or it would outbid its successor's claim until the lease is over
		}
	}
	if !m.isVoter(m.self) && (set.Settled || m.listed() || m.self.shard != set.Shard) {
		return // only a former primary has to answer, to its successor's first set
	}
	if m.local.Unsaved {
		m.abstain(sender)
		return
	}
	m.giveLease(set.Shard, cmp.Or(length, min(m.cfg.NodeTimeout, MaxLease)))
	b := append(make([]byte, 0, 64), set.Shard[:]...)
	b = binary.BigEndian.AppendUint64(b, set.Term)
	b = binary.BigEndian.AppendUint64(b, set.Number)
	m.send(sender.out, m.safeMessage(safeRecorded, append(b, request...)))
}

// giveLease promises not to vote about a shard for a time. nodes.conf has only the longest such
// time, for which a restarted node votes about no shard.
func (m *Machine) giveLease(shard NodeID, length Millis) {
	m.extendLease(shard, length)
	if length >= m.longestLease || m.since(m.longestLeaseAt) > m.longestLease {
		if length != m.longestLease {
			m.save(true)
		}
		m.longestLease, m.longestLeaseAt = length, m.now.Mono
	}
}

func (m *Machine) extendLease(shard NodeID, length Millis) {
	if m.leases == nil {
		m.leases = map[NodeID]Millis{}
	}
	m.leases[shard] = max(m.leases[shard], m.now.Mono+length)
}

// follows reports whether a set may take the place of what is recorded.
func (r *record) follows(set *InSync) bool {
	known := r.set
	switch {
	case known == nil:
		return true
	case set.rivals(known):
		return set.Settled && set.Leader.Less(known.Leader)
	case set.Term <= known.Term:
		return set.after(known)
	}
	return set.Settled || !slices.ContainsFunc(set.Members, func(o Member) bool { return !known.has(o.ID) })
}

// hearOutdated lets the owner of a shard's slots count as a member of a set that is without it. It has
// led the shard since, or has found that none of the members has the data any more.
func (m *Machine) hearOutdated(p *node, set *InSync) {
	known := m.records.of(&p.shard).set
	if set.is(known) && !known.has(p.id) && p.servesSlots() && m.leases[p.shard] <= m.now.Mono {
		wider := *known
		wider.Members = append(slices.Clone(known.Members), Member{ID: p.id})
		m.keep(&wider)
	}
}

// tellRecords sends what self has recorded to a node that it votes for.
func (m *Machine) tellRecords(to *node) {
	if !m.cfg.SafeWrites {
		return
	}
	b := appendRecords(nil, m.savedRecords(nil))
	m.send(to.out, m.safeMessage(safeKnown, binary.BigEndian.AppendUint64(b, uint64(m.longestLease))))
}

// learnOwnRecord takes a listed voter's record of self's shard, which comes with its vote. The first
// set of self's term must have no member that the voters have seen leave.
func (m *Machine) learnOwnRecord(b []byte) {
	list, _ := parseRecords(b)
	for _, c := range list {
		if c.Shard == m.self.shard && m.self.isReplica() && c.Set != nil && c.Set.after(m.ownSet()) {
			m.keep(newerSet(m.ownSet(), c.Set))
		}
	}
}

// learnRecords takes what a voter has recorded, where it is newer.
func (m *Machine) learnRecords(b []byte) {
	list, b := parseRecords(b)
	for _, c := range list {
		r := m.records.of(&c.Shard)
		if c.Set != nil && c.Set.after(r.set) {
			r.set = c.Set
		}
		r.vote = max(r.vote, c.Vote)
		m.records.set(c.Shard, r)
	}
	if len(b) == 8 { // older releases send no lease
		m.longestLease, m.longestLeaseAt = max(m.longestLease, Millis(min(binary.BigEndian.Uint64(b), MaxLease))), m.now.Mono
	}
	m.holdVotes()
	m.save(true)
}

// holdVotes makes self, which has just started or become a voter, respect leases of which it does
// not know.
func (m *Machine) holdVotes() {
	for _, c := range m.records {
		if m.self == nil || c.Shard != m.self.shard {
			m.extendLease(c.Shard, cmp.Or(m.longestLease, m.cfg.NodeTimeout))
		}
	}
}

// tellLater tells the primary of a replica that was refused a vote what is known of its shard.
func (m *Machine) tellLater(p *node) {
	if set := m.records.of(&p.shard).set; m.cfg.SafeWrites && set != nil && p != m.self {
		m.send(p.out, m.safeMessage(safeRefused, appendInSync(binary.BigEndian.AppendUint64(nil, m.records.of(&p.shard).vote), set)))
	}
}

// grantLead votes for a primary that asks to lead its own shard.
func (m *Machine) grantLead(p *node, msg *Message, epoch uint64) {
	if !m.sameVoters(msg) || m.abstaining() || m.seatLeaves(p.shard) || m.local.Unsaved {
		m.abstain(p)
		return
	}
	if !m.isVoter(m.self) || !p.isPrimary() || epoch != msg.CurrentEpoch || epoch < m.currentEpoch || m.lastVoteEpoch >= epoch {
		return
	}
	if why := m.refuseVote(p, p); why != "" {
		m.eventX(Event{Level: LevelInfo, What: "lead refused: " + why, Epoch: epoch, Slot: -1}, p)
		r := m.records.of(&p.shard)
		m.send(p.out, m.safeMessage(safeRefused, appendInSync(binary.BigEndian.AppendUint64(nil, r.vote), r.set)))
		return
	}
	m.lastVoteEpoch = epoch
	m.noteVote(p)
	m.viewChanged = true
	m.save(true)
	if !p.servesSlots() && !m.listed() { // it is about to become one
		m.tellRecords(p)
	}
	m.send(p.out, m.safeMessage(safeGrant, binary.BigEndian.AppendUint64(nil, epoch)))
}
