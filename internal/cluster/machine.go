package cluster

import (
	"cmp"
	"slices"
)

// Machine is the cluster state of one node and the rules that change it. The package doc
// says how to drive it.
//
// Invariants, checked by CheckInvariants: the slot table, the nodes' slot sets
// and their counts agree; a replica owns no slot; currentEpoch is at least every
// configEpoch known and never falls but by RESET HARD; lastVoteEpoch never
// exceeds currentEpoch; every replica is in its primary's list and in no other.
type Machine struct {
	cfg Settings
	rnd Rand
	now Times // of the step in progress

	self      *node
	nodes     []*node // the table, in order of arrival, which everything sent or saved keeps
	byID      nodesByID
	deletions uint    // counts nodes deleted
	members   members // members.go

	slotTable      // who owns which slot (slottable.go)
	slotMoves      // open and interrupted moves of slots (interrupted.go)
	identity       // of the cluster (clusterid.go)
	clusterState   // whether it serves (state.go)
	election       // that self stands for (election.go)
	manualFailover // that self takes part in, on either side (manual.go)
	proof          // that self may serve after a start or a pause (stale.go)
	circle         // of two nodes that follow each other (circle.go)
	voting         // who votes (voters.go)
	watch          // over self's primary (watch.go)
	safety         // of acknowledged writes (insync.go)

	secret         Secret // secret.go
	secretRenewals uint64

	recovery *recovery // nil unless self is a restarted primary that does not serve yet

	links    table[link] // by id
	lastLink LinkID

	currentEpoch  uint64
	lastVoteEpoch uint64
	blacklist     []blacklisted

	local    Local // what the driver said last, and when
	localAt  Millis
	follows  NodeID // zero: replication is not configured
	followID uint64 // of the last Follow
	lastTask uint64

	needsFullSync bool // the next Follow must not continue the stream; it waits for an address
	loadedStrays  bool // this replica has loaded keys of other shards' slots, and has not synchronized since

	ticks    uint64
	lastTick Millis
	silentAt Millis // when the next silent node is suspected, if before the next tick; 0 = none
	redialAt Millis // when a run of refusals is long enough, if the next one comes; 0 = none
	pfails   int    // PFAIL nodes at the last tick

	gossipGen uint32
	gossiped  []*node // scratch of takeGossip
	suspects  []*node // newly suspected in this step
	sent      [TypeCount]uint64
	received  [TypeCount]uint64

	todo      todo  // put off to the end of the step
	out, last Ready // being filled; handed out by the last Ready
	toSave
	shown
	slotsChecked bool // by CheckInvariants, since the last change
}

type todo uint8

const (
	todoManual todo = 1 << iota
	todoFailover
	todoState
	todoPong
	todoTell // a replica tells its primary what it knows of its slots (insyncmove.go)
)

// blacklisted is an id that may not come back through gossip before until. Other nodes are
// told about it unless quiet is set.
type blacklisted struct {
	id    NodeID
	until Millis
	quiet bool
}

// New makes a machine. boot is what nodes.conf held, nil at the first start: the
// node then draws its id, and the first Ready saves. boot must have exactly one
// node with FlagMyself. The first Ready also holds the first View.
func New(cfg Settings, rnd Rand, boot *NodesConf, now Times) *Machine {
	m := &Machine{
		cfg: cfg, rnd: rnd, now: Times{Mono: max(now.Mono, 1), Wall: now.Wall},
		byID:      nodesByID{newTable[node](32)},
		links:     newTable[link](32),
		slotTable: slotTable{owners: new([SlotCount]uint16), slotsGen: 1},
		slotMoves: slotMoves{
			migrating: map[uint16]*node{}, importing: map[uint16]*node{},
			divided: map[uint16]*node{}, divisions: map[uint16]division{}, withheld: map[uint16]Millis{}, draining: map[uint16]drain{},
			deleted: map[uint16]*node{}, movedIn: map[uint16]*node{}, revoked: map[uint16]*node{},
		},
		clusterState: clusterState{state: StateFail, reason: "this node has just started"},
		election:     election{votedBy: map[*node]struct{}{}},
		proof:        proof{outvoted: map[*node]NodeID{}},
	}
	fill(m.owners[:], NoSlotOwner)
	m.local.PrimaryLinkAge = -1
	m.localAt = now.Mono
	m.bornSafe(boot)
	m.drawSecret()
	if boot == nil {
		m.self = m.addNode(m.randomID(), FlagMyself|FlagPrimary)
		m.event(LevelInfo, "no cluster configuration found, created a new node", m.self)
		m.claimNow = true
		m.save(true)
	} else {
		m.load(boot)
		if cfg.ByHostname {
			m.self.addr.IP = "" // the first PING tells it
		}
		if cfg.WakeGuard && m.self.servesSlots() {
			m.wokeAt = m.now.Mono // the others in the file may be unreachable
		}
		m.unproven = cfg.StalePrimaryGuard && m.self.servesSlots()
	}
	m.countVoters() // messages may come before the first tick
	m.applySettings()
	m.todo |= todoState
	m.viewChanged = true
	m.endStep()
	return m
}

// load fills the table from nodes.conf.
func (m *Machine) load(c *NodesConf) {
	m.currentEpoch = c.CurrentEpoch
	m.lastVoteEpoch = c.LastVoteEpoch
	m.clusterID = c.ClusterID
	m.voters = c.Voters
	get := func(id NodeID) *node {
		if n := m.byID.get(&id); n != nil {
			return n
		}
		return m.addNode(id, 0)
	}
	for i := range c.Nodes { // in the order of the lines, even if one names a later one
		get(c.Nodes[i].ID)
	}
	for i := range c.Nodes {
		cn := &c.Nodes[i]
		n := get(cn.ID)
		n.flags |= roleOf(cn) | cn.Flags&^(FlagHandshake|FlagMeet|FlagMigrateTo|FlagPrimary|FlagReplica)
		n.addr = cn.Addr
		n.Names, n.hearsay = cn.Names, cn.Hearsay
		if !cn.ShardID.IsZero() {
			n.shard = cn.ShardID
		}
		if n.is(FlagMyself) {
			if m.self != nil {
				panic("cluster: two nodes of nodes.conf are myself")
			}
			m.self = n
		}
		if n.isFail() {
			n.flags &^= FlagPFail
			n.failTime = m.now.Mono
		}
		if cn.PingSent != 0 || n.is(FlagNoAddr) {
			n.pingSent = m.now.Mono
		}
		if cn.PongReceived != 0 {
			n.pongRecv = m.now.Mono
		}
		if !cn.Primary.IsZero() && cn.Primary != cn.ID {
			m.setPrimary(n, get(cn.Primary))
		} else {
			n.configEpoch = cn.ConfigEpoch
		}
		m.bindFree(cn.Slots, n)
	}
	if m.self == nil {
		panic("cluster: no node of nodes.conf is myself")
	}
	for i := range c.Nodes {
		cn := &c.Nodes[i]
		n := m.byID.get(&cn.ID)
		if n.is(FlagMyself) {
			for _, s := range cn.Migrating {
				m.migrating[s.Slot] = get(s.Node)
			}
			for _, s := range cn.Importing {
				m.importing[s.Slot] = get(s.Node)
			}
		}
		if n.primary != nil {
			n.shard = n.primary.shard
		}
		m.currentEpoch = max(m.currentEpoch, n.configEpoch)
	}
	m.currentEpoch = max(m.currentEpoch, m.lastVoteEpoch) // or it could vote again in that epoch
	if m.self.isReplica() && m.self.slotCount > 0 {
		m.rebind(m.self.slots, nil)
	}
}

// roleOf resolves what a line of nodes.conf says about a node's role: a node that follows
// another is a replica, and the local node must have a role.
func roleOf(cn *ConfNode) Flags {
	switch {
	case !cn.Primary.IsZero() && cn.Primary != cn.ID:
		return FlagReplica
	case cn.Flags.Has(FlagPrimary) || cn.Flags.Has(FlagMyself) && !cn.Flags.Has(FlagReplica):
		return FlagPrimary
	}
	return cn.Flags & FlagReplica
}

// Configure replaces the settings at run time.
func (m *Machine) Configure(now Times, cfg Settings) {
	m.begin(now)
	if m.cfg.AnnounceIP != "" && cfg.AnnounceIP == "" {
		m.self.addr.IP = "" // until the next PING or MEET tells it
		m.membersChanged()
	}
	m.configureSafe(&cfg)
	m.viewChanged = m.viewChanged || m.cfg.SafeWrites != cfg.SafeWrites || m.cfg.SafeMixed != cfg.SafeMixed
	switched := m.cfg.SafeWrites != cfg.SafeWrites
	m.cfg = cfg
	if switched {
		m.switchSafe()
	}
	m.applySettings()
	m.todo |= todoState // cluster-require-full-coverage
	m.endStep()
}

// Settings returns the settings in force.
func (m *Machine) Settings() Settings { return m.cfg }

// applySettings updates what self announces.
func (m *Machine) applySettings() {
	s, c := m.self, &m.cfg
	a := c.Ports
	a.IP = s.addr.IP
	if c.AnnounceIP != "" {
		a.IP = c.AnnounceIP
	}
	f := s.flags &^ (FlagNoFailover | FlagLightPubSub | FlagLightModule | FlagPFail | FlagFail | FlagNoAddr)
	if c.ReplicaNoFailover {
		f |= FlagNoFailover
	}
	if c.LightMessages {
		f |= FlagLightPubSub | FlagLightModule
	}
	if s.addr == a && s.flags == f && s.Names == c.Names {
		return
	}
	s.addr, s.flags, s.Names = a, f, c.Names
	m.membersChanged()
	m.changed(s)
	m.save(false)
}

// Step takes one input.
func (m *Machine) Step(now Times, in Input) {
	m.begin(now)
	switch in := in.(type) {
	case Tick:
		m.tick()
	case Wake:
		m.wake()
	case Recv:
		m.recv(in)
	case Heard:
		m.heard(in.Link)
	case Accepted:
		m.links.put(uint64(in.Link), &link{id: in.Link, created: now.Mono, up: true})
	case LinkUp:
		m.linkUp(in.Link)
	case LinkDown:
		m.linkDown(in)
	case Local:
		m.takeLocal(in)
		if m.mfEnd != 0 && m.self.isReplica() {
			m.todo |= todoManual
		}
	case Probed:
		m.takeProbed(in)
	case PromoteDenied:
		m.announceFailure(in)
	case Done:
		m.paused(in.ID)
	default:
		panic("cluster: unknown input")
	}
	m.endStep()
}

// takeLocal stores facts about the node's data. Facts from before the last Follow took
// effect say nothing about the present primary.
func (m *Machine) takeLocal(in Local) {
	m.viewChanged = m.viewChanged || m.cfg.SafeWrites && in.Unsynced != m.local.Unsynced
	if (in.ReplOffset > 0) != (m.local.ReplOffset > 0) {
		m.changed(m.self)
	}
	if in.FollowID != 0 && in.FollowID != m.followID && m.self.isReplica() {
		m.local.ReplOffset, m.local.Position, m.local.Loading = in.ReplOffset, in.Position, in.Loading
		m.local.Unsynced = m.local.Unsynced || in.Unsynced
		m.local.MissedWrites = m.local.MissedWrites || in.MissedWrites
		m.local.Unsaved = in.Unsaved
		return
	}
	m.local, m.localAt = in, m.now.Mono
	m.loadedStrays = m.loadedStrays && !in.PrimaryLinkUp
}

// begin starts a step at the given time. The monotonic clock must not go back.
func (m *Machine) begin(now Times) {
	now.Mono = max(now.Mono, m.now.Mono, 1)
	m.now = now
	if m.cfg.WakeGuard && m.lastTick != 0 && now.Mono-m.lastTick > m.cfg.WakeGap() {
		m.woke()
	}
}

// endStep does what was put off: failover steps first, then the state, then the broadcast.
// Saving is left to Ready.
func (m *Machine) endStep() {
	for m.todo != 0 {
		t := m.todo
		m.todo = 0
		switch {
		case t&todoManual != 0 && m.self.isReplica():
			m.manualStep()
			m.failoverStep()
		case t&todoFailover != 0:
			m.failoverStep()
		}
		if (t|m.todo)&todoState != 0 {
			m.todo &^= todoState
			m.evaluate()
		}
		if len(m.suspects) > 0 {
			m.tellSuspects()
		}
		if t&todoPong != 0 {
			m.broadcastPong()
		} else if t&todoTell != 0 && m.self.isReplica() && m.self.primary != nil {
			m.sendGossip(m.self.primary.out, TypePong)
		}
	}
}

// Ready returns what the machine wants done since the last call.
func (m *Machine) Ready() Ready {
	rd := m.out
	m.out, m.last = Ready{
		Tasks: m.last.Tasks[:0], Close: m.last.Close[:0], Dial: m.last.Dial[:0], Send: m.last.Send[:0],
	}, rd
	if m.saveNow {
		rd.Save, rd.Sync, rd.Claim = m.Conf(), m.syncNow || m.slotsNow, m.syncNow && m.claimNow
		rd.Later = m.slotsNow && !m.syncNow
		if rd.Sync && !rd.Later && m.fresh != nil {
			m.fresh, m.viewChanged = nil, true
		}
		m.saveNow, m.syncNow, m.claimNow, m.epochNow, m.slotsNow = false, false, false, false, false
	}
	if !m.cfg.NoViews && (m.viewChanged || m.view != m.published) {
		rd.View = m.View()
		m.published = rd.View
	}
	return rd
}

// Conf returns the state to be written to nodes.conf.
func (m *Machine) Conf() *NodesConf {
	c := m.cfg.Pool.conf()
	if cap(c.Nodes) < len(m.nodes) {
		c.Nodes = make([]ConfNode, 0, len(m.nodes)+len(m.nodes)/8)
	}
	c.CurrentEpoch, c.LastVoteEpoch, c.ClusterID, c.Nodes = m.currentEpoch, m.lastVoteEpoch, m.clusterID, c.Nodes[:0]
	c.Voters = m.voters
	m.saveSafe(c)
	for _, n := range m.nodes {
		if n.inHandshake() {
			continue
		}
		c.Nodes = c.Nodes[:len(c.Nodes)+1]
		cn := &c.Nodes[len(c.Nodes)-1] // filled in place: a copy would double the cost of a save
		cn.ID, cn.Addr, cn.Hearsay, cn.ShardID = n.id, n.addr, n.hearsay, n.shard
		cn.Names = n.Names
		cn.Flags, cn.ConfigEpoch, cn.Connected = n.flags, m.epochOf(n), n.out != nil || n == m.self
		cn.PingSent, cn.PongReceived = m.wall(n.pingSent), m.wall(n.pongRecv)
		cn.Slots, cn.Primary, cn.Migrating, cn.Importing = n.shareSlots(), NodeID{}, nil, nil
		if n.primary != nil && !n.primary.inHandshake() {
			cn.Primary = n.primary.id
		}
		if n == m.self {
			cn.Migrating = markers(m.migrating)
			cn.Importing = markers(m.importing)
		}
	}
	return c
}

func markers(marks map[uint16]*node) []SlotMark {
	if len(marks) == 0 {
		return nil
	}
	list := make([]SlotMark, 0, len(marks))
	for slot, n := range marks {
		list = append(list, SlotMark{slot, n.id})
	}
	slices.SortFunc(list, func(a, b SlotMark) int { return cmp.Compare(a.Slot, b.Slot) })
	return list
}

// save makes the next Ready ask for nodes.conf to be written, durably if sync is set.
func (m *Machine) save(sync bool) {
	m.saveNow = true
	m.syncNow = m.syncNow || sync
}

// wall converts a stored monotonic time to Unix time.
func (m *Machine) wall(t Millis) Millis {
	if t == 0 {
		return 0
	}
	return max(t+m.now.Wall-m.now.Mono, 1)
}

// task queues a task.
func (m *Machine) task(e Task) { m.out.Tasks = append(m.out.Tasks, e) }

// event queues a line for the log. n may be nil.
func (m *Machine) event(l EventLevel, what string, n *node) {
	if m.cfg.NoEvents {
		return
	}
	m.eventX(Event{Level: l, What: what, Slot: -1}, n)
}

func (m *Machine) eventX(e Event, n *node) {
	if m.cfg.NoEvents {
		return
	}
	if n != nil {
		e.Node = n.id
	}
	m.task(e)
}

// send queues msg on l; a nil link drops it.
func (m *Machine) send(l *link, msg *Message) {
	if l == nil || l.closed {
		return
	}
	if msg.Type < TypeCount {
		m.sent[msg.Type]++
	}
	m.out.Send = append(m.out.Send, Envelope{Link: l.id, Msg: msg, Compact: l.compact})
}

// header starts a message of type t.
func (m *Machine) header(t Type) *Message {
	msg := m.cfg.Pool.message()
	m.fillHeader(msg, t)
	return msg
}

func (m *Machine) fillHeader(msg *Message, t Type) {
	s := m.self
	owner := s
	if s.isReplica() && s.primary != nil {
		owner = s.primary
	}
	msg.Type = t
	msg.Port, msg.PPort = m.cfg.wirePorts(s.addr)
	msg.BusPort = s.addr.BusPort
	msg.CurrentEpoch, msg.ConfigEpoch = m.currentEpoch, owner.configEpoch
	if m.unproven {
		msg.ConfigEpoch = 0
	}
	msg.ClusterID = m.clusterID
	msg.Features, msg.VoterMode, msg.VoterVersion = m.features(), m.voters.Mode, m.voters.Set.Version
	msg.Offset, msg.Sender, msg.Slots = m.local.ReplOffset, s.id, m.claims(owner)
	msg.IP, msg.Flags, msg.State = m.cfg.AnnounceIP, s.flags, m.state
	if s.primary != nil {
		msg.ReplicaOf = s.primary.id
		if s.primary.isFail() {
			msg.Flags |= FlagPrimaryFail
		}
	}
	if m.mfPaused {
		msg.MFlags |= MFlagPaused
	}
}

// broadcast queues one message to every node but self and handshakes.
func (m *Machine) broadcast(msg *Message) {
	for _, n := range m.nodes {
		if n != m.self && !n.inHandshake() {
			m.send(n.out, msg)
		}
	}
}

// since returns how long ago t was; a time of 0 counts as very long ago.
func (m *Machine) since(t Millis) Millis {
	if t == 0 {
		return 1 << 60
	}
	return m.now.Mono - t
}
