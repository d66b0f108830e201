package cluster

import (
	"cmp"
	"encoding/binary"
	"slices"
)

// How a primary leads its shard while writes are safe: its term, its in-sync set, its lease. The
// rules are in insync.go.

// lead is what a primary knows of its own leadership.
type lead struct {
	term     uint64   // 0: it does not lead
	voter    bool     // it was surely one of the voters when the term began
	set      *InSync  // recorded by a majority; nil: none in this term
	next     *InSync  // proposed
	may      []Member // of sets proposed since set, any of which some voters may have recorded last
	since    Millis
	recorded map[*node]struct{}
	sentAt   Millis
	until    Millis              // end of the lease
	failedAt Millis              // since when a member is to be removed, and no majority has answered; 0: none is
	released bool                // it serves nobody until a manual failover is over
	taken    map[MoveID]struct{} // moves whose slots self has made its own in this term

	// rival is the newest epoch in which a voter has voted about the shard since self won its
	// term, and doubted when self heard of that: see seatDoubted.
	rival   uint64
	doubted Millis

	askedAt Millis // when it last asked to lead
	asks    int    // how often it has asked since it last led
	asked   uint64 // in which epoch
	grants  map[*node]struct{}
	denied  map[*node]struct{}
	handed  Millis // when a member was last told to take over
}

// leaseMargin is the part of the node timeout by which the leader's clock may be slow.
const leaseMargin = 16

// manyVoters is the size of a cluster above which sets are told less often: the messages grow with
// its square.
const manyVoters = 16

// tellPeriod returns after how long a set is told again.
func (m *Machine) tellPeriod() Millis {
	switch {
	case m.voterCount() > manyVoters && m.lead.next == nil:
		return max(m.cfg.NodeTimeout/4, TickPeriod)
	case m.voterCount() <= manyVoters && m.lead.next != nil:
		return 0
	}
	return max(m.cfg.NodeTimeout/8, TickPeriod)
}

// ruledOut reports whether a node that self takes for a member cannot be elected, as it is none for
// too many voters. Then no majority has recorded that it is.
func (m *Machine) ruledOut(id NodeID) bool {
	without := 0
	for v, set := range m.word {
		if n := m.byID.get(&v); n != nil && m.isVoter(n) && !set.has(id) {
			without++
		}
	}
	return m.voterCount()-without < m.quorum()
}

// tickSafe keeps a primary's term, set and lease.
func (m *Machine) tickSafe() {
	l := &m.lead
	if len(m.word)+len(m.lost) > 0 && m.complete() {
		m.word, m.later, m.lost = nil, nil, nil // what others said then says nothing about a later loss
	}
	if m.cfg.SafeWrites {
		defer m.tickCopies()
		m.seated = m.seated && m.self.isPrimary()
		defer m.noteWaiting()
		m.noteIdle()
	}
	if !m.cfg.SafeWrites || !m.leadsShard() {
		m.stepDown()
		return
	}
	m.findStrangers()
	switch {
	case l.released:
	case m.self.slotCount == 0 && m.followOwner():
	case !m.complete() && m.followSuccessor():
	case !m.complete() && m.holdsRestoredFiles():
	case !m.complete() && !m.leadIncomplete():
		m.handOver()
	case l.term == 0:
		if m.state == StateOK { // else nobody is served, and a node that is still to join keeps its epoch
			m.askToLead()
		}
	case (m.now.Mono > l.until || l.set == nil) && m.since(l.since) > m.cfg.NodeTimeout/2 && m.reachesMajority():
		m.event(LevelInfo, "the voters do not confirm this primary's term, asking for another", nil)
		m.resign()
		m.askToLead()
	case m.listed() && l.rival > l.term && m.since(l.doubted) > m.cfg.NodeTimeout && m.reachesMajority():
		// A voter that took part in a lost election confirms this term no more, and few can be spared.
		m.resign()
		m.askToLead()
	default:
		m.freeLeftSlots(m.self)
		m.propose()
		m.tickMoves()
		if m.since(l.sentAt) >= m.tellPeriod() {
			m.tellSet()
		}
	}
}

// stepDown resigns if self leads or has asked to.
func (m *Machine) stepDown() {
	if m.lead.term != 0 || m.lead.asked != 0 {
		m.resign()
	}
}

// resign ends self's leadership.
func (m *Machine) resign() {
	m.lead = lead{askedAt: m.lead.askedAt, handed: m.lead.handed, released: m.lead.released, rival: m.lead.rival, doubted: m.lead.doubted}
	m.viewChanged = true
}

// beginTerm starts the term that self has won.
func (m *Machine) beginTerm(term uint64) {
	if !m.cfg.SafeWrites {
		return
	}
	switch {
	case m.best && !m.complete():
		m.countGap(noCompleteCopy, nil)
	case m.restart != nil:
		m.trustFiles()
	}
	m.best, m.restart = false, nil
	members := []Member{{m.self.id, m.life}}
	if old := m.ownSet(); old != nil {
		for _, o := range old.Members { // they have all that was acknowledged, but for the old leader's own unconfirmed end
			if o.ID != old.Leader && o.ID != m.self.id {
				members = append(members, o)
			}
		}
	}
	m.leadWith(term, members, false)
}

// leadWith proposes the first set of a term. seized says that nobody has voted.
func (m *Machine) leadWith(term uint64, members []Member, seized bool) {
	old := m.ownSet()
	voter := seized || old == nil || (old.Settled || m.seated) && old.Leader == m.self.id || m.voters.Set.Version != 0 && m.shardFollows()
	m.seated = voter
	m.lead = lead{term: term, voter: voter, since: m.now.Mono, recorded: map[*node]struct{}{}, taken: map[MoveID]struct{}{}}
	for _, n := range m.nodes {
		n.echo = 0
	}
	first := InSync{Shard: m.self.shard, Term: term, Leader: m.self.id}
	if old != nil {
		first.Moves = old.Moves
	}
	m.offer(first.with(members, seized))
	m.eventX(Event{Level: LevelInfo, What: "leads its shard", Epoch: term, Slot: -1}, nil)
	m.tellSet()
}

// shardFollows reports whether all other nodes of self's shard have said that they follow self. No
// former primary can then hold self's seat, which matters when a voter list has ended in mid-election.
func (m *Machine) shardFollows() bool {
	return !slices.ContainsFunc(m.nodes, func(n *node) bool {
		return n != m.self && n.shard == m.self.shard && (n.primary != m.self || !n.spoke)
	})
}

// offer makes a set the proposed one. Self is the first to record it, but with those who are to leave
// still in it, under a number of its own. They have everything until a majority has recorded the set,
// and if self loses its data before that, it has to know.
func (m *Machine) offer(set *InSync) {
	l := &m.lead
	own := *set
	if old := m.ownSet(); old != nil && old.Term == set.Term && old.Leader == set.Leader {
		for _, o := range old.Members {
			if !set.has(o.ID) {
				own.Members = append(slices.Clip(own.Members), o)
				set.Number = own.Number + 1
			}
		}
	}
	l.next = set
	l.may = append(l.may, set.Members...)
	clear(l.recorded)
	m.keep(&own)
	m.viewChanged = true
	m.countRecorded()
}

// propose changes the set as the data side says.
func (m *Machine) propose() {
	l := &m.lead
	if l.set == nil {
		return // the first set of a term is recorded before it changes
	}
	now := cmp.Or(l.next, l.set)
	if m.removalWaits(now) {
		return
	}
	if m.heeded != m.local.Report {
		m.heeded, m.viewChanged = m.local.Report, true
	}
	if len(m.local.Failing)+len(m.local.Joined) == 0 {
		return
	}
	var members []Member
	for _, o := range now.Members {
		if !slices.Contains(m.local.Failing, o.ID) || o.ID == m.self.id {
			members = append(members, o)
		}
	}
	for _, o := range m.local.Joined {
		i := slices.IndexFunc(members, func(k Member) bool { return k.ID == o.ID })
		switch {
		case slices.Contains(m.local.Failing, o.ID):
		case i < 0 && !m.mayJoin(o.ID, now):
		case i < 0:
			members = append(members, o)
		default:
			members[i] = o
		}
	}
	next := now.with(members, true)
	if slices.Equal(next.Members, now.Members) {
		return
	}
	m.offer(next)
	m.eventX(Event{Level: LevelInfo, What: "in-sync set changes", Epoch: next.Number, Slot: -1, Info: memberNames(next.Members)}, nil)
	m.tellSet()
}

// removalWaits reports whether a member of set is failing, and no majority has answered self since.
// A leader that can send but not receive finds all its replicas failing. If it removed them, the
// voters would record that, and no node could be elected in its place.
func (m *Machine) removalWaits(set *InSync) bool {
	l := &m.lead
	if slices.ContainsFunc(m.local.Failing, set.has) && m.cfg.Flaw != FlawRecord {
		if l.failedAt == 0 {
			l.failedAt = m.now.Mono
			m.tellSet()
		}
		if l.until-m.leaseTime() < l.failedAt {
			return true
		}
	}
	l.failedAt = 0
	return false
}

func memberNames(members []Member) string {
	b := []byte("members=")
	for i, o := range members {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(b, o.ID[:8]...)
	}
	return string(b)
}

// tellSet sends the newest set to all voters and to the shard's replicas.
func (m *Machine) tellSet() {
	l := &m.lead
	l.sentAt = m.now.Mono
	m.sendSet(cmp.Or(l.next, l.set))
	m.countRecorded()
}

func (m *Machine) setMessage(set *InSync) *Message {
	return m.safeMessage(safePropose, appendInSync(binary.BigEndian.AppendUint64(nil, m.leaseRequest()), set))
}

func (m *Machine) sendSet(set *InSync) {
	msg := m.setMessage(set)
	for _, n := range m.nodes {
		if n != m.self && !n.inHandshake() && (m.isVoter(n) || n.primary == m.self || n == m.former || n.isPrimary() && n.shard == m.self.shard) {
			m.askSafe(n, msg)
		}
	}
}

// countRecorded puts the proposed set into force if a majority has recorded it, and renews
// the lease.
//
// A former primary may not know that self has taken its place, and may look for a majority
// with itself among them. So the first set after that needs a majority of the voters as they
// were, without self.
func (m *Machine) countRecorded() {
	l := &m.lead
	if l.next != nil {
		n := 0
		if (l.voter || l.set != nil || m.listed()) && m.confirmsSelf() {
			n = 1 // self
		}
		for v := range l.recorded {
			if !v.gone && m.isVoter(v) || v == m.former && !m.listed() {
				n++
			}
		}
		if n >= m.quorum() || m.cfg.Flaw == FlawRecord && l.set != nil {
			first := l.set == nil
			if l.set = l.next; !l.set.Settled || !l.set.is(m.ownSet()) {
				settled := *l.set
				settled.Settled = true
				l.set = &settled
				m.keep(l.set)
			}
			l.next, l.may, m.former = nil, nil, nil
			m.viewChanged = true
			m.todo |= todoState
			m.settleMoves()
			if first {
				m.dropStrays(false)
			}
		}
	}
	if !l.released && l.term != 0 {
		m.renewLease()
	}
}

// confirmsSelf reports whether the leader counts as one of the voters that confirm its sets.
func (m *Machine) confirmsSelf() bool {
	return m.mayVote() && (m.voters.Set.Version == 0 || m.records.of(&m.self.shard).vote <= m.lead.term || m.voterCount() < minVoters)
}

// renewLease lets the lease begin when the last set that a majority has answered was sent.
func (m *Machine) renewLease() {
	l := &m.lead
	at, began := make([]Millis, 0, 64), max(l.until-m.leaseTime(), 0)
	if m.confirmsSelf() {
		at = append(at, m.now.Mono) // self does not vote about its own shard
	}
	for _, v := range m.nodes {
		if v.echo > began && m.isVoter(v) {
			at = append(at, v.echo)
		}
	}
	if q := m.quorum(); len(at) >= q {
		slices.Sort(at)
		l.until = max(l.until, at[len(at)-q]+m.leaseTime())
	}
}

// A leader sends each set with a lease request, which voters send back: the length of the lease in
// the upper 24 bits, and its own clock in the lower 40. Older releases ask for length 0, which means
// the voter's node timeout.
const (
	leaseShift = 40
	MaxLease   = 1<<(64-leaseShift) - 1 // the longest lease, in milliseconds
)

func (m *Machine) leaseRequest() uint64 {
	return uint64(min(m.cfg.NodeTimeout, MaxLease))<<leaseShift | uint64(m.now.Mono)
}

// leaseTime is how long self may serve after it has told what a majority confirms.
func (m *Machine) leaseTime() Millis { return usableLease(min(m.cfg.NodeTimeout, MaxLease)) }

func usableLease(length Millis) Millis { return length - length/leaseMargin }

// askToLead makes a primary that was started, or whose term the voters do not know any more,
// stand for election as what it is.
func (m *Machine) askToLead() {
	l := &m.lead
	timeout, _ := m.voteTimeout(max(l.asks-1, 0))
	if m.since(l.askedAt) < timeout+Millis(m.intn(int(timeout)/2+1)) || !m.reachesMajority() {
		return
	}
	if set := m.ownSet(); m.listed() && set != nil && set.Leader != m.self.id && m.leases[set.Shard] > m.now.Mono {
		return // as a voter, self has promised that lease to another leader
	}
	m.currentEpoch++
	l.askedAt, l.asked = m.now.Mono, m.currentEpoch
	l.asks++
	l.grants, l.denied = map[*node]struct{}{}, map[*node]struct{}{}
	m.lastVoteEpoch = m.currentEpoch
	m.noteVote(m.self)
	m.viewChanged = true
	m.save(true)
	msg := m.safeMessage(safeAsk, binary.BigEndian.AppendUint64(nil, l.asked))
	for _, n := range m.nodes {
		if n != m.self && m.isVoter(n) {
			m.askSafe(n, msg)
		}
	}
	m.countGrants()
}

// askSafe sends a message that a voter answers if it takes part in safe writes.
func (m *Machine) askSafe(n *node, msg *Message) {
	if n.out == nil || !n.out.ponged || !m.isVoter(n) {
		n.safeAsked = 0
	} else if n.safeAsked <= n.safeHeard {
		n.safeAsked = m.now.Mono
	}
	m.send(n.out, msg)
}

func (m *Machine) countGrants() {
	l := &m.lead
	n := 0
	if m.mayVote() {
		n = 1
	}
	for v := range l.grants {
		if !v.gone && m.isVoter(v) {
			n++
		}
	}
	if l.term != 0 || l.asked == 0 || l.released || n < m.quorum() || !m.leadsShard() {
		return
	}
	if m.self.configEpoch < l.asked {
		m.setOwnEpoch(l.asked)
	}
	m.beginTerm(l.asked)
}

// handOver tells a member to take over from a primary that was restarted
// without everything it had acknowledged.
func (m *Machine) handOver() {
	l := &m.lead
	if timeout, _ := m.voteTimeout(0); m.since(l.handed) < timeout {
		return
	}
	if l.term != 0 {
		m.resign()
	}
	l.handed = m.now.Mono
	var able []*node
	for id, r := range m.holders() {
		if _, lost := m.lost[id]; !lost && r != nil && r.primary == m.self && !r.isFail() && r.out != nil {
			able = append(able, r)
		}
	}
	slices.SortFunc(able, compareID)
	var to *node
	if len(able) > 0 {
		to = able[m.intn(len(able))] // the voters know which of them has everything
	}
	if to == nil {
		return
	}
	m.event(LevelInfo, "started without all acknowledged data, hands over", to)
	if set := m.ownSet(); set != nil && set.Leader == m.self.id {
		m.sendSet(set.again())
	}
	m.send(to.out, m.safeMessage(safeHandOver, appendInSync(nil, m.later)))
}

// again returns s with a number beyond a smaller set that its leader may have proposed, and never gone by.
func (s *InSync) again() *InSync {
	again := *s
	again.Number += 2
	return &again
}

// takeLeadBack ends the time in which a primary serves nobody for the sake of a manual
// failover. It reports whether there was one.
func (m *Machine) takeLeadBack() bool {
	l := &m.lead
	if !l.released {
		return false
	}
	m.resign() // voters may know that the term was released
	m.lead.released = false
	return m.cfg.SafeWrites
}

// holdsLead reports whether nobody can have been elected in self's place. Without safe writes
// it does not know better, and says yes.
func (m *Machine) holdsLead() bool {
	l := &m.lead
	return !m.cfg.SafeWrites || !m.self.servesSlots() || m.leads() && !l.released && (m.now.Mono < l.until || m.mixed)
}

// leadsOver reports whether a claim by s, a node of self's own shard, cannot have been won.
func (m *Machine) leadsOver(s *node) bool {
	return m.cfg.SafeWrites && !m.mixed && s.sharesShard(m.self) && m.holdsLead()
}

func (m *Machine) hearRecorded(sender *node, term, number, request uint64) {
	l := &m.lead
	sent := Millis(request & (1<<leaseShift - 1))
	if l.term == 0 || term != l.term || sent > m.now.Mono {
		return
	}
	sent -= max(m.leaseTime()-usableLease(Millis(request>>leaseShift)), 0) // the node timeout has been raised since
	if l.next != nil && number == l.next.Number {
		l.recorded[sender] = struct{}{}
	}
	sender.echo = max(sender.echo, sent)
	if l.next != nil || sent+m.leaseTime() > l.until {
		m.countRecorded()
	}
	if l.failedAt != 0 && !l.released && m.leadsShard() && m.complete() {
		m.propose() // clients are waiting, so this is not left to the next tick
	}
}

// hearRefused takes a voter's word that it knows better.
func (m *Machine) hearRefused(sender *node, vote uint64, known *InSync) {
	l := &m.lead
	if !m.isVoter(sender) {
		return
	}
	if known != nil && known.Shard == m.self.shard && !m.complete() && !m.willRecord(record{known, vote}) {
		if m.word == nil {
			m.word = map[NodeID]*InSync{}
		}
		m.word[sender.id] = known
		// A listed voter may have missed whole terms. The members of its set then lack later writes.
		own := m.ownSet()
		outdated := m.voters.Set.Version != 0 && own.Settled && own.Term > known.Term
		if known.after(m.later) && !outdated {
			m.later = known
		}
	}
	if l.term == 0 {
		m.hearDenied(sender, known)
		return
	}
	if known != nil {
		vote = max(vote, known.Term)
	}
	if vote > max(l.term, l.rival) {
		l.rival, l.doubted = vote, m.now.Mono
	}
	if vote > l.term || l.next == nil || l.set != nil || known == nil {
		return // without a majority the lease will lapse
	}
	if !known.has(m.self.id) && m.since(l.since) > m.cfg.NodeTimeout/4 { // it has missed that self joined, and is needed
		m.tellOutdated(sender, known)
	}
	var members []Member // of a first set, those that the voter knows as well
	for _, o := range l.next.Members {
		if known.has(o.ID) || o.ID == m.self.id {
			members = append(members, o)
		}
	}
	if len(members) < len(l.next.Members) {
		m.offer(l.next.with(members, false))
		m.tellSet()
	}
}

// willRecord reports whether a voter has only missed self's last set, or knows the smaller one after it.
// handOver tells it again.
func (m *Machine) willRecord(r record) bool {
	own := m.ownSet()
	return own.Leader == m.self.id && (own.again().widens(r.set) || r.vote <= own.Term && r.set.Term == own.Term && r.follows(own))
}

// hearDenied takes the word of a voter that does not let self lead. If a majority knows of a
// later set without self, self has to hand over to one of its members.
func (m *Machine) hearDenied(sender *node, known *InSync) {
	l, own := &m.lead, m.ownSet()
	if l.asked == 0 || known == nil || known.Shard != m.self.shard || known.has(m.self.id) {
		return
	}
	if own != nil && (own.after(known) || own.rivals(known)) {
		if wentOn := !own.has(own.Leader); m.complete() && (wentOn || own.Leader == m.self.id) {
			m.tellOutdated(sender, known)
		}
		return
	}
	l.denied[sender] = struct{}{}
	if m.voterCount()-len(l.denied) < m.quorum() {
		m.event(LevelInfo, "the voters know a later in-sync set of this shard", sender)
		m.keep(known)
		m.viewChanged = true
	}
}

func (m *Machine) tellOutdated(voter *node, known *InSync) {
	m.send(voter.out, m.safeMessage(safeOutdated, appendInSync(nil, known)))
}
