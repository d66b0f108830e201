package cluster

// Claims to slots, and the epochs that order them.

func (m *Machine) anyReplica() bool {
	for _, n := range m.nodes {
		if len(n.replicas) > 0 {
			return true
		}
	}
	return false
}

// myPrimary returns the primary of the local shard as far as known: self if it is one.
func (m *Machine) myPrimary() *node {
	if m.self.isPrimary() {
		return m.self
	}
	return m.self.primary
}

// epochs

// raiseEpoch adopts a higher currentEpoch. It is saved the next time that anything is.
func (m *Machine) raiseEpoch(e uint64) {
	if e > m.currentEpoch {
		m.currentEpoch = e
		m.viewChanged = true
	}
}

// learnEpoch stores a newer configEpoch of another node.
func (m *Machine) learnEpoch(n *node, e uint64) {
	n.configEpoch, n.told = e, false
	m.raiseEpoch(e)
	m.changed(n)
	m.save(true)
}

// setOwnEpoch gives self a configEpoch.
func (m *Machine) setOwnEpoch(e uint64) {
	m.proven() // an election or a command has confirmed self
	m.self.configEpoch = e
	m.slotsGen++
	m.claimNow, m.epochNow = true, true
	m.raiseEpoch(e)
	m.changed(m.self)
	m.save(true)
}

// topEpoch returns the greatest known epoch.
func (m *Machine) topEpoch() uint64 {
	top := m.currentEpoch
	for _, n := range m.nodes {
		top = max(top, n.configEpoch)
	}
	return top
}

// bumpEpoch takes a new epoch without agreement. It returns false if self already has the
// greatest one, or if with safe writes another node may have been elected in its place.
func (m *Machine) bumpEpoch() bool {
	if m.self.isPrimary() && !m.holdsLead() {
		return false
	}
	if m.self.configEpoch != 0 && m.self.configEpoch == m.topEpoch() {
		return false
	}
	m.currentEpoch++
	m.setOwnEpoch(m.currentEpoch)
	m.todo |= todoPong
	m.eventX(Event{Level: LevelInfo, What: "new configEpoch taken without agreement", Epoch: m.self.configEpoch, Slot: -1}, nil)
	return true
}

// resolveCollision makes the node with the smaller id take a new epoch when two primaries
// have the same configEpoch. One that may have been replaced waits, or it would outbid its successor.
func (m *Machine) resolveCollision(sender *node) {
	loses := !m.self.id.Less(sender.id)
	if m.cfg.SafeWrites && !m.mixed && sender.sharesShard(m.self) {
		loses = false // only one of the two holds the lead
	}
	if m.unproven || loses || !m.holdsLead() || m.rejoining() && (!m.cfg.SafeWrites || m.mixed) || m.mayOutbidSuccessor() {
		return
	}
	m.currentEpoch++
	m.setOwnEpoch(m.currentEpoch)
	m.todo |= todoPong
	m.eventX(Event{Level: LevelInfo, What: "configEpoch collision resolved", Epoch: m.self.configEpoch, Slot: -1}, sender)
}

// takeRole applies a role change seen in the header of a known sender. It returns true when
// the message is stale and the rest of it must be ignored.
func (m *Machine) takeRole(sender *node, msg *Message) (stale bool) {
	if sender == m.circleWith && msg.ReplicaOf != m.self.id {
		m.circleWith = nil
	}
	if msg.ReplicaOf.IsZero() {
		if !sender.isPrimary() {
			m.event(LevelInfo, "node is a primary now", sender)
			m.makePrimary(sender)
			m.save(false)
			m.todo |= todoState
		}
		return false
	}
	x := m.byID.get(&msg.ReplicaOf)
	if x == sender || x != nil && x.inHandshake() {
		x = nil
	}
	if x == m.self && m.self.primary == sender && !m.takeBack(sender, msg) {
		m.breakCircle(sender)
		return true // it has not yet heard that self left its slots to it
	}
	if !sender.isReplica() {
		if x != nil && x.shard == sender.shard {
			// The message may be late on the sender's other link, from before it succeeded
			// x. That is stale too: nobody loses slots to a smaller epoch.
			late := sender.slotCount > 0 && sender.configEpoch > msg.ConfigEpoch && m.since(sender.primaryAt) <= m.cfg.NodeTimeout
			// After a start self claims with epoch 0, so others need not know the one in
			// its file.
			if m.epochOf(x) > msg.ConfigEpoch && !(x == m.self && m.unproven) || late {
				m.event(LevelInfo, "stale demotion ignored", sender)
				return true
			}
			if x.isReplica() && x != m.self {
				m.makePrimary(x)
				if x.configEpoch != msg.ConfigEpoch {
					m.learnEpoch(x, max(x.configEpoch, msg.ConfigEpoch))
				}
			}
		} else {
			m.rebind(sender.slots, nil)
		}
		sender.flags = sender.flags&^(FlagPrimary|FlagMigrateTo) | FlagReplica
		m.votesLost++
		m.eventX(Event{Level: LevelInfo, What: "node is a replica now", Other: msg.ReplicaOf, Slot: -1}, sender)
		m.changed(sender)
		m.save(false)
		m.todo |= todoState
	}
	if x == nil || sender.primary == x {
		return false
	}
	if old := sender.primary; old != nil && old != m.self && old.isPrimary() && old.shard != x.shard && sender.slotCount > 0 {
		m.rebind(sender.slots, old) // its successor's claim has not come yet, and they do not change the shard with it
	}
	m.setPrimary(sender, x)
	m.flatten()
	if sender.shard != x.shard {
		sender.shard = x.shard
		m.changed(sender)
	}
	m.save(false)
	return false
}

// flatten makes self follow the top of its shard when its primary is a replica of another
// node. The tick calls it again, as news about a long chain may come in any order.
func (m *Machine) flatten() {
	p := m.self.primary
	if p == nil || p.primary == nil || p.primary == m.self {
		return
	}
	top := p.top()
	if top == p || top == m.self || top.inHandshake() {
		return
	}
	m.event(LevelInfo, "own primary is a replica, following the top of its chain", top)
	m.becomeReplica(top, true, top.shard != m.self.shard)
	m.save(true)
}

// makePrimary turns another node into a primary.
func (m *Machine) makePrimary(n *node) {
	if n.primary != nil {
		m.setPrimary(n, nil)
		n.flags |= FlagMigrateTo
	}
	n.flags = n.flags&^FlagReplica | FlagPrimary
	n.primaryAt = m.now.Mono
	m.changed(n)
}

// verdict says what a claim means for one slot.
type verdict uint8

const (
	claimSaysNothing verdict = iota
	claimConfirms            // the owner claims its slot
	claimTakes               // the claimant now owns the slot
	claimGivesUp             // the owner no longer claims it
)

// judge compares a claim by s, with epoch e, with what is known about a slot. old says that
// the claim is from before s took its present epoch, and was overtaken by an UPDATE or by a
// message on the other link. What an old claim leaves out was not given up.
func (m *Machine) judge(slot int, s *node, e uint64, claimed, old bool) verdict {
	owner := m.owner(slot)
	switch {
	case claimed && owner == s:
		return claimConfirms
	case claimed && owner == m.self && m.givenTo(slot, s): // perhaps with an older epoch
		return claimTakes
	case claimed && owner == m.self && m.gives(slot) && m.confirmed(): // nobody else may have it
	case claimed && (m.unclaimed(slot) || owner.configEpoch < e || owner.primary == s && owner.configEpoch == e || s == m.yieldTo && owner == m.self):
		// An owner that follows s has left its slots to it. If both took the same epoch
		// independently, and the owner yielded, no newer claim will come.
		return claimTakes
	case !claimed && owner == s && !old:
		return claimGivesUp
	}
	return claimSaysNothing
}

// claiming holds the results of a claim so far.
type claiming struct {
	by          *node
	sameShard   bool
	shard       *node    // self's primary, self if it is one, before the claim
	dirty, lost *SlotSet // taken from self while it had keys; taken from self's shard
	held        bool     // some keys exist nowhere else
	unmoved     bool     // keys of dirty were not sent to the claimant
	outbid      bool     // it claims what has just been moved here
}

// claim applies the claim that s owns the slots of b with epoch e.
func (m *Machine) claim(s *node, e uint64, b *SlotSet) {
	if s == m.self {
		return
	}
	c := claiming{by: s, sameShard: s.shard == m.self.shard, shard: m.myPrimary()}
	old := e < s.configEpoch
	// Slots about which something more is known than their owner are judged one by one. Most others
	// need no look at all: s neither has nor claims them, or surely has them.
	var single, news SlotSet
	m.addNoted(&single)
	for i := range slotWords {
		has := s.slots.Word(i)
		news.setWord(i, b.Word(i)^has|m.notClaimed.Word(i)&has|single.Word(i))
	}
	moves := m.moves()
	for slot := news.Next(0); slot >= 0; {
		end := slot + 1
		if !single.Has(slot) {
			end = m.runAt(slot, single.RunEnd(slot, b.RunEnd(slot, SlotCount))).end
			for i := range moves {
				end = moves[i].Slots.RunEnd(slot, end)
			}
		}
		claimed := b.Has(slot)
		switch m.judge(slot, s, e, claimed, old) {
		case claimConfirms:
			m.setUnclaimed(slot, end, false)
		case claimTakes:
			m.takeFor(&c, slot, end)
		case claimGivesUp:
			m.setUnclaimed(slot, end, true)
			m.slotsChecked = false
		}
		if !claimed && !old {
			m.closeMarkers(slot, s, e)
		}
		slot = news.Next(end)
	}
	if !old {
		m.freeLeftSlots(s)
	}
	if c.outbid {
		if m.leadsOver(s) && m.lead.set != nil { // after a TAKEOVER s may think the same: the later term stands
			m.send(s.out, m.setMessage(m.lead.set))
		}
		m.bumpEpoch()
	}
	if m.cfg.SafeWrites && c.sameShard && (m.epochOf(m.self) < e || s == m.yieldTo) && !m.leadsOver(s) {
		m.leaveRest(s, c.lost != nil)
	}
	if c.lost != nil {
		m.task(SlotsLost{c.lost})
	}
	if !m.cfg.ModuleNoRedirect {
		m.yieldToClaim(&c, e, b.Empty())
	}
}

// takeFor makes a claimant the owner of a run of slots that differ in nothing but their keys,
// unless self has a reason to keep them.
func (m *Machine) takeFor(c *claiming, slot, end int) {
	s, owner := c.by, m.owner(slot)
	if m.rumour(s, slot) {
		return
	}
	if owner == m.self && (m.keepMovedIn(slot, s, !c.outbid) || m.leadsOver(s)) {
		c.outbid = true
		return
	}
	if owner == nil && m.justDeleted(slot, s) {
		return
	}
	if c.sameShard && m.inheritImport(slot, s) {
		return
	}
	for k := slot; k < end && (owner == m.self || !m.syncNow); k++ {
		if m.cfg.keysInSlot(k) == 0 {
			continue
		}
		m.save(true)
		switch {
		case owner != m.self:
		case !m.gives(k) && m.drainTaken(k, s): // what self has given away is all there
			c.held = true
		default:
			addTo(&c.dirty, k)
			c.unmoved = c.unmoved || !m.gives(k) && !m.handed.Has(k)
		}
	}
	if owner != nil && owner == c.shard {
		addTo(&c.lost, slot)
		c.lost.setRange(slot, end, true)
	}
	if m.migrating[uint16(slot)] != nil && !c.sameShard {
		delete(m.migrating, uint16(slot))
		addTo(&m.overtaken, slot)
	}
	if p := m.importing[uint16(slot)]; p != nil && p != s {
		if p.shard == s.shard {
			m.importing[uint16(slot)] = s
		} else {
			delete(m.importing, uint16(slot))
		}
	}
	m.handed.setRange(slot, end, false)
	m.unbindRun(slot, end)
	m.bindRun(slot, end, s)
	m.save(m.cfg.SafeWrites && (owner != nil && owner == c.shard || s == c.shard)) // a new epoch has already been saved durably
	m.slotsNow = true
	m.todo |= todoState
}

// yieldToClaim makes self a replica if its shard has lost its last slot. Otherwise it has
// the keys of the lost slots deleted. empty says that the claimant has no slots.
func (m *Machine) yieldToClaim(c *claiming, e uint64, empty bool) {
	self := m.self
	var to *node
	if c.lost != nil || c.sameShard && empty && self.primary != c.by && self.slotCount == 0 && m.epochOf(self) < e {
		to = c.by
	}
	sameShard := c.sameShard
	if to != nil && !sameShard {
		// The shard lost some slots to this claimant and the others to a failover. Which
		// claim comes last means nothing.
		if successor := m.successor(c.shard); successor != nil {
			to, sameShard = successor, true
		}
	}
	switch {
	case to != nil && !c.held && (c.shard == nil || c.shard.slotCount == 0) && (m.mayLeaveShard() || sameShard):
		m.event(LevelInfo, "own slots were claimed, becoming a replica", to)
		m.becomeReplica(to, !sameShard, !sameShard)
		m.todo |= todoState
		m.save(true)
	case c.dirty != nil:
		m.task(DropSlotKeys{Slots: c.dirty, Unmoved: c.unmoved})
	}
}

// successor returns the primary other than old that has slots of self's shard, nil if there is
// none. It has won an election against old.
func (m *Machine) successor(old *node) *node {
	for _, n := range m.nodes {
		if n != m.self && n != old && n.shard == m.self.shard && n.isPrimary() && n.slotCount > 0 && !n.isFail() {
			return n
		}
	}
	return nil
}

func addTo(s **SlotSet, slot int) {
	if *s == nil {
		*s = new(SlotSet)
	}
	(*s).Add(slot)
}

// closeMarkers updates a slot's migrating and importing markers when s does not claim the
// slot.
func (m *Machine) closeMarkers(slot int, s *node, e uint64) {
	if len(m.migrating)+len(m.importing) == 0 {
		return
	}
	if t := m.migrating[uint16(slot)]; t != nil && t != s && t.shard == s.shard &&
		(t.configEpoch < e || t.isReplica()) {
		m.migrating[uint16(slot)] = s
		m.save(true)
		m.viewChanged = true
	}
	if m.importing[uint16(slot)] == s && m.self.isPrimary() && !m.cfg.SafeWrites && !m.mayOutbidSuccessor() {
		delete(m.importing, uint16(slot))
		m.viewChanged = true
		// Valkey takes it from any owner. But if that is a third node, the marker was
		// wrong, and a SETSLOT must not take that node's slot.
		if o := m.owner(slot); o == nil || o == s {
			m.event(LevelInfo, "source gave the importing slot up, taking it", s)
			m.unbind(slot)
			m.bindSlot(slot, m.self)
			m.bumpEpoch()
			m.todo |= todoState
		}
		m.save(true)
	}
}

// correctStale sends UPDATE to a sender whose header claims a slot that another node owns
// with a greater epoch.
func (m *Machine) correctStale(sender *node, msg *Message) {
	if owner := m.staleSlot(sender, msg); owner != nil {
		m.sendUpdate(sender.out, owner)
	}
}

// correctStranger tells a node that is not a member which slots it has lost. It may have
// been forgotten while it was down, and return from its nodes.conf with all members and its
// slots. The PONGs of a majority would let it serve those slots, and no member pings it.
// The UPDATE has an effect only if the node knows its successor.
func (m *Machine) correctStranger(l *link, msg *Message) {
	if !msg.ReplicaOf.IsZero() || msg.Slots.Empty() {
		return
	}
	if owner := m.staleSlot(nil, msg); owner != nil && !m.foreign(msg) {
		m.sendUpdate(l, owner)
	}
}

// staleSlot returns the owner of the first slot in msg that the sender has lost, nil if
// there is none. sender is nil if it is not a member.
func (m *Machine) staleSlot(sender *node, msg *Message) *node {
	for r := range m.runs(msg.Slots) {
		if r.owner == sender || !m.newer(r, msg.ConfigEpoch) {
			continue
		}
		for slot := r.first; slot < r.end; slot++ {
			if r.owner != m.self || !m.withholds(slot) && !m.gives(slot) {
				return r.owner
			}
		}
	}
	return nil
}

// newer reports whether the owner of a run claims it with an epoch above e.
func (m *Machine) newer(r slotRun, e uint64) bool {
	return !m.unclaimed(r.first) && r.owner.configEpoch > e
}

func (m *Machine) sendUpdate(to *link, about *node) {
	if to == nil || about == m.self && m.unproven {
		return
	}
	slots := m.claims(about)
	if m.unclaimedSlots > 0 && slots.Overlaps(&m.notClaimed) {
		slots = slots.Without(&m.notClaimed)
	}
	msg := m.header(TypeUpdate)
	msg.Update = &Update{ConfigEpoch: about.configEpoch, Node: about.id, Slots: slots}
	m.send(to, msg)
}

// recvUpdate applies an UPDATE: what a member knows better about some node's slots.
func (m *Machine) recvUpdate(sender *node, msg *Message) {
	u := msg.Update
	if sender == nil || u == nil {
		return
	}
	m.noteOwner(sender, &u.Node, u.ConfigEpoch, u.Slots)
	n := m.byID.get(&u.Node)
	if n == nil || n.inHandshake() {
		return
	}
	if n == m.self {
		m.event(LevelDebug, "UPDATE about this node ignored", sender)
		return
	}
	if m.overruled(sender, n, u) {
		return
	}
	m.updateBy = sender
	defer func() { m.updateBy = nil }()
	switch {
	case n.configEpoch > u.ConfigEpoch:
	case n.configEpoch < u.ConfigEpoch:
		if !n.isPrimary() {
			m.makePrimary(n)
		}
		m.learnEpoch(n, u.ConfigEpoch)
		m.claim(n, u.ConfigEpoch, u.Slots)
	case n.isPrimary() && !n.told && !n.slots.Contains(u.Slots):
		// The epoch came without the slots, in the header of a replica of n. If n is dead,
		// this message is the only news about what n won. Once n has said itself what it
		// has, others may know only its epoch, and slots that have moved since. Slots
		// missing from the message mean nothing: it may be older than what we know.
		known := *u.Slots
		known.addAll(n.slots)
		m.claim(n, u.ConfigEpoch, &known)
	}
}
