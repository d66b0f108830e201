package cluster

// Divided slots. When a move was interrupted, redis-cli's fix first gives the slot to the
// primary that has most of its keys, by DELSLOTS and ADDSLOTS, and then moves the other
// nodes' keys there. Until then a Redis owner treats keys that are still elsewhere as
// missing, and a source that learns of the new owner deletes the keys it holds. With
// MoveGuard
//
//   - the owner knows that keys may be at another node (divided): for one that it
//     does not have it sends the client there with ASK, unless the client comes
//     with ASKING, for then it has been there;
//   - the other node drains: it serves the keys that it has to clients with ASKING
//     and sends them back for all others, so it makes no new ones; and it keeps
//     its keys whoever claims the slot.
//
// A Redis node does not tell its replicas which slots move. If a Skein node succeeds it, it
// may hold keys of such a slot without knowing (blind). So when another shard claims one of
// the slots that it got this way, it assumes that the slot was in the middle of a move.
//
// A Redis or Valkey node deletes its keys as soon as it hears that another node owns the
// slot, and fix moves them only after that. So if an added slot is divided with a node that
// may be of this kind, the owner does not claim it on the bus while that node has keys, for
// a minute at most (withheld).
//
// A slot is whole again once the other node has no keys of it (divided.go). None of this is
// saved in nodes.conf.

// slotMoves are the slots that move from or to self, and what is known about interrupted
// moves.
type slotMoves struct {
	migrating map[uint16]*node    // self's slot -> target
	divided   map[uint16]*node    // self's slot -> the node that may have keys of it (interrupted.go)
	divisions map[uint16]division // divided slots -> what that node has answered (divided.go)
	withheld  map[uint16]Millis   // divided slots -> not claimed before then (interrupted.go)
	draining  map[uint16]drain    // others' slots of which self may have keys
	blind     *SlotSet            // self's slots that may be moving without its knowledge; nil: none
	overtaken *SlotSet            // slots that another shard claimed while they were migrating, until SETSLOT; nil: none
	deleted   map[uint16]*node    // slot without owner after DELSLOTS -> its last owner
	deletedAt Millis              // when DELSLOTS was used last
	importing map[uint16]*node    // slot -> source
	movedIn   map[uint16]*node    // self's slot -> its last owner, which may not know yet
	revoked   map[uint16]*node    // self's slot -> the node it was offered to in vain
	handed    SlotSet             // self's slots that were offered together with their data (Whole)
	resumed   bool                // self has served since it last revoked an offer
	taken     *SlotSet            // the slots that self last took over with their data; nil: none
	takenAt   Millis
}

// addOpen puts the slots into s that move key by key, or of which such a move has left keys at two
// nodes.
func (t *slotMoves) addOpen(s *SlotSet) {
	addKeys(s, t.migrating)
	addKeys(s, t.importing)
	addKeys(s, t.divided)
	addKeys(s, t.draining)
}

// firstOpen returns the first of those that is in set, or -1.
func (t *slotMoves) firstOpen(set *SlotSet) int {
	var open SlotSet
	t.addOpen(&open)
	return set.firstCommon(&open)
}

// addNoted puts the slots into s for which a claim has to look at one of these tables.
func (t *slotMoves) addNoted(s *SlotSet) {
	addKeys(s, t.migrating)
	addKeys(s, t.importing)
	addKeys(s, t.deleted)
	addKeys(s, t.movedIn)
	addKeys(s, t.revoked)
}

// drain is a slot of another primary of which this node may have keys.
type drain struct {
	armed bool // it has just been taken away: IMPORTING starts a drain even without keys
	until Millis
}

// drainTime is how long a slot without keys drains, for clients on their way.
const drainTime Millis = 60000

// Undivide says that Node no longer has keys of Slot.
type Undivide struct {
	Slot int
	Node NodeID
}

func (Undivide) command() {}

// undivide notes that a slot is no longer divided with that node.
func (m *Machine) undivide(c Undivide) {
	if n := m.divided[uint16(c.Slot)]; n != nil && n.top().id == c.Node {
		delete(m.divided, uint16(c.Slot))
		m.viewChanged = true
		if _, held := m.withheld[uint16(c.Slot)]; held {
			delete(m.withheld, uint16(c.Slot))
			m.todo |= todoPong
		}
	}
}

// withholdTime is how long at most a claim waits until another node has no keys left.
const withholdTime Millis = 60000

// withhold delays the claim of a divided slot if the other node may delete its keys because
// of it. Nodes that drain instead send a cluster id.
func (m *Machine) withhold(slot int) {
	if n := m.divided[uint16(slot)]; n != nil && n.top().clusterID == 0 {
		m.withheld[uint16(slot)] = m.now.Mono + withholdTime
	}
}

// withholds reports whether a slot of self is not yet claimed on the bus.
func (m *Machine) withholds(slot int) bool {
	until, held := m.withheld[uint16(slot)]
	n := m.divided[uint16(slot)]
	return held && m.now.Mono <= until && n != nil && !n.isFail()
}

// claims returns the slots that messages say n owns.
func (m *Machine) claims(n *node) *SlotSet {
	slots := n.shareSlots()
	if n != m.self || slots == nil {
		return slots
	}
	if slots = m.notGiven(slots); len(m.withheld) == 0 {
		return slots
	}
	c := *slots
	for slot := range m.withheld {
		if m.withholds(int(slot)) {
			c.Remove(int(slot))
		}
	}
	return &c
}

// divide notes that n may have keys of a slot that belongs to self's shard. The exception
// is a dead shard: whoever gives away its slots has given up its keys.
func (m *Machine) divide(slot int, n *node) {
	if m.cfg.MoveGuard && n != nil && n != m.self && n.shard != m.self.shard && !n.gone && !n.top().lost() {
		m.divided[uint16(slot)], m.divisions[uint16(slot)] = n, division{since: m.now.Mono}
		m.viewChanged = true
		m.eventX(Event{Level: LevelInfo, What: "keys of a slot may still be at another node", Slot: slot}, n)
	}
}

// lost reports whether a primary has failed and no replica can succeed it.
func (n *node) lost() bool { return n.isFail() && n.healthyReplicas() == 0 }

// startDrain makes self keep the keys of a slot that it does not own, or no longer owns.
func (m *Machine) startDrain(slot int, armed bool) {
	if m.cfg.MoveGuard {
		m.draining[uint16(slot)] = drain{armed, m.now.Mono + drainTime}
		m.viewChanged = true
	}
}

// Whole says that the slots are handed over together with their data, so that keys left
// here when they are claimed are useless.
type Whole struct{ Slots *SlotSet }

func (Whole) command() {}

// Revoke ends an offer to hand over slots of self together with their data. The target's claim may
// come later all the same, if it was paused, restarted or cut off. Self then keeps the slots, with
// what has been written to them since. But if self has not served since, it may be the one that
// was cut off, and the target may have served for long. The claim then stands.
type Revoke struct {
	Slots *SlotSet
	From  NodeID
}

func (Revoke) command() {}

func (m *Machine) revoke(c Revoke) {
	n := m.byID.get(&c.From)
	m.resumed = m.state == StateOK || m.resumed && len(m.revoked) > 0
	for slot := range c.Slots.All() {
		if n != nil && m.owner(slot) == m.self {
			m.revoked[uint16(slot)] = n
			m.handed.Remove(slot)
		}
	}
}

// succeedBlind notes that self got its slots from a primary that may have been moving some
// of them.
func (m *Machine) succeedBlind(old *node) {
	m.blind = nil
	if m.cfg.MoveGuard && m.self.slots != nil && !old.is(FlagLightPubSub) {
		m.blind = new(SlotSet)
		*m.blind = *m.self.slots
	}
}

// noted says that self now knows whether a slot is moving.
func (m *Machine) noted(slot int) {
	if m.blind != nil {
		m.blind.Remove(slot)
	}
}

// drainTaken starts a drain if s has just claimed a slot from self in the middle of a move,
// with keys left. It reports whether that was so.
func (m *Machine) drainTaken(slot int, s *node) bool {
	moving := m.migrating[uint16(slot)] != nil || m.divided[uint16(slot)] != nil || m.blind != nil && m.blind.Has(slot)
	if !moving || !m.cfg.MoveGuard || s.shard == m.self.shard {
		return false
	}
	if m.successorOf(m.self) != nil { // self has been replaced, so its keys are outdated
		return false
	}
	m.eventX(Event{Level: LevelWarn, What: "slot claimed in the middle of a move, keeping the keys that are left", Slot: slot}, s)
	m.startDrain(slot, true)
	return true
}

// mayLeaveShard reports whether self, whose shard has lost its last slot, may follow the new owner.
// That replaces its data, so it stays while it may have the only copy of keys of an open slot.
func (m *Machine) mayLeaveShard() bool {
	if !m.cfg.MoveGuard || !m.cfg.AllowReplicaMigration {
		return m.cfg.AllowReplicaMigration
	}
	for slot := range m.draining {
		if m.cfg.keysInSlot(int(slot)) > 0 {
			return false
		}
	}
	return len(m.importing) == 0
}

// keepMovedIn reports whether self keeps a slot although s claims it with a newer epoch,
// because it has just been moved here from s, or from the primary that s replaced, and that
// shard does not know yet. s can get a newer epoch by an election, or by a collision of
// epochs that were taken without agreement (SETSLOT NODE, BUMPEPOCH, TAKEOVER). Redis then
// gives the slot back and deletes the keys, which exist nowhere else. And when the source
// hears of the move, each node takes the other for the owner, for ever. Self keeps a slot
// only once for each move: two nodes must not outbid each other without end. The same holds
// for a slot that was offered to s in vain (Revoke). Only the first slot of a claim is logged.
func (m *Machine) keepMovedIn(slot int, s *node, first bool) bool {
	if s.shard == m.self.shard { // the other side has become a replica of self, and now succeeds it
		return false
	}
	if m.revoked[uint16(slot)] == s && (m.resumed || m.state == StateOK) {
		delete(m.revoked, uint16(slot))
		if first {
			m.eventX(Event{Level: LevelWarn, What: "slot claimed too late by whom it was offered to, keeping it", Slot: slot}, s)
		}
		return true
	}
	from := m.movedIn[uint16(slot)]
	if from == nil || s != from && s.shard != from.shard || m.migrating[uint16(slot)] != nil || !m.cfg.MoveGuard {
		return false
	}
	delete(m.movedIn, uint16(slot))
	if s == from && m.taken != nil && m.taken.Has(slot) && m.minorityTime > m.takenAt {
		return false // self was cut off, so the source has revoked its offer and served on
	}
	if first {
		m.eventX(Event{Level: LevelInfo, What: "slot claimed by those whom it was just moved from, keeping it", Slot: slot}, s)
	}
	return true
}

// addTime is how long after DELSLOTS the ADDSLOTS that belongs to it may come.
const addTime Millis = 1000

// justDeleted reports whether s owned a slot that DELSLOTS has just freed here, so that its
// claim is not news. A tool that takes a slot sends ADDSLOTS next, and unless that is in the
// same transaction, messages arrive meanwhile. If s got the slot back, the tool would fail
// and leave the keys on two nodes.
func (m *Machine) justDeleted(slot int, s *node) bool {
	return m.cfg.MoveGuard && m.deleted[uint16(slot)] == s && m.since(m.deletedAt) < addTime
}

// openImport decides what SETSLOT IMPORTING means for a slot of which this node may already
// have keys. The caller sets the marker afterwards.
func (m *Machine) openImport(slot int) {
	d, draining := m.draining[uint16(slot)]
	switch {
	case m.importing[uint16(slot)] != nil && !draining:
	case m.cfg.keysInSlot(slot) > 0 || d.armed:
		m.startDrain(slot, false)
	default:
		delete(m.draining, uint16(slot))
	}
}

// tickDrains ends the drain of slots that have no keys left, and notes that self serves.
func (m *Machine) tickDrains() {
	m.resumed = m.resumed || m.state == StateOK
	for slot, d := range m.draining {
		if m.now.Mono > d.until && m.importing[slot] == nil && m.cfg.keysInSlot(int(slot)) == 0 {
			delete(m.draining, slot)
			m.viewChanged = true
		}
	}
}

// forgetMoves forgets interrupted moves that involve n, or all if n is nil.
func (m *Machine) forgetMoves(n *node) {
	if n == nil {
		clear(m.draining)
		clear(m.withheld)
		m.blind, m.overtaken = nil, nil
	}
	for _, t := range []map[uint16]*node{m.divided, m.deleted, m.movedIn, m.revoked} {
		for slot, o := range t {
			if n == nil || o == n {
				delete(t, slot)
			}
		}
	}
}

// DividedWith returns the node that may have keys of a slot that the local node
// owns, nil if there is none.
func (v *View) DividedWith(slot int) *NodeView { return v.marker(v.divided, slot) }

// Draining reports whether the local node may have keys of a slot that another node owns.
func (v *View) Draining(slot int) bool { return v.draining != nil && v.draining.Has(slot) }

// Divided lists the slots that are divided, with the other nodes.
func (v *View) Divided() (marks []SlotMark) {
	for slot, i := range v.divided {
		marks = append(marks, SlotMark{slot, v.Nodes[i].ID})
	}
	return marks
}

// viewMoves fills in a view's divided and draining slots; pos gives the positions of nodes.
func (m *Machine) viewMoves(v *View, pos []uint16) {
	if len(m.divided)+len(m.draining) == 0 {
		return
	}
	if v.Open == &noSlots {
		v.Open = new(SlotSet)
	}
	if len(m.divided) > 0 {
		v.divided = make(map[uint16]uint16, len(m.divided))
		for slot, n := range m.divided {
			v.divided[slot] = pos[n.top().idx]
			v.Open.Add(int(slot))
		}
	}
	if len(m.draining) > 0 {
		v.draining = new(SlotSet)
		for slot := range m.draining {
			v.draining.Add(int(slot))
			v.Open.Add(int(slot))
		}
	}
}
