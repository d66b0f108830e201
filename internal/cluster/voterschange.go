package cluster

import (
	"cmp"
	"encoding/binary"
	"slices"
)

// How the voter set changes.
//
// The voters of one version agree on the next by single-decree Paxos. A voter that accepts a
// proposal abstains in the old version for ever, and answers with all that it has promised there:
// its last vote, its in-sync records and its longest lease. So when a set is chosen, a majority of
// the old voters has stopped, and the old set can decide nothing more. Whatever it did decide is
// among the promises of that majority, because any two majorities share a voter. The new set is
// announced together with these promises, and a node takes them over before it acts in it.
//
// Unlike joint consensus, this needs no quorum over two sets, which "the primaries" would make hard
// to define. The price is a round trip during which nobody votes. If the proposer dies then, each
// voter that has accepted begins a new round, which finds the accepted set and completes it.

// votersModule marks a MODULE message as one about the voter set.
const votersModule = uint64(0x65746f766e6b73) // "sknvote"

// Kinds of these messages. All but the first count only between nodes with the same version.
const (
	votersTell     uint8 = 1 + iota // the sender's set, its promises
	votersPrepare                   // round
	votersPromise                   // round, the round in which it has accepted a set or 0, that set
	votersAccept                    // round, set
	votersAccepted                  // round, promises
	votersRefused                   // the later round that the sender has joined
)

// versionShift is the number of random bits in a version.
const versionShift = 24

// voterChange is a round that self leads.
type voterChange struct {
	round     uint64
	set       VoterSet
	setRound  uint64 // in which a voter has accepted set; 0: it is self's own proposal
	accepting bool   // a majority has joined the round
	answered  []NodeID
	promises  promises // of those that have accepted
}

// promises are what voters pass on to their successors.
type promises struct {
	lastVote uint64
	lease    Millis
	records  records
}

func (m *Machine) nextVoterVersion(step uint64) uint64 {
	return (max(m.voters.Set.Version, m.voters.Retired)>>versionShift+step)<<versionShift | m.rnd.Uint64()>>(64-versionShift)
}

// postponeChange leaves time for a round to end. The random part separates rival proposers.
func (m *Machine) postponeChange() {
	timeout, _ := m.voteTimeout(0)
	m.changeAt = m.now.Mono + timeout + Millis(m.intn(int(timeout)))
}

// beginChange starts a round that proposes list, unless a voter has accepted another set.
func (m *Machine) beginChange(list []NodeID) {
	m.postponeChange()
	if m.mayDrawClusterID() { // with a list, the two sides of a partition could each draw one
		m.drawClusterID()
	}
	m.voters.Promised++ // saved before it is sent, so that self never uses a round twice
	m.save(true)
	c := &voterChange{round: m.voters.Promised, set: VoterSet{m.nextVoterVersion(1), list}}
	m.change = c
	m.tellVoters(m.votersMessage(votersPrepare, binary.BigEndian.AppendUint64(nil, c.round)))
	if m.decidesVoters() {
		m.hearPromise(m.self, m.voters.Accepted, m.voters.Next)
	}
}

// decidesVoters reports whether self takes part in the agreement on the next set.
func (m *Machine) decidesVoters() bool { return m.isVoter(m.self) && !m.retired() && !m.local.Unsaved }

func (m *Machine) tellVoters(msg *Message) {
	for _, n := range m.nodes {
		if n != m.self && m.isVoter(n) {
			m.send(n.out, msg)
		}
	}
}

// count notes a voter's answer in the present phase, and reports whether a majority has answered.
func (m *Machine) count(c *voterChange, n *node) bool {
	if !slices.Contains(c.answered, n.id) {
		c.answered = append(c.answered, n.id)
	}
	m.countVoters()
	return len(c.answered) >= m.quorum()
}

// hearPromise counts a voter that has joined self's round.
func (m *Machine) hearPromise(n *node, accepted uint64, set VoterSet) {
	c := m.change
	if accepted > c.setRound {
		c.set, c.setRound = set, accepted
	}
	if !m.count(c, n) {
		return
	}
	c.accepting, c.answered = true, nil
	m.save(true)
	m.tellVoters(m.votersMessage(votersAccept, appendVoterSet(binary.BigEndian.AppendUint64(nil, c.round), c.set)))
	if m.decidesVoters() && m.voters.Promised <= c.round {
		m.acceptVoters(c.round, c.set)
		m.hearAccepted(m.self, m.ownPromises())
	}
}

// acceptVoters ends self's part in the present set.
func (m *Machine) acceptVoters(round uint64, set VoterSet) {
	v := &m.voters
	v.Promised, v.Accepted, v.Next = round, round, set
	m.viewChanged = true
	m.save(true)
}

// hearAccepted counts a voter that has accepted self's proposal.
func (m *Machine) hearAccepted(n *node, p promises) {
	c := m.change
	all := &c.promises
	all.lastVote, all.lease = max(all.lastVote, p.lastVote), max(all.lease, p.lease)
	for _, r := range p.records {
		known := all.records.of(&r.Shard)
		all.records.set(r.Shard, record{newerSet(known.set, r.Set), max(known.vote, r.Vote)})
	}
	if m.count(c, n) {
		m.installVoters(c.set, *all)
	}
}

// newerSet returns the later of two in-sync sets of a shard, either of which may be nil. The first set
// of a term may be on its way to a refusal, so it keeps only members that the earlier set has too.
func newerSet(a, b *InSync) *InSync {
	if a == nil || b != nil && (b.after(a) || b.rivals(a) && b.Leader.Less(a.Leader)) {
		a, b = b, a
	}
	if b == nil || a.Settled || a.Term == b.Term && !a.is(b) {
		return a
	}
	if a.is(b) && b.Settled {
		return b
	}
	narrow := *a
	narrow.Members = slices.DeleteFunc(slices.Clone(a.Members), func(o Member) bool { return o.ID != a.Leader && !b.has(o.ID) })
	return &narrow
}

func (m *Machine) ownPromises() promises {
	p := promises{lastVote: m.lastVoteEpoch}
	if m.cfg.SafeWrites {
		p.lease, p.records = max(m.longestLease, min(m.cfg.NodeTimeout, MaxLease)), m.savedRecords(nil)
	}
	return p
}

// installVoters puts a set into force, with the promises of the earlier voters.
func (m *Machine) installVoters(set VoterSet, p promises) {
	announce := m.change != nil || set.Version > m.voters.Set.Version && m.voters.Accepted != 0 || m.listed()
	m.voters = VoterState{Mode: m.voters.Mode, Set: set, Retired: m.voters.Retired}
	m.change, m.changeAt, m.abstains = nil, 0, 0
	m.raiseEpoch(p.lastVote)
	m.lastVoteEpoch = max(m.lastVoteEpoch, p.lastVote)
	m.votesLost++
	m.authTime, m.authSent = 0, false // votes of the old set do not count
	for _, n := range m.nodes {
		n.echo, n.abstainsAt = 0, 0
	}
	m.claimNow, m.viewChanged = true, true
	m.save(true)
	m.todo |= todoState
	m.eventX(Event{Level: LevelInfo, What: "The voters have changed", Slot: -1, Info: set.String()}, nil)
	if m.cfg.SafeWrites {
		m.takePromises(p)
	}
	if announce {
		m.broadcast(m.voterSetMessage())
	}
	if l := &m.lead; l.set != nil { // the new voters may have a narrower copy of it
		now := cmp.Or(l.next, l.set)
		m.offer(now.with(slices.Clone(now.Members), true))
		m.tellSet()
	}
}

// takePromises makes self keep what earlier voters have promised about in-sync sets and leases.
func (m *Machine) takePromises(p promises) {
	if m.lead.set == nil {
		m.stepDown() // its votes, or its first set, may count only in part
	}
	for _, r := range p.records {
		m.learnRecord(r)
	}
	m.longestLease, m.longestLeaseAt = max(m.longestLease, p.lease), m.now.Mono
	for _, r := range m.records {
		m.extendLease(r.Shard, m.longestLease)
	}
	if own := m.ownSet(); m.lead.term != 0 && (own.Term > m.lead.term || own.Leader != m.self.id) {
		m.resign()
	}
}

// learnRecord merges another voter's record into self's.
func (m *Machine) learnRecord(c ConfShard) {
	r := m.records.of(&c.Shard)
	switch own := r.set; {
	case c.Set == nil:
	case own != nil && own.Leader == m.self.id && c.Set.Leader == m.self.id && own.Term == c.Set.Term:
		// A leader's own record keeps members until their removal has taken effect.
	case c.Set.after(own):
		r.set = c.Set
	default:
		r.set = newerSet(own, c.Set)
	}
	r.vote = max(r.vote, c.Vote)
	m.records.set(c.Shard, r)
}

// recvVoters handles a message about the voter set.
func (m *Machine) recvVoters(sender *node, msg *Message) {
	b, v, c := msg.Module.Payload, &m.voters, m.change
	if m.otherCluster(msg) || m.disowns(sender) { // without the list, self could be a majority by itself
		return
	}
	if msg.Module.Kind == votersTell {
		set, rest, ok := parseVoterSet(b)
		if p, whole := parsePromises(rest); ok && whole && set.Version > v.Set.Version {
			m.installVoters(set, p)
			m.sendGossip(sender.out, TypePong) // the sender plans with self's version
		}
		return
	}
	if len(b) < 8 || !m.sameVoters(msg) {
		return
	}
	round, b := binary.BigEndian.Uint64(b), b[8:]
	answer := func(kind uint8, payload []byte) {
		m.save(true) // the answer is held back if this fails
		m.send(sender.out, m.votersMessage(kind, append(binary.BigEndian.AppendUint64(nil, v.Promised), payload...)))
	}
	ours := c != nil && c.round == round && m.isVoter(sender)
	switch msg.Module.Kind {
	case votersPrepare:
		switch {
		case !m.decidesVoters():
		case round <= v.Promised:
			answer(votersRefused, nil)
		default:
			v.Promised = round
			m.postponeChange()
			answer(votersPromise, appendVoterSet(binary.BigEndian.AppendUint64(nil, v.Accepted), v.Next))
		}
	case votersAccept:
		switch set, _, ok := parseVoterSet(b); {
		case !ok || set.Version <= v.Set.Version || round == 0 || !m.decidesVoters():
		case round < v.Promised:
			answer(votersRefused, nil)
		default:
			m.acceptVoters(round, set)
			m.postponeChange()
			answer(votersAccepted, appendPromises(nil, m.ownPromises()))
		}
	case votersPromise:
		if !ours || c.accepting || len(b) < 8 {
			return
		}
		accepted := binary.BigEndian.Uint64(b)
		if set, _, ok := parseVoterSet(b[8:]); ok && (accepted == 0 || set.Version > v.Set.Version) {
			m.hearPromise(sender, accepted, set)
		}
	case votersAccepted:
		if p, ok := parsePromises(b); ok && ours && c.accepting {
			m.hearAccepted(sender, p)
		}
	case votersRefused:
		v.Promised = max(v.Promised, round)
	}
}

func (m *Machine) votersMessage(kind uint8, payload []byte) *Message {
	msg := m.header(TypeModule)
	msg.Module = &Module{ID: votersModule, Kind: kind, Payload: payload}
	return msg
}

func (m *Machine) voterSetMessage() *Message {
	return m.votersMessage(votersTell, appendPromises(appendVoterSet(nil, m.voters.Set), m.ownPromises()))
}

// A voter set in a message:
//
//	version u64 | length of the list u8 | id 40 ...
func appendVoterSet(b []byte, s VoterSet) []byte {
	b = append(binary.BigEndian.AppendUint64(b, s.Version), byte(len(s.List)))
	for _, id := range s.List {
		b = append(b, id[:]...)
	}
	return b
}

func parseVoterSet(b []byte) (s VoterSet, rest []byte, ok bool) {
	if len(b) < 9 || len(b) < 9+int(b[8])*IDLen {
		return s, nil, false
	}
	s.Version, rest = binary.BigEndian.Uint64(b), b[9:]
	for range b[8] {
		s.List, rest = append(s.List, NodeID(rest)), rest[IDLen:]
	}
	return s, rest, s.Valid()
}

// Valid reports whether the list consists of node IDs in ascending order, and has a version.
func (s VoterSet) Valid() bool {
	for i, id := range s.List {
		if !id.Valid() || s.Version == 0 || i > 0 && !s.List[i-1].Less(id) {
			return false
		}
	}
	return len(s.List) <= 255
}

// Promises in a message:
//
//	epoch of the last vote u64 | records, as with a vote | longest lease u64
func appendPromises(b []byte, p promises) []byte {
	b = appendRecords(binary.BigEndian.AppendUint64(b, p.lastVote), p.records)
	return binary.BigEndian.AppendUint64(b, uint64(p.lease))
}

func parsePromises(b []byte) (p promises, ok bool) {
	if len(b) < 8 {
		return p, false
	}
	p.lastVote = binary.BigEndian.Uint64(b)
	if p.records, b = parseRecords(b[8:]); len(b) != 8 {
		return p, false
	}
	p.lease = Millis(min(binary.BigEndian.Uint64(b), MaxLease))
	return p, true
}
