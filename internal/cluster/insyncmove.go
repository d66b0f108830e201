package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// How slots change hands while writes are safe.
//
// The shard that gives slots away decides who owns them, by the in-sync set that a majority of
// the voters records. Both shards have the move in their sets:
//
//	source                                     target
//	   |                                         | awaits the slots, so that each of its
//	   |                                         |   successors keeps what comes
//	   |  <- - - data (package byslot) - - ->  | all members have everything
//	   | serves the slots no more and gives them |
//	   | a majority has recorded that            |
//	   |  safeYours -------------------------->  | takes them
//	   |                                         | a majority has recorded that: claims them
//	   |  <----------------------------- claim   |   with a new configEpoch, and serves
//
// Each step is final once it is recorded, so it does not matter who says it, how often or how
// late. A source that has given slots never serves them again, and the target, which has all
// data, cannot refuse them. A leader that awaits slots keeps asking the source's shard
// (safeWhose). Its leader says no (safeKept) only if it has not given them, and will not:
// what its predecessor had proposed without a majority no longer counts, and of its own moves
// it knows until when they may come to that (offers).
//
// An entry leaves the set when every member knows who owns the slots, by its headers. For the
// same reason a replica becomes a member only when it knows which slots its primary has.

// MoveID names a move of slots, on both sides.
type MoveID = NodeID

// SlotMove is a move of slots as one of the two shards sees it. It is immutable.
type SlotMove struct {
	ID    MoveID
	Other NodeID // the other shard
	Stage MoveStage
	Slots *SlotSet
}

// MoveStage says how far a move is.
type MoveStage uint8

// The stages: those of the target, and that of the source.
const (
	MoveAwaited MoveStage = iota // the source may give them at any time
	MoveTaken                    // they are this shard's
	MoveGiven                    // they are the other shard's
	// MoveAsked is MoveAwaited for a slot that has moved key by key: if its source keeps it, the
	// keys that are here stay, for they exist nowhere else.
	MoveAsked
)

func (h *SlotMove) awaited() bool { return h.Stage == MoveAwaited || h.Stage == MoveAsked }

// maxMoveBytes limits what the moves take in a message with a set.
const maxMoveBytes = 32 << 10

type (
	// AwaitSlots prepares this node for slots that are to come from From. It must have
	// succeeded before the source may give them. Repeat it while the reply is Pending.
	AwaitSlots struct {
		ID    MoveID
		Slots *SlotSet
		From  NodeID
	}
	// OfferSlots says that this node may give slots away in this move, or, with Over, that it
	// will not any more.
	OfferSlots struct {
		ID   MoveID
		Over bool
	}
	// GiveSlots gives slots that were offered to To, which has all their data and awaits them.
	// They are not served here again. Repeat it while the reply is Pending.
	GiveSlots struct {
		ID    MoveID
		Slots *SlotSet
		To    NodeID
	}
)

func (AwaitSlots) command() {}
func (OfferSlots) command() {}
func (GiveSlots) command()  {}

// String is for traces, which would differ from run to run if they printed pointers.
func (c AwaitSlots) String() string { return fmt.Sprintf("{%d slots from %v}", c.Slots.Len(), c.From) }
func (c GiveSlots) String() string  { return fmt.Sprintf("{%d slots to %v}", c.Slots.Len(), c.To) }

// Given reports whether a slot of the local node belongs to another shard by now, although that
// has not claimed it yet.
func (s *SafeLead) Given(slot int) bool { return inMove(s.Moves, slot, MoveGiven) }

func inMove(moves []SlotMove, slot int, stage MoveStage) bool {
	for i := range moves {
		if moves[i].Stage == stage && moves[i].Slots.Has(slot) {
			return true
		}
	}
	return false
}

// Move returns the stage of a move. ok is false if the local node has no part in it, or no longer.
func (s *SafeLead) Move(id MoveID) (stage MoveStage, ok bool) {
	for i := range s.Moves {
		if s.Moves[i].ID == id {
			return s.Moves[i].Stage, true
		}
	}
	return 0, false
}

func (s *InSync) move(id MoveID) *SlotMove {
	if s != nil {
		for i := range s.Moves {
			if s.Moves[i].ID == id {
				return &s.Moves[i]
			}
		}
	}
	return nil
}

// moves returns the moves in the newest set of self's shard, whether it counts yet or not.
func (m *Machine) moves() []SlotMove {
	if !m.cfg.SafeWrites {
		return nil
	}
	if set := m.ownSet(); set != nil {
		return set.Moves
	}
	return nil
}

// gives reports whether self has given a slot of its own away.
func (m *Machine) gives(slot int) bool {
	return m.self.isPrimary() && inMove(m.moves(), slot, MoveGiven)
}

// notGiven returns a set without the slots that self's shard has given away.
func (m *Machine) notGiven(set *SlotSet) *SlotSet {
	for _, h := range m.moves() {
		if h.Stage == MoveGiven && set.Overlaps(h.Slots) {
			set = set.Without(h.Slots)
		}
	}
	return set
}

// changesHands reports whether a slot is in a move, in any stage.
func changesHands(moves []SlotMove, slot int) bool {
	return slices.ContainsFunc(moves, func(h SlotMove) bool { return h.Slots.Has(slot) })
}

// comes reports whether a slot is on its way to self, or self's although it has not claimed it yet.
func (m *Machine) comes(slot int) bool {
	moves := m.moves()
	return changesHands(moves, slot) && !inMove(moves, slot, MoveGiven)
}

// givenTo reports whether s may claim a slot that self has given away: it is of the shard that got
// it, or has it from there, as a node of that shard says.
func (m *Machine) givenTo(slot int, s *node) bool {
	for _, h := range m.moves() {
		if h.Stage == MoveGiven && h.Slots.Has(slot) && (s.shard == h.Other || m.updateBy != nil && m.updateBy.shard == h.Other) {
			return true
		}
	}
	return false
}

// leadsShard reports whether self has a shard to lead: it has slots, or is about to get some.
func (m *Machine) leadsShard() bool {
	s := m.self
	return s.servesSlots() || s.isPrimary() && (m.wanted != 0 && m.since(m.wanted) < wantTime || m.cfg.SafeWrites && !m.idle())
}

const wantTime Millis = 10000

// ExpectSlots makes a primary without slots lead its shard, because it is about to import some.
func (m *Machine) ExpectSlots(now Times) {
	m.begin(now)
	m.wanted = m.now.Mono
	m.endStep()
}

// confirmed reports whether self leads its shard, and nobody else does.
func (m *Machine) confirmed() bool {
	l := &m.lead
	return m.self.isPrimary() && l.term != 0 && l.set != nil && !l.released && !m.mixed && m.now.Mono < l.until
}

// unable returns a node whose help a move needs and which has not said that it knows what that
// is, nil if there is none. Those that have not are asked.
func (m *Machine) unable(set *InSync) (who *node) {
	for _, n := range m.nodes {
		if n == m.self || n.inHandshake() || n.is(FlagFail|FlagPFail) || n.knowsMoves || !m.isVoter(n) && !set.has(n.id) {
			continue
		}
		who = n
		m.askAble(n)
	}
	return who
}

func (m *Machine) askAble(n *node) {
	if m.since(n.ableAsked) >= TickPeriod {
		n.ableAsked = m.now.Mono
		m.send(n.out, m.safeMessage(safeAble, []byte{0}))
	}
}

// mayMove returns why no move can go on, "" if it can. It is worth waiting for.
func (m *Machine) mayMove() string {
	l := &m.lead
	switch {
	case m.mixed || m.loose():
		return "Slots do not move, because " + m.whyMixed()
	case !m.confirmed():
		return "The other primaries have not confirmed this one (cluster-safe-writes)"
	case len(appendInSync(nil, cmp.Or(l.next, l.set))) > maxMoveBytes:
		return "Too many slot migrations are being completed; try again later"
	}
	if n := m.unable(l.set); n != nil {
		return fmt.Sprintf("Node %v has not confirmed that it supports slot migration with cluster-safe-writes; its version may be too old", n.id)
	}
	return ""
}

// awaitSlots announces in self's set that slots are to come. stage is MoveAwaited or MoveAsked.
func (m *Machine) awaitSlots(c AwaitSlots, stage MoveStage) (pending string, err error) {
	from := m.byID.get(&c.From)
	switch {
	case !m.cfg.SafeWrites:
		return "", errf("cluster-safe-writes is off at the target")
	case !m.self.isPrimary():
		return "", errf("Slot migration can only be used on primary nodes.")
	case from == nil || from == m.self:
		return "", errf("Unknown node name: %s", c.From)
	case c.Slots.Empty():
		return "", errf("No slot ranges specified")
	}
	m.wanted = m.now.Mono
	l := &m.lead
	switch known := cmp.Or(l.next, l.set).move(c.ID); {
	case known != nil && l.set.move(c.ID) != nil:
		return "", nil
	case known != nil:
		return "The other primaries have not yet recorded the migration of the slots to this node", nil
	}
	if slot := c.Slots.firstOutside(from.slots); slot >= 0 {
		return "", errf("Slot %d is no longer owned by the source node", slot)
	}
	for _, h := range m.moves() {
		if slot := c.Slots.firstCommon(h.Slots); slot >= 0 {
			return fmt.Sprintf("An earlier migration of slot %d has not finished", slot), nil
		}
	}
	if pending = m.mayMove(); pending == "" {
		m.addMove(SlotMove{c.ID, from.shard, stage, c.Slots})
		if l.set.move(c.ID) == nil {
			pending = "The other primaries have not yet recorded the migration of the slots to this node"
		}
	}
	return pending, nil
}

func (m *Machine) offerSlots(c OfferSlots) {
	if c.Over {
		delete(m.offers, c.ID)
		return
	}
	if m.offers == nil {
		m.offers = map[MoveID]struct{}{}
	}
	m.offers[c.ID] = struct{}{}
}

func (m *Machine) giveSlots(c GiveSlots) (pending string, err error) {
	to := m.byID.get(&c.To)
	_, offered := m.offers[c.ID]
	switch {
	case cmp.Or(m.lead.next, m.lead.set).move(c.ID) != nil:
		return "", nil
	case !offered: // the target may have been told that they stay
		return "", errf("The slots are no longer offered")
	case to == nil || to == m.self || to.shard == m.self.shard:
		return "", errf("Unknown node name: %s", c.To)
	case c.Slots.Empty():
		return "", errf("No slot ranges specified")
	}
	if slot := c.Slots.firstOutside(m.notGiven(m.self.slots)); slot >= 0 {
		return "", errf("Slot %d is no longer owned by this node", slot)
	}
	if slot := m.firstOpen(c.Slots); slot >= 0 {
		return "", errf("Slot %d is being moved key by key", slot)
	}
	for _, h := range m.moves() {
		if slot := c.Slots.firstCommon(h.Slots); slot >= 0 && h.Stage == MoveTaken {
			return fmt.Sprintf("Slot %d has only just been migrated to this node; try again later", slot), nil
		}
	}
	if pending = m.mayMove(); pending == "" {
		m.addMove(SlotMove{c.ID, to.shard, MoveGiven, c.Slots})
	}
	return pending, nil
}

func (m *Machine) addMove(h SlotMove) {
	m.changeMoves(append(slices.Clone(cmp.Or(m.lead.next, m.lead.set).Moves), h))
}

// changeMoves proposes a set with other moves.
func (m *Machine) changeMoves(moves []SlotMove) {
	now := cmp.Or(m.lead.next, m.lead.set)
	next := now.with(slices.Clone(now.Members), true)
	next.Moves = moves
	m.offer(next)
	m.tellSet()
}

// settleMoves does what follows when a set has come into force.
func (m *Machine) settleMoves() {
	l := &m.lead
	took := 0
	for i := range l.set.Moves {
		h := &l.set.Moves[i]
		_, done := l.taken[h.ID]
		switch {
		case h.awaited():
			m.askWhose(h)
		case h.Stage == MoveGiven:
			m.tellGiven(h)
		case h.Stage == MoveTaken && !done:
			l.taken[h.ID] = struct{}{}
			come := h.Slots.Without(m.self.slots)
			maps.DeleteFunc(m.importing, func(slot uint16, _ *node) bool { return come.Has(int(slot)) })
			m.rebind(come, m.self)
			took += come.Len()
		}
	}
	if took > 0 {
		m.setOwnEpoch(m.topEpoch() + 1)
		m.todo |= todoPong | todoState
		m.eventX(Event{Level: LevelInfo, What: "slots taken over with their data", Slot: -1, Epoch: m.self.configEpoch, Info: fmt.Sprintf("slots=%d", took)}, nil)
	}
}

// tellGiven tells the other shard that slots are its own.
func (m *Machine) tellGiven(h *SlotMove) { m.tellOther(h, safeYours) }

// tellOther tells the primaries of the other shard about a move.
func (m *Machine) tellOther(h *SlotMove, kind uint8) {
	for _, n := range m.nodes {
		if n != m.self && n.isPrimary() && n.shard == h.Other {
			if kind == safeYours && m.seatLeaves(NodeID{}) {
				m.tellRecords(n)
			}
			m.send(n.out, m.safeMessage(kind, h.append(nil)))
		}
	}
}

// tickMoves goes on with the moves of a leader, and forgets those that are over.
func (m *Machine) tickMoves() {
	l := &m.lead
	if l.set == nil || l.next != nil || len(l.set.Moves) == 0 {
		return
	}
	for i := range l.set.Moves {
		switch h := &l.set.Moves[i]; {
		case h.awaited():
			source, gone := m.sourceOf(h)
			if gone || m.cfg.Flaw == FlawMove {
				m.endAwaited(source, h.ID, !gone)
				return
			}
			m.askWhose(h)
		case h.Stage == MoveGiven && m.self.slots.Overlaps(h.Slots):
			m.tellGiven(h)
		}
	}
	m.forgetSettled()
}

// sourceOf returns a node of the shard from which slots are to come. gone says that this shard has
// no slots any more, and another one has these: then they were not given to self's.
func (m *Machine) sourceOf(h *SlotMove) (source *node, gone bool) {
	gone = true
	for _, n := range m.nodes {
		if n.shard == h.Other {
			source = n
			gone = gone && n.slotCount == 0
		}
	}
	for r := range m.runs(h.Slots) {
		gone = gone && r.owner != nil && r.owner.shard != m.self.shard
	}
	if source == nil {
		source = &node{nodeRest: &nodeRest{shard: h.Other}}
	}
	return source, gone
}

// forgetSettled takes moves out of the set whose slots every member knows the owner of.
func (m *Machine) forgetSettled() {
	l := &m.lead
	settled := func(h SlotMove) bool {
		return h.Stage == MoveTaken || h.Stage == MoveGiven && !m.self.slots.Overlaps(h.Slots)
	}
	if l.set != nil && l.next == nil && slices.ContainsFunc(l.set.Moves, settled) && m.membersAgree() {
		m.changeMoves(slices.DeleteFunc(slices.Clone(l.set.Moves), settled))
	}
}

// askWhose asks the source of a move whether it has given the slots.
func (m *Machine) askWhose(h *SlotMove) {
	if m.cfg.Flaw != FlawMove {
		m.tellOther(h, safeWhose)
	}
}

// hearWhose answers that.
func (m *Machine) hearWhose(sender *node, asked *SlotMove) {
	l, id := &m.lead, asked.ID
	if !m.confirmed() {
		return
	}
	_, offered := m.offers[id]
	switch h := l.set.move(id); {
	case h != nil:
		m.tellGiven(h)
	case offered || l.next.move(id) != nil: // not decided
	case m.emptyFor(sender, asked.Slots):
		if m.mayMove() == "" {
			m.addMove(SlotMove{id, sender.shard, MoveGiven, asked.Slots})
		}
	default:
		m.send(sender.out, m.safeMessage(safeKept, asked.append(nil)))
	}
}

// hearYours takes slots that another shard has given to this one.
func (m *Machine) hearYours(sender *node, h *SlotMove) {
	l := &m.lead
	switch known := cmp.Or(l.next, l.set).move(h.ID); {
	case l.set == nil || !m.self.isPrimary():
	case known != nil:
		m.endAwaited(sender, h.ID, true)
	case m.imports(sender, h.Slots): // the question was given up, and answered
		m.addMove(SlotMove{h.ID, sender.shard, MoveTaken, h.Slots})
	default: // it has not heard that they were taken, and perhaps moved on
		if o := m.owner(h.Slots.Next(0)); o == m.self {
			m.sendGossip(sender.out, TypePong)
		} else if o != nil && o != sender {
			m.sendUpdate(sender.out, o)
		}
	}
}

// endAwaited ends the time in which self awaits the slots of a move, as their source says.
func (m *Machine) endAwaited(source *node, id MoveID, take bool) {
	l := &m.lead
	if l.set == nil || !m.self.isPrimary() {
		return
	}
	moves := slices.Clone(cmp.Or(l.next, l.set).Moves)
	i := slices.IndexFunc(moves, func(h SlotMove) bool { return h.ID == id && h.awaited() && h.Other == source.shard })
	switch {
	case i < 0:
		return
	case take:
		moves[i].Stage = MoveTaken
	default:
		if moves[i].Stage == MoveAwaited {
			m.task(DropSlotKeys{Slots: moves[i].Slots})
		}
		moves = slices.Delete(moves, i, i+1)
	}
	m.changeMoves(moves)
}
