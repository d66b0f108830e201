package cluster

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
)

// Command is a CLUSTER subcommand that changes something, for Machine.Admin. Arguments that
// are ids are kept as raw text, because error replies quote them.
type Command interface{ command() }

// The commands.
type (
	// Meet starts a handshake. BusPort 0 means Port + 10000.
	Meet struct {
		IP            string
		Port, BusPort int64
	}
	// Forget deletes a node and blacklists its id.
	Forget struct{ Node string }
	// Replicate makes this node a replica of Node.
	Replicate struct{ Node string }
	// Leave makes a replica an empty primary, in a shard of its own.
	Leave struct{}
	// Failover starts a manual failover of a replica.
	Failover struct{ Mode FailoverMode }
	// AddSlots binds slots to this node, DelSlots unbinds slots here. The numbers must be
	// in range; a slot named twice is refused. Bad is the error for what follows Slots in
	// the command. It is returned only if nothing is wrong with Slots.
	AddSlots struct {
		Slots []int
		Bad   error
	}
	DelSlots struct {
		Slots []int
		Bad   error
	}
	// FlushSlots unbinds all slots of this node.
	FlushSlots struct{}
	// SetSlot opens, closes or assigns a slot. Propagated is set if it came over the
	// replication link.
	SetSlot struct {
		Slot       int
		Action     SlotAction
		Node       string
		Propagated bool
	}
	// LoadMarkers replaces all open slots with those that a full sync gives a replica.
	// Markers that name unknown nodes are left out.
	LoadMarkers struct{ Migrating, Importing []SlotMark }
	// Reset empties the node table.
	Reset struct{ Hard bool }
	// BumpEpoch takes a new configEpoch without agreement.
	BumpEpoch struct{}
	// SetConfigEpoch gives a fresh node its first configEpoch.
	SetConfigEpoch struct{ Epoch int64 }
	// SaveConfig makes the next Ready save and sync.
	SaveConfig struct{}
	// CountFailureReports counts the valid failure reports about Node.
	CountFailureReports struct{ Node string }
	// KillLinks closes the links to and from a node (DEBUG CLUSTERLINK KILL).
	KillLinks struct {
		Node     string
		To, From bool
	}
)

// FailoverMode is the option of CLUSTER FAILOVER.
type FailoverMode uint8

// The modes: in agreement with the primary, without it, without votes.
const (
	FailoverDefault FailoverMode = iota
	FailoverForce
	FailoverTakeover
)

// SlotAction is the action of CLUSTER SETSLOT.
type SlotAction uint8

// The actions.
const (
	SlotMigrating SlotAction = iota
	SlotImporting
	SlotNode
	SlotStable
)

func (Meet) command()                {}
func (Forget) command()              {}
func (Replicate) command()           {}
func (Leave) command()               {}
func (Failover) command()            {}
func (AddSlots) command()            {}
func (DelSlots) command()            {}
func (FlushSlots) command()          {}
func (SetSlot) command()             {}
func (LoadMarkers) command()         {}
func (Reset) command()               {}
func (BumpEpoch) command()           {}
func (SetConfigEpoch) command()      {}
func (SaveConfig) command()          {}
func (CountFailureReports) command() {}
func (KillLinks) command()           {}

// AdminReply is the reply of a command that succeeded: OK, unless a field says more.
type AdminReply struct {
	// TAKEOVER sets one of these: the node that takes over, or the primary that will choose it.
	Promoted, Chooser NodeID

	Bumped bool   // BumpEpoch: a new epoch was taken
	Epoch  uint64 // BumpEpoch: own configEpoch
	Count  int    // CountFailureReports
	// Pending says why AwaitSlots, GiveSlots or HandSlot must be repeated.
	Pending string
}

// AdminError is the error reply of a command, without the leading dash.
type AdminError string

func (e AdminError) Error() string { return string(e) }

// ErrMayBeReplaced refuses to take slots. Unless the node is still cut off, it lasts for at most 5 s.
const ErrMayBeReplaced = AdminError("ERR This node was cut off a moment ago and may have been replaced. Try again")

func errf(format string, args ...any) error {
	return AdminError("ERR " + fmt.Sprintf(format, args...))
}

// Admin executes a command. An error is always an AdminError; then nothing has changed.
func (m *Machine) Admin(now Times, cmd Command) (AdminReply, error) {
	m.begin(now)
	defer m.endStep()
	if err := m.refuseAsWitness(cmd); err != nil {
		return AdminReply{}, err
	}
	switch c := cmd.(type) {
	case SwitchOver:
		return AdminReply{}, m.switchOver(c)
	case SetVoters:
		m.setVoters(c)
		return AdminReply{}, nil
	case ResetVoters:
		return AdminReply{}, m.resetVoters()
	case AcceptData:
		return AdminReply{}, m.acceptData()
	case AcceptClusterID:
		m.acceptedID, m.acceptedAt = c.ID, m.now.Mono
		return AdminReply{}, nil
	case Meet:
		return AdminReply{}, m.meet(c)
	case Forget:
		return AdminReply{}, m.forgetCommand(c)
	case Replicate:
		return AdminReply{}, m.replicate(c)
	case Leave:
		m.leave()
		return AdminReply{}, nil
	case Failover:
		return m.failover(c)
	case AddSlots:
		return AdminReply{}, m.addSlots(c)
	case DelSlots:
		return AdminReply{}, m.delSlots(c)
	case FlushSlots:
		return AdminReply{}, m.flushSlots()
	case SetSlot:
		return AdminReply{}, m.setSlot(c)
	case LoadMarkers:
		m.loadMarkers(c)
		return AdminReply{}, nil
	case Undivide:
		m.undivide(c)
		return AdminReply{}, nil
	case Whole:
		for slot := range c.Slots.All() {
			m.noted(slot)
			m.handed.Add(slot)
			delete(m.revoked, uint16(slot))
			delete(m.movedIn, uint16(slot)) // it may go back to the node it came from
		}
		return AdminReply{}, nil
	case Revoke:
		m.revoke(c)
		return AdminReply{}, nil
	case Reset:
		return AdminReply{}, m.reset(c)
	case BumpEpoch:
		bumped := m.bumpEpoch()
		return AdminReply{Bumped: bumped, Epoch: m.self.configEpoch}, nil
	case SetConfigEpoch:
		return AdminReply{}, m.setConfigEpoch(c)
	case TakeSlots:
		return AdminReply{}, m.takeSlots(c)
	case AwaitSlots:
		if slot := m.firstOpen(c.Slots); slot >= 0 {
			return AdminReply{}, errf("Slot %d is being moved key by key", slot)
		}
		why, err := m.awaitSlots(c, MoveAwaited)
		return AdminReply{Pending: why}, err
	case OfferSlots:
		m.offerSlots(c)
		return AdminReply{}, nil
	case GiveSlots:
		why, err := m.giveSlots(c)
		return AdminReply{Pending: why}, err
	case HandSlot:
		why, err := m.handSlot(c)
		return AdminReply{Pending: why}, err
	case SaveConfig:
		m.save(true)
		return AdminReply{}, nil
	case CountFailureReports:
		n := m.lookup(c.Node)
		if n == nil {
			return AdminReply{}, errf("Unknown node %s", c.Node)
		}
		m.expireReports(n)
		return AdminReply{Count: len(n.reports)}, nil
	case KillLinks:
		n := m.lookup(c.Node)
		if n == nil {
			return AdminReply{}, errf("Unknown node %s", c.Node)
		}
		if c.To {
			m.closeLink(n.out)
		}
		if c.From {
			m.closeLink(n.in)
		}
		return AdminReply{}, nil
	}
	panic("cluster: unknown command")
}

func (m *Machine) lookup(text string) *node {
	id, ok := ParseID(text)
	if !ok {
		return nil
	}
	return m.byID.get(&id)
}

func (m *Machine) meet(c Meet) error {
	if c.Port < 1 || c.Port > 65535 {
		return errf("Port number is out of range")
	}
	bus := c.BusPort
	if bus == 0 {
		bus = c.Port + BusOffset
	}
	if bus < 1 || bus > 65535 {
		return errf("Cluster bus port number is out of range")
	}
	ip, err := netip.ParseAddr(c.IP)
	if err != nil || ip.Zone() != "" {
		return errf("Invalid node address specified: %s:%d", c.IP, c.Port)
	}
	a := m.cfg.addrFromWire(ip.String(), uint16(c.Port), 0, uint16(bus))
	for _, n := range m.nodes {
		if n.inHandshake() && n.addr.IP == a.IP && n.addr.BusPort == a.BusPort &&
			(n.addr.Port == a.Port && a.Port != 0 || n.addr.TLSPort == a.TLSPort && a.TLSPort != 0) {
			return nil
		}
	}
	n := m.addNode(m.randomID(), FlagHandshake|FlagMeet)
	n.addr = a
	return nil
}

func (m *Machine) forgetCommand(c Forget) error {
	n := m.lookup(c.Node)
	if n == nil {
		if id, ok := ParseID(c.Node); ok && m.isBlacklisted(id) {
			return nil
		}
		return errf("Unknown node %s", c.Node)
	}
	if n == m.self {
		return errf("I tried hard but I can't forget myself...")
	}
	if m.self.isReplica() && m.self.primary == n {
		return errf("Can't forget my master!")
	}
	if m.needed(n) {
		return errf("With cluster-safe-writes, a node that owns slots or takes part in a slot migration cannot be forgotten; fix the cluster first")
	}
	if m.stillServes(n) {
		return errf("Node %s owns slots and has not failed. Move its slots or fail over to a replica first, or stop it and wait for the node timeout", c.Node)
	}
	if m.lastOfMajority(n) {
		return errf("The voters would lose their majority without this node. Try again when the voters have changed. If most of them are gone for good, run CLUSTER VOTERS RESET first")
	}
	m.event(LevelInfo, "forgotten by command", n)
	m.forget(n, m.cfg.BlacklistTTL)
	return nil
}

func (m *Machine) replicate(c Replicate) error {
	n, s := m.lookup(c.Node), m.self
	switch {
	case n == nil:
		return errf("Unknown node %s", c.Node)
	case n == s:
		return errf("Can't replicate myself")
	case n.isReplica():
		return errf("I can only replicate a master, not a replica.")
	case n.features&FeatureWitness != 0:
		return errf("Node %s is a witness and holds no data", c.Node)
	case s.isPrimary() && (s.slotCount > 0 || m.cfg.keys() > 0):
		return errf("To set a master the node must be empty and without assigned slots.")
	case s.primary == n:
		return nil
	case m.cfg.SafeWrites && n.shard == s.shard && n.slotCount == 0 && m.successorOf(n) != nil:
		// Self would take n's older data, and still count as a member of the in-sync set.
		return errf("Node %s has been replaced as the primary of this shard by %s, and lacks acknowledged writes", n.id, m.successorOf(n).id)
	}
	m.becomeReplica(n, true, n.shard != s.shard)
	m.save(true)
	m.todo |= todoState
	return nil
}

func (m *Machine) leave() {
	s := m.self
	if s.isPrimary() {
		return
	}
	m.emptyPrimary()
	clear(m.migrating)
	clear(m.importing)
	m.resetManualFailover()
	m.event(LevelInfo, "left its shard by command", s)
	m.changed(s)
	m.save(true)
	m.todo |= todoState
}

// emptyPrimary turns a replica into a primary without slots, in a shard of its own.
func (m *Machine) emptyPrimary() {
	s := m.self
	m.setPrimary(s, nil)
	s.flags = s.flags&^FlagReplica | FlagPrimary
	m.follows = NodeID{}
	m.endReplication()
	m.endLife()
	s.shard = m.randomID()
	m.task(FlushAll{})
}

func (m *Machine) failover(c Failover) (AdminReply, error) {
	if c.Mode != FailoverTakeover {
		return AdminReply{}, m.promoteSelf(c)
	}
	if reply, done, err := m.takeOverBest(); done {
		return reply, err
	}
	return AdminReply{Promoted: m.self.id}, m.promoteSelf(c)
}

func (m *Machine) promoteSelf(c Failover) error {
	p := m.self.primary
	switch {
	case !m.self.isReplica():
		return errf("You should send CLUSTER FAILOVER to a replica")
	case p == nil:
		return errf("I'm a replica but my master is unknown to me")
	case c.Mode == FailoverDefault && (p.isFail() || p.out == nil):
		return errf("Master is down or failed, please use CLUSTER FAILOVER FORCE")
	case c.Mode == FailoverForce && m.cfg.SafeWrites && m.ownSet() != nil:
		return m.forceSafely()
	}
	if c.Mode == FailoverTakeover {
		m.forceVotersIfLost()
	}
	m.startManual(c.Mode)
	return nil
}

// checkSlots checks the arguments of ADDSLOTS and DELSLOTS.
func (m *Machine) checkSlots(slots []int, add bool) error {
	var seen SlotSet
	for _, slot := range slots {
		switch owned := m.owner(slot) != nil; {
		case add && owned:
			return errf("Slot %d is already busy", slot)
		case !add && !owned:
			return errf("Slot %d is already unassigned", slot)
		case seen.Has(slot):
			return errf("Slot %d specified multiple times", slot)
		}
		seen.Add(slot)
	}
	return nil
}

func (m *Machine) addSlots(c AddSlots) error {
	if err := cmp.Or(m.checkSlots(c.Slots, true), c.Bad); err != nil {
		return err
	}
	claimed := m.claimNow
	for _, slot := range c.Slots {
		before := m.deleted[uint16(slot)]
		delete(m.importing, uint16(slot))
		m.bindSlot(slot, m.self)
		m.divide(slot, before)
		m.withhold(slot)
	}
	m.oddSlots = m.oddSlots || m.self.isReplica()
	if len(c.Slots) == 1 {
		m.saveSlot(c.Slots[0], claimed, false, m.self.isReplica())
	} else {
		m.save(true)
	}
	m.todo |= todoState
	return nil
}

func (m *Machine) delSlots(c DelSlots) error {
	if err := cmp.Or(m.checkSlots(c.Slots, false), c.Bad); err != nil {
		return err
	}
	var lost *SlotSet
	cur := m.myPrimary()
	m.deletedAt = m.now.Mono
	for _, slot := range c.Slots {
		owner := m.owner(slot)
		if owner == cur {
			addTo(&lost, slot)
		}
		before := owner
		if owner == m.self {
			before = m.divided[uint16(slot)]
		}
		if m.self.isPrimary() && (owner == m.self || m.importing[uint16(slot)] != nil || m.overtaken.Has(slot)) {
			m.startDrain(slot, true)
		}
		m.unbind(slot)
		if before != nil {
			m.deleted[uint16(slot)] = before
		}
	}
	if lost != nil {
		m.task(SlotsLost{lost})
	}
	m.dropUnusedClusterID()
	if len(c.Slots) == 1 {
		m.saveSlot(c.Slots[0], m.claimNow, false, lost != nil)
	} else {
		m.save(true)
	}
	m.todo |= todoState
	return nil
}

// saveSlot saves what a command has changed about one slot. claimed says that news about
// self was already waiting to be saved, had that the slot was self's before. redis-cli
// changes thousands of slots one after another, so the change is made durable at once only
// if sync is set, or if self claims more than a slot without keys (see Ready.Later).
func (m *Machine) saveSlot(slot int, claimed, had, sync bool) {
	if !claimed && !m.epochNow && m.cfg.keysInSlot(slot) == 0 {
		m.claimNow = false
		if !had && m.owner(slot) == m.self {
			addTo(&m.fresh, slot)
		}
	}
	m.save(m.claimNow || sync)
	m.slotsNow = true
}

func (m *Machine) flushSlots() error {
	if m.cfg.keys() > 0 {
		return errf("DB must be empty to perform CLUSTER FLUSHSLOTS.")
	}
	m.unbindAll(m.self)
	m.dropUnusedClusterID()
	m.save(true)
	m.todo |= todoState
	return nil
}

// unbindAll takes all slots from n.
func (m *Machine) unbindAll(n *node) {
	if n.slotCount == 0 {
		return
	}
	lost := *n.slots
	m.rebind(&lost, nil)
	if n == m.self {
		m.task(SlotsLost{&lost})
	}
}

func (m *Machine) setConfigEpoch(c SetConfigEpoch) error {
	switch {
	case c.Epoch < 0:
		return errf("Invalid config epoch specified: %d", c.Epoch)
	case len(m.nodes) > 1:
		return errf("The user can assign a config epoch only when the node does not know any other node.")
	case m.self.configEpoch != 0:
		return errf("Node config epoch is already non-zero")
	}
	m.setOwnEpoch(uint64(c.Epoch))
	m.todo |= todoState
	return nil
}

// reset makes this node like a fresh one.
func (m *Machine) reset(c Reset) error {
	s := m.self
	if s.isPrimary() && m.cfg.keys() > 0 {
		return errf("CLUSTER RESET can't be called with master nodes containing keys")
	}
	if s.isPrimary() && len(m.moves()) > 0 {
		return errf("This node is handing over or taking over slots; try again later")
	}
	if s.isReplica() {
		m.emptyPrimary()
	} else if m.cfg.SafeWrites { // voters know sets of its shard, which it is about to forget
		s.shard = m.randomID()
	}
	clear(m.migrating)
	clear(m.importing)
	m.loseClusterID()
	m.drawSecret() // the next cluster must not learn the secret of this one
	m.forgetMoves(nil)
	m.resetManualFailover()
	m.authTime, m.authSent = 0, false
	m.safety = safety{life: m.life, gaps: m.gaps}
	m.retireVoter(c.Hard)
	m.unbindAll(s)
	for _, n := range slices.Clone(m.nodes) {
		if n != s {
			m.deleteNode(n)
		}
	}
	// The peers of accepted links still know the node by its old name.
	m.blacklist = nil
	s.flags &^= FlagMigrateTo
	if c.Hard {
		m.currentEpoch, m.lastVoteEpoch, s.configEpoch = 0, 0, 0
		m.renameNode(s, m.randomID())
		m.claimNow = true
		s.shard = m.randomID()
		m.event(LevelInfo, "reset hard: new node id", s)
	}
	m.changed(s)
	m.save(true)
	m.todo |= todoState
	return nil
}

// CheckSetSlot returns the error that the command would have now. It can be asked before
// the command is sent to this node's replicas.
func (m *Machine) CheckSetSlot(c SetSlot) error {
	if m.self.isReplica() && !c.Propagated {
		return errf("Please use SETSLOT only with masters.")
	}
	slot, cur := c.Slot, m.myPrimary()
	if slot < 0 || slot >= SlotCount {
		return errf("Invalid or out of range slot")
	}
	if c.Action != SlotNode && !c.Propagated && changesHands(m.moves(), slot) && !inMove(m.moves(), slot, MoveTaken) {
		return errf("Slot %d is being handed over to another node; try again later", slot)
	}
	mine := cur != nil && m.owner(slot) == cur
	n := m.lookup(c.Node)
	switch c.Action {
	case SlotMigrating, SlotImporting:
		migrating := c.Action == SlotMigrating
		switch {
		case migrating && !mine:
			return errf("I'm not the owner of hash slot %d", slot)
		case !migrating && mine:
			return errf("I'm already the owner of hash slot %d", slot)
		case n == nil:
			return errf("I don't know about node %s", c.Node)
		case n.isReplica():
			return errf("Target node is not a master")
		}
	case SlotStable:
	case SlotNode:
		switch {
		case n == nil:
			return errf("Unknown node %s", c.Node)
		case n.isReplica():
			return errf("Target node is not a master")
		case m.owner(slot) == m.self && n != m.self && m.cfg.keysInSlot(slot) > 0:
			return errf("Can't assign hashslot %d to a different node while I still hold keys for this hash slot.", slot)
		case n == m.self && m.importing[uint16(slot)] != nil && !c.Propagated && m.mayOutbidSuccessor():
			return ErrMayBeReplaced
		}
	default:
		return errf("Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP")
	}
	return nil
}

// setSlot opens, closes and assigns a slot.
func (m *Machine) setSlot(c SetSlot) error {
	if c.Propagated {
		m.closeOppositeMarker(c)
	}
	if err := m.CheckSetSlot(c); err != nil {
		return err
	}
	slot, cur := uint16(c.Slot), m.myPrimary()
	claimed, had := m.claimNow, m.owner(c.Slot) == m.self
	if m.overtaken != nil {
		m.overtaken.Remove(c.Slot)
	}
	switch n := m.lookup(c.Node); c.Action {
	case SlotMigrating:
		m.migrating[slot] = n
	case SlotImporting:
		m.openImport(c.Slot)
		m.importing[slot] = n
	case SlotStable:
		switch mine := cur != nil && m.owner(c.Slot) == cur; {
		case mine && m.migrating[slot] != nil:
			m.divide(c.Slot, m.migrating[slot])
		case !mine && m.importing[slot] != nil:
			m.startDrain(c.Slot, false)
		}
		delete(m.migrating, slot)
		delete(m.importing, slot)
		m.noted(c.Slot)
	case SlotNode:
		m.assignSlot(c.Slot, n, cur != nil && m.owner(c.Slot) == cur)
	}
	m.viewChanged = true
	m.saveSlot(c.Slot, claimed, had, c.Action == SlotStable || c.Propagated) // the stream's acknowledgement promises that it is saved
	m.todo |= todoState
	return nil
}

// closeOppositeMarker ends an earlier move of a slot when the primary's stream opens one in the
// other direction. A replica that has restarted from older files replays both. The end of the first
// came over the bus, and the second is refused because the slot has its present owner.
func (m *Machine) closeOppositeMarker(c SetSlot) {
	marks := m.migrating
	if c.Action == SlotMigrating {
		marks = m.importing
	} else if c.Action != SlotImporting {
		return
	}
	if marks[uint16(c.Slot)] != nil {
		delete(marks, uint16(c.Slot))
		m.viewChanged = true
		m.save(true)
	}
}

// assignSlot does SETSLOT NODE; mine says that the slot belonged to this shard.
func (m *Machine) assignSlot(slot int, n *node, mine bool) {
	if m.cfg.keysInSlot(slot) == 0 {
		delete(m.migrating, uint16(slot))
	}
	cur := m.myPrimary()
	unclaimed := m.owner(slot) != n && n == m.self.primary // see closeImports
	if m.owner(slot) != n {
		m.unbind(slot)
		m.bindSlot(slot, n)
		if mine {
			lost := new(SlotSet)
			lost.Add(slot)
			m.task(SlotsLost{lost})
		}
	}
	if mine && n != cur && cur.slotCount == 0 && m.mayLeaveShard() && n != m.self {
		m.becomeReplica(n, true, n.shard != m.self.shard)
	}
	if src := m.importing[uint16(slot)]; src != nil && (n == m.self || n == m.self.primary) && !unclaimed {
		delete(m.importing, uint16(slot))
		if n == m.self {
			m.movedIn[uint16(slot)] = src
			m.bumpEpoch()
			m.todo |= todoPong
		}
	}
}

func (m *Machine) loadMarkers(c LoadMarkers) {
	clear(m.migrating)
	clear(m.importing)
	// The other side of a move may since have become a replica in this shard. With a marker that names
	// itself, it would delete its own keys as copies after a promotion.
	for _, s := range c.Migrating {
		if n := m.byID.get(&s.Node); n != nil && n != m.self && s.Slot < SlotCount {
			m.migrating[s.Slot] = n
		}
	}
	for _, s := range c.Importing {
		if n := m.byID.get(&s.Node); n != nil && n != m.self && s.Slot < SlotCount {
			m.importing[s.Slot] = n
		}
	}
	m.viewChanged = true
	m.save(m.cfg.SafeWrites) // self may be elected with data that lacks what has moved
}

// AdoptKeys checks the data loaded at start against the slots. A slot with keys but without
// owner becomes this node's. It returns the slots that others own, whose keys are to be
// deleted. Call it once before the first Tick; a replica skips it.
func (m *Machine) AdoptKeys(now Times) (drop *SlotSet) {
	m.begin(now)
	defer m.endStep()
	if !m.self.isPrimary() || m.cfg.ModuleNoRedirect {
		return nil
	}
	for slot := range SlotCount {
		o := m.owner(slot)
		if o == m.self || m.importing[uint16(slot)] != nil || m.cfg.keysInSlot(slot) == 0 || m.comes(slot) {
			continue
		}
		if o == nil {
			m.eventX(Event{Level: LevelWarn, What: "slot with keys had no owner, taking it", Slot: slot}, nil)
			m.bindSlot(slot, m.self)
		} else {
			addTo(&drop, slot)
		}
		m.save(true)
		m.todo |= todoState
	}
	return drop
}
