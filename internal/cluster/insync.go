package cluster

import "slices"

// Safe writes (Settings.SafeWrites): what a client was told is done is in the data of every
// later primary of its shard.
//
// Each shard has an in-sync set: its primary and the replicas without whose word the primary
// answers no client. A majority of the voters has recorded the set, durably, before it
// counts, and a voter votes for members of the newest set it knows and for nobody else. Any
// two majorities have a voter in common, so a replica that lacks an acknowledged write finds
// no majority.
//
// A primary leads its shard for a term, which is the epoch of the election that it won. After
// a start it has to win one as well (askToLead). Sets are numbered within a term. The first of
// a term may hold no node that the voters do not know as a member; after that the primary
// vouches for whom it takes in, since it has already waited for that node's word for a while
// (Local.Joined). A node that it takes out must be waited for until the smaller set is
// recorded.
//
// When a replica takes the place of a voter, it knows nothing of what that one recorded. So
// every vote comes with all that the voter knows (tellRecords), and the winner has it from a
// majority before it votes itself.
//
// A voter that has recorded a set, or hears of it again, promises not to vote about that
// shard for the leader's node timeout, also if it is restarted.
// Until then, less a margin for clocks that run at different speeds, the
// primary may serve reads (SafeUntil). Voters keep time by the monotonic clock.
//
// A replica that stands for election gives its old primary no word any more (Ready.Silence):
// whatever that one does, it can acknowledge nothing that the candidate lacks. A node that was
// restarted has lost what it had not on disk. So members are named with the life of their
// data, and one with another life is not meant.

// Member is a node of an in-sync set.
type Member struct {
	ID   NodeID
	Life uint64 // drawn when a process starts without all that it had acknowledged
}

// InSync is an in-sync set. It is immutable.
type InSync struct {
	Shard   NodeID
	Term    uint64
	Leader  NodeID
	Number  uint64 // from 1 within the term
	Settled bool   // this or an earlier set of the term was recorded by a majority
	Members []Member
	Moves   []SlotMove // slots that change hands (insyncmove.go)
}

func (s *InSync) has(id NodeID) bool {
	return s != nil && slices.ContainsFunc(s.Members, func(m Member) bool { return m.ID == id })
}

// is reports whether o, which may be nil, is the same set of the same leader.
func (s *InSync) is(o *InSync) bool {
	return o != nil && s.Term == o.Term && s.Leader == o.Leader && s.Number == o.Number
}

// after reports whether s is of a later term than o, or has a higher number in the same one. Every set
// is after nil.
func (s *InSync) after(o *InSync) bool {
	return o == nil || s.Term > o.Term || s.Term == o.Term && s.Number > o.Number
}

// rivals reports whether two leaders have the same term: one has taken over without votes.
func (s *InSync) rivals(o *InSync) bool { return s.Term == o.Term && s.Leader != o.Leader }

// widens reports whether s is a later set of o's leader and term, with all of o's members.
func (s *InSync) widens(o *InSync) bool {
	return o != nil && s.Term == o.Term && s.Leader == o.Leader && s.Number > o.Number &&
		!slices.ContainsFunc(o.Members, func(m Member) bool { return !s.has(m.ID) })
}

// with returns the set that follows s in its term, with other members.
func (s *InSync) with(members []Member, settled bool) *InSync {
	slices.SortFunc(members, func(a, b Member) int { return a.ID.compare(&b.ID) })
	return &InSync{s.Shard, s.Term, s.Leader, s.Number + 1, settled, members, s.Moves}
}

// record is what a voter has to remember of a shard, also over a restart.
type record struct {
	set  *InSync // nil: none is known
	vote uint64  // the epoch of its last vote about this shard
}

// records has the record of each shard, in the order of their ids.
type records []ConfShard

func (t records) find(shard *NodeID) (i int, found bool) {
	for end := len(t); i < end; {
		switch mid := (i + end) / 2; t[mid].Shard.compare(shard) {
		case 0:
			return mid, true
		case -1:
			i = mid + 1
		default:
			end = mid
		}
	}
	return i, false
}

func (t records) of(shard *NodeID) record {
	if i, found := t.find(shard); found {
		return record{t[i].Set, t[i].Vote}
	}
	return record{}
}

func (t *records) set(shard NodeID, r record) {
	i, found := t.find(&shard)
	if !found {
		*t = slices.Insert(*t, i, ConfShard{})
	}
	(*t)[i] = ConfShard{shard, r.vote, r.set}
}

// ownSet returns the newest set of self's shard that is known here, nil if there is none.
func (m *Machine) ownSet() *InSync { return m.records.of(&m.self.shard).set }

// safety is the machine's part in safe writes.
type safety struct {
	life       uint64
	records    records
	leases     map[NodeID]Millis // by shard: no vote about it before that time
	freed      map[NodeID]uint64 // by shard: the term whose leader has given up its lease
	lead       lead
	later      *InSync             // what voters know of self's shard while self is not complete
	word       map[NodeID]*InSync  // ... and what each of them has said last
	former     *node               // whose place as a voter self has taken, until a majority has recorded a set
	silent     bool                // self has stood for election and gives its primary no word
	heeded     uint64              // the last Local.Report that was taken account of
	lost       map[NodeID]struct{} // members that have told self that they are not complete either
	gaps       int                 // see SafeLead
	mixed      bool                // a voter takes no part, or may not
	outside    *node               // that voter
	called     bool                // voters have said that self is a member, whatever self knows: during a manual failover
	offers     map[MoveID]struct{} // moves that self may still give slots to
	wanted     Millis              // when slots were last to come here (AwaitSlots)
	dropsKeys  bool                // if self is idle, it may still have keys of writes that were lost
	busyAt     Millis              // when self was last not idle
	seated     bool                // lead.voter of self's last term, which holds for the next one if that term got no set
	blank      bool                // self has been an idle primary since it last led, so it has nothing to lose
	lapsed     bool                // self leads, but its lease is over
	oldPrimary bool                // self's primary is of a release that does not tell replicas what is confirmed

	// The longest lease that self may have given, and when a leader last asked for one so long.
	longestLease, longestLeaseAt Millis

	// After a restart (insyncrestart.go).
	lifeOffset      uint64 // see NodesConf
	restart         *restart
	loaded          *loadedData
	unchecked       []Unchecked       // ordered by ID; replaced, never changed
	connectedAt     map[NodeID]Millis // since when an unchecked node is connected
	stuckAt         Millis            // since when the shard seems to have no leader; 0: it has one
	copies          map[NodeID]*copyStatus
	copiesAskedAt   Millis
	bestAskedAt     Millis // when self last told a member that it has the best copy
	best            bool   // self was told so
	waiting         string // why the shard has no leader
	waitingLoggedAt Millis
	primaryWaits    string // the same, as self's primary last said it
	primaryWaitsAt  Millis

	// Why a primary that has its data refuses clients: as self has told it, and as self was told.
	refusalTold, primaryRefuses     string
	refusalToldAt, primaryRefusesAt Millis

	// When self has last told its replicas, or was told, that a voter takes no part.
	mixedToldAt, primaryMixedAt Millis
}

// SafeLead is what the data side of a primary has to obey.
type SafeLead struct {
	On     bool     // clients are answered when every member in Must has confirmed
	Loose  bool     // but they are answered at once for the time being (Settings.SafeMixed)
	Idle   bool     // the shard has no slots and gets none
	Behind bool     // this node lacks acknowledged data and is about to be replaced: it serves no replicas either
	Leads  bool     // this node may serve its slots
	Must   []Member // members of the sets that count or may count, without this node
	Heeded uint64   // Must takes account of Local up to this Report
	// Gaps counts how often this node has led on although nobody was left that surely had
	// everything: acknowledged writes may be missing since.
	Gaps int
	// Mixed says that a voter takes no part in safe writes, so that they are not in force.
	Mixed bool
	Life  uint64     // of this node's data
	Moves []SlotMove // to and from this node
	// Refusal says why the shard serves no clients and what to do, or is "". Stuck says that the
	// reason is missing data, and so more important than any other.
	Refusal string
	Stuck   bool
	Barred  []NodeID // replicas that must not synchronize yet
}

// Holds reports whether writes are safe.
func (s *SafeLead) Holds() bool { return s.On && !s.Loose }

// SafeRefusal returns why safe writes keep the node's shard from serving, unless the cluster state
// has a more important reason.
func (v *View) SafeRefusal() string {
	if v.State == StateOK || v.Safe.Stuck {
		return v.Safe.Refusal
	}
	return ""
}

// Life returns the life of this node's data.
func (m *Machine) Life() uint64 { return m.life }

// loose reports whether self serves although writes are not safe.
func (m *Machine) loose() bool { return m.mixed && m.cfg.SafeMixed && m.self.isPrimary() }

// leads reports whether self may serve its slots as far as safe writes are concerned.
func (m *Machine) leads() bool {
	return !m.cfg.SafeWrites || m.loose() || m.lead.term != 0 && m.lead.set != nil && !m.mixed
}

// SafeUntil returns the end of the lease within which self may serve clients. ok is false if
// it needs none.
func (m *Machine) SafeUntil() (until Millis, ok bool) {
	return m.lead.until, m.cfg.SafeWrites && m.self.isPrimary() && !m.loose() && !m.idle()
}

func (m *Machine) safeLead() SafeLead {
	if !m.cfg.SafeWrites {
		return SafeLead{}
	}
	idle := m.idle()
	// Until its first sync, a replica may hold unconfirmed writes of the shard that it has left.
	unchecked := m.self.isReplica() && (m.oldPrimary || m.ownSet() == nil) && !m.local.Unsynced
	s := SafeLead{On: true, Idle: idle, Loose: idle && m.self.isPrimary() && (!m.dropsKeys || m.cfg.keys() == 0) || m.loose() || unchecked, Mixed: m.mixed && m.self.isPrimary() || m.primaryMixedAt != 0, Life: m.life, Leads: m.leads(),
		Behind: m.self.isPrimary() && !idle && !m.complete() && !m.loose(), Heeded: m.heeded, Gaps: m.gaps,
		Refusal: m.refusalReason(), Barred: m.barred()}
	s.Stuck = s.Refusal != "" && s.Refusal == m.waiting
	if m.self.isPrimary() {
		s.Moves = m.moves()
	}
	if m.lead.set != nil {
		s.Must = append(s.Must, m.lead.set.Members...)
	}
	for _, o := range m.lead.may {
		if !slices.Contains(s.Must, o) {
			s.Must = append(s.Must, o)
		}
	}
	s.Must = slices.DeleteFunc(s.Must, func(o Member) bool { return o.ID == m.self.id })
	return s
}

// idle reports whether self's shard has no data to keep safe: it has no slots, and no keys of any.
func (m *Machine) idle() bool {
	p := m.myPrimary()
	return p != nil && p.slotCount == 0 && len(m.importing)+len(m.draining)+len(m.moves()) == 0
}

// complete reports whether self has everything that its shard has acknowledged, as far as it
// knows: it is a member with the life of its present data.
func (m *Machine) complete() bool {
	set := m.ownSet()
	return set == nil || slices.Contains(set.Members, Member{m.self.id, m.life})
}

// maxDropTime limits how long an idle primary hides the keys of slots that it has lost.
const maxDropTime Millis = 2000

// noteIdle keeps what self has to remember of being idle.
func (m *Machine) noteIdle() {
	idle := m.idle()
	if !idle {
		m.busyAt = m.now.Mono
	}
	drops := !idle || m.busyAt != 0 && m.since(m.busyAt) < maxDropTime && m.cfg.keys() > 0
	m.dropsKeys, m.viewChanged = drops, m.viewChanged || drops != m.dropsKeys
	m.blank = m.self.isPrimary() && (idle || m.blank && m.lead.set == nil)
}

// inSet reports whether self is a member of its shard's in-sync set, so that its data is recent
// however long it has not heard of its primary.
func (m *Machine) inSet() bool { return m.cfg.SafeWrites && m.ownSet() != nil && m.complete() }

// holders returns the members of the newest in-sync sets of self's shard that are known, with
// their nodes, nil for those that are unknown by now.
func (m *Machine) holders() map[NodeID]*node {
	all := map[NodeID]*node{}
	for _, set := range []*InSync{m.ownSet(), m.later} {
		if set == nil {
			continue
		}
		for _, o := range set.Members {
			if o.ID != m.self.id {
				all[o.ID] = m.byID.get(&o.ID)
			}
		}
	}
	return all
}

// findStrangers looks for voters that answer everything but messages about safe writes: nodes
// of other implementations, of older versions, or without the setting. They may vote for
// anybody.
func (m *Machine) findStrangers() {
	var who *node
	unknown := false
	for _, n := range m.nodes {
		if n == m.self || !m.isVoter(n) || n.isFail() {
			continue
		}
		unknown = unknown || n.safeHeard == 0
		if n.safeAsked != 0 && n.safeHeard < n.safeAsked && n.pongRecv-n.safeAsked > max(strangerTime, m.cfg.NodeTimeout/2) {
			who = n
		}
	}
	if who != nil && m.outside == nil {
		m.event(LevelWarn, "safe writes are not in force: this primary does not have cluster-safe-writes", who)
	}
	m.outside = who
	l := &m.lead
	ready := l.set != nil && m.now.Mono < l.until && (len(l.set.Members) > 1 || len(m.self.replicas) == 0)
	if m.mixed == (who != nil) || m.loose() && (unknown || !ready) {
		return // clients do not notice that writes become safe
	}
	m.mixed, m.viewChanged = who != nil, true
	if !m.mixed {
		m.event(LevelInfo, "safe writes are in force: all primaries take part in them", nil)
	}
}

// strangerTime is how long a voter may take for its first answer.
const strangerTime Millis = 2000

// keep records a set.
func (m *Machine) keep(set *InSync) {
	r := m.records.of(&set.Shard)
	r.set = set
	m.records.set(set.Shard, r)
	m.save(true)
	m.claimNow = m.claimNow || set.Leader == m.self.id
}

// bornSafe takes from nodes.conf what concerns safe writes.
func (m *Machine) bornSafe(boot *NodesConf) {
	if boot != nil {
		for _, c := range boot.Shards {
			m.records.set(c.Shard, record{c.Set, c.Vote})
		}
		m.life, m.lifeOffset = boot.Life, boot.LifeOffset // there only if the data is complete
		m.seated = boot.Seated != 0
		if m.cfg.SafeWrites {
			m.unchecked = boot.Unchecked
		}
		m.gaps, m.longestLease, m.longestLeaseAt = int(boot.Gaps), Millis(boot.Lease), m.now.Mono
		if m.life != 0 && !m.cfg.DurableData {
			m.claimNow = true // this process must not confirm anything before the life is out of the file
			m.save(true)
		}
		m.holdVotes()
	}
	m.drawLife()
}

// configureSafe takes account of new settings, before they replace the old ones.
func (m *Machine) configureSafe(cfg *Settings) {
	if m.cfg.SafeWrites != cfg.SafeWrites || m.cfg.DurableData != cfg.DurableData {
		m.save(true) // nodes.conf says whether the data outlives the process
	}
	if cfg.DataOffset != m.cfg.DataOffset && cfg.DataOffset != 0 {
		m.lifeOffset = cfg.DataOffset
		m.save(false)
	}
	if cfg.SafeWrites && cfg.NodeTimeout != m.cfg.NodeTimeout {
		// Voters drop their promise when they elect self again, so no lease may outlast the next one.
		m.lead.until = min(m.lead.until, m.now.Mono+usableLease(cfg.NodeTimeout))
		for _, n := range m.nodes {
			n.echo = 0
		}
	}
}

// switchSafe takes account of a change of Settings.SafeWrites. What was recorded until then says
// nothing about what happens without it, but the leases that self has given still run. With
// SafeMixed a cluster that serves goes on, and it is not in force before all voters take part.
func (m *Machine) switchSafe() {
	if m.silent {
		m.out.Silence = -1
	}
	m.safety = safety{life: m.life, gaps: m.gaps, mixed: m.cfg.SafeWrites && m.cfg.SafeMixed,
		leases: m.leases, longestLease: m.longestLease, longestLeaseAt: m.longestLeaseAt}
	m.drawLife()
}

func (m *Machine) drawLife() {
	if m.life == 0 && m.cfg.SafeWrites {
		m.life = max(m.rnd.Uint64(), 1)
	}
}

// saveSafe puts into nodes.conf what concerns safe writes.
func (m *Machine) saveSafe(c *NodesConf) {
	c.Life, c.LifeOffset, c.Seated, c.Unchecked = 0, 0, 0, m.unchecked
	if m.seated && m.self.isPrimary() {
		c.Seated = 1
	}
	if m.cfg.SafeWrites && m.cfg.DurableData {
		c.Life, c.LifeOffset = m.life, m.lifeOffset
	}
	c.Lease, c.Gaps, c.Shards = uint64(m.longestLease), uint64(m.gaps), m.savedRecords(c.Shards[:0])
}

// savedRecords returns the records for nodes.conf, by shard, without those of shards that are
// gone.
func (m *Machine) savedRecords(to []ConfShard) []ConfShard {
	for _, c := range m.records {
		gone := func() bool {
			return !slices.ContainsFunc(m.nodes, func(n *node) bool { return n.shard.Same(&c.Shard) })
		}
		if c.Set != nil && len(c.Set.Moves) > 0 && gone() { // it has given all its slots away
			set := *c.Set
			set.Moves, c.Set = nil, &set
		}
		if len(m.records) <= 2*len(m.nodes) || !gone() {
			to = append(to, c)
		}
	}
	return to
}
