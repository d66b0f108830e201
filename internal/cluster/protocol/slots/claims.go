package slots

import (
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol/step"
)

// Claims to slots, and the epochs that order them.

// Claims decides between the claims of nodes to slots, by their configEpochs.
type Claims struct {
	*deps
	updateBy *node // sender of the UPDATE that is being applied
	yieldTo  *node // set while a claim beats self's, whatever its epoch

	promotedAt model.Millis // when self last replaced its primary; 0: never
	bumpedAt   model.Millis // when self took its present epoch without agreement; 0: it did not

	departed   *model.SlotSet // slots that have left this replica's shard, whose keys it still has; nil: none
	departedAt model.Millis   // when self was last a replica with such keys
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
func (cl *Claims) judge(slot int, s *node, e uint64, claimed, old bool) verdict {
	owner := cl.slots.Owner(slot)
	switch {
	case claimed && owner == s:
		return claimConfirms
	case claimed && owner == cl.self && cl.givenTo(slot, s): // perhaps with an older epoch
		return claimTakes
	case claimed && owner == cl.self && cl.mover.Gives(slot) && cl.leader.Confirmed(): // nobody else may have it
	case claimed && (cl.slots.Unclaimed(slot) || owner.ConfigEpoch < e || owner.Primary == s && owner.ConfigEpoch == e || s == cl.yieldTo && owner == cl.self):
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
	shard       *node          // self's primary, self if it is one, before the claim
	dirty, lost *model.SlotSet // taken from self while it had keys; taken from self's shard
	held        bool           // some keys exist nowhere else
	unmoved     bool           // keys of dirty were not sent to the claimant
	late        bool           // they were, but it may have restarted since
	imported    bool           // it takes a slot that self was importing
	outbid      bool           // it claims what has just been moved here
}

// Claim applies the claim that s owns the slots of b with epoch e.
func (cl *Claims) Claim(s *node, e uint64, b *model.SlotSet) {
	if s == cl.self {
		return
	}
	c := claiming{by: s, sameShard: s.Shard == cl.self.Shard, shard: cl.nodes.MyPrimary()}
	old := e < s.ConfigEpoch
	// Slots with a marker or a recent move are judged one by one, the others in ranges. Slots on
	// which the claim and the table agree are skipped.
	var single, news model.SlotSet
	cl.guard.addNoted(&single)
	for i := range model.SlotWords {
		has := s.Slots.Word(i)
		news.SetWord(i, b.Word(i)^has|cl.slots.notClaimed.Word(i)&has|single.Word(i))
	}
	moves := cl.mover.Moves()
	for slot := news.Next(0); slot >= 0; {
		end := slot + 1
		if !single.Has(slot) {
			end = cl.slots.runAt(slot, single.RunEnd(slot, b.RunEnd(slot, model.SlotCount))).end
			for i := range moves {
				end = moves[i].Slots.RunEnd(slot, end)
			}
		}
		claimed := b.Has(slot)
		switch cl.judge(slot, s, e, claimed, old) {
		case claimConfirms:
			cl.slots.setUnclaimed(slot, end, false)
		case claimTakes:
			cl.takeFor(&c, slot, end)
		case claimGivesUp:
			cl.slots.setUnclaimed(slot, end, true)
			cl.slots.slotsChecked = false
		}
		if !claimed && !old {
			cl.markers.closeMarkers(slot, s, e)
		}
		slot = news.Next(end)
	}
	if !old {
		cl.FreeLeftSlots(s)
	}
	if c.outbid {
		cl.leader.DefendLead(s)
		cl.BumpEpoch()
	}
	if cl.env.Cfg.SafeWrites && c.sameShard && (cl.self.Epoch() < e || s == cl.yieldTo) && !cl.leader.LeadsOver(s) {
		cl.leaveRest(s, c.lost != nil)
	}
	if c.lost != nil {
		cl.out.Task(model.SlotsLost{Slots: c.lost})
	}
	if !cl.env.Cfg.ModuleNoRedirect {
		cl.yieldToClaim(&c, e, b.Empty())
	}
}

// takeFor gives a range of slots to a claimant, unless self has a reason to keep them. All slots of the
// range have the same owner and markers.
func (cl *Claims) takeFor(c *claiming, slot, end int) {
	s, owner := c.by, cl.slots.Owner(slot)
	if cl.rumour(s, slot) {
		return
	}
	if owner == cl.self && (cl.guard.keepMovedIn(slot, s, !c.outbid) || cl.leader.LeadsOver(s)) {
		c.outbid = true
		return
	}
	if owner == nil && cl.guard.justDeleted(slot, s) {
		return
	}
	if c.sameShard && cl.inheritImport(slot, s) {
		return
	}
	for k := slot; k < end && (owner == cl.self || !cl.out.SyncNow); k++ {
		if cl.env.Cfg.KeysInSlot(k) == 0 {
			continue
		}
		cl.out.Save(true)
		switch {
		case owner != cl.self:
		case !cl.mover.Gives(k) && cl.guard.drainTaken(k, s): // the target has all keys of a slot that self has given away
			c.held = true
		default:
			model.AddSlot(&c.dirty, k)
			c.unmoved = c.unmoved || !cl.mover.Gives(k) && !cl.guard.handed.Has(k)
			c.late = c.late || cl.guard.mayHaveLost(s, k)
		}
	}
	if owner != nil && owner == c.shard {
		model.AddSlot(&c.lost, slot)
		c.lost.SetRange(slot, end, true)
		if !c.sameShard {
			cl.noteDeparted(slot, end)
		}
	}
	if cl.markers.migrating[uint16(slot)] != nil && !c.sameShard {
		delete(cl.markers.migrating, uint16(slot))
		model.AddSlot(&cl.guard.overtaken, slot)
	}
	if p := cl.markers.importing[uint16(slot)]; p != nil && p != s {
		if p.Shard == s.Shard {
			cl.markers.importing[uint16(slot)] = s
		} else {
			delete(cl.markers.importing, uint16(slot))
			c.imported = cl.self.IsPrimary()
		}
	}
	cl.guard.handed.SetRange(slot, end, false)
	cl.slots.unbindRun(slot, end)
	cl.slots.bindRun(slot, end, s)
	cl.out.Save(cl.env.Cfg.SafeWrites && (owner != nil && owner == c.shard || s == c.shard)) // a new epoch has already been saved durably
	cl.out.SlotsNow = true
	cl.out.Todo |= step.TodoState
}

// yieldToClaim makes self a replica if its shard has lost its last slot. Otherwise it has
// the keys of the lost slots deleted. empty says that the claimant has no slots.
func (cl *Claims) yieldToClaim(c *claiming, e uint64, empty bool) {
	self := cl.self
	var to *node
	if c.lost != nil || c.sameShard && (empty || c.imported) && self.Primary != c.by && self.SlotCount == 0 && self.Epoch() < e {
		to = c.by
	}
	sameShard := c.sameShard
	if to != nil && !sameShard {
		// The shard lost some slots to this claimant and the others to a failover. Which
		// claim comes last means nothing.
		if successor := cl.successor(c.shard); successor != nil {
			to, sameShard = successor, true
		}
	}
	switch {
	case to != nil && !c.held && (c.shard == nil || c.shard.SlotCount == 0) && (cl.guard.mayLeaveShard() || sameShard):
		cl.out.Log(model.LevelInfo, "own slots were claimed, becoming a replica", to)
		cl.host.BecomeReplica(to, !sameShard, !sameShard)
		cl.out.Todo |= step.TodoState
		cl.out.Save(true)
	case c.dirty != nil:
		cl.out.Task(model.DropSlotKeys{Slots: c.dirty, Unmoved: c.unmoved, Late: c.late})
	}
}

// successor returns the primary other than old that has slots of self's shard, nil if there is
// none. It has won an election against old.
func (cl *Claims) successor(old *node) *node {
	for _, n := range cl.nodes.All {
		if n != cl.self && n != old && n.Shard == cl.self.Shard && n.IsPrimary() && n.SlotCount > 0 && !n.IsFail() {
			return n
		}
	}
	return nil
}

// correctStale sends UPDATE to a sender whose header claims a slot that another node owns
// with a greater epoch. An unproven sender also hears of its successor: it may ignore the first
// UPDATE, since its real epoch is higher, and would then never get another.
func (cl *Claims) correctStale(sender *node, msg *model.Message) {
	owner := cl.staleSlot(sender, msg)
	if owner == nil {
		return
	}
	cl.SendUpdate(sender.Out, owner)
	if msg.ConfigEpoch != 0 || owner.SharesShard(sender) {
		return
	}
	if next := cl.nodes.SuccessorOf(sender); next != nil && next.Slots.Overlaps(msg.Slots) {
		cl.SendUpdate(sender.Out, next)
	}
}

// CorrectStranger tells a node that is not a member which slots it has lost. It may have
// been forgotten while it was down, and return from its nodes.conf with all members and its
// slots. The PONGs of a majority would let it serve those slots, and no member pings it.
// The UPDATE has an effect only if the node knows its successor.
func (cl *Claims) CorrectStranger(l *link, msg *model.Message) {
	if !msg.ReplicaOf.IsZero() || msg.Slots.Empty() {
		return
	}
	if owner := cl.staleSlot(nil, msg); owner != nil && !cl.identity.Foreign(msg) {
		cl.SendUpdate(l, owner)
	}
}

// staleSlot returns the owner of the first slot in msg that the sender has lost, nil if
// there is none. sender is nil if it is not a member.
func (cl *Claims) staleSlot(sender *node, msg *model.Message) *node {
	for r := range cl.slots.Runs(msg.Slots) {
		if r.Owner == sender || !cl.Newer(r, msg.ConfigEpoch) {
			continue
		}
		for slot := r.First; slot < r.end; slot++ {
			if r.Owner != cl.self || !cl.guard.withholds(slot) && !cl.mover.Gives(slot) {
				return r.Owner
			}
		}
	}
	return nil
}

// Newer reports whether the owner of a run claims it with an epoch above e.
func (cl *Claims) Newer(r Run, e uint64) bool {
	return !cl.slots.Unclaimed(r.First) && r.Owner.ConfigEpoch > e
}

// SendUpdate tells the node at the other end of a link which slots another node owns.
func (cl *Claims) SendUpdate(to *link, about *node) {
	if to == nil || about == cl.self && cl.majority.Unproven() {
		return
	}
	slots := cl.Announced(about)
	if cl.slots.unclaimedSlots > 0 && slots.Overlaps(&cl.slots.notClaimed) {
		slots = slots.Without(&cl.slots.notClaimed)
	}
	msg := cl.links.Header(model.TypeUpdate)
	msg.Update = &model.Update{ConfigEpoch: about.ConfigEpoch, Node: about.ID, Slots: slots}
	cl.links.Send(to, msg)
}

// RecvUpdate applies an UPDATE: what a member knows better about some node's slots.
func (cl *Claims) RecvUpdate(sender *node, msg *model.Message) {
	u := msg.Update
	if sender == nil || u == nil {
		return
	}
	cl.voters.NoteOwner(sender, &u.Node, u.ConfigEpoch, u.Slots)
	n := cl.nodes.Get(&u.Node)
	if n == nil || n.InHandshake() {
		return
	}
	if n == cl.self {
		cl.out.Log(model.LevelDebug, "UPDATE about this node ignored", sender)
		return
	}
	if cl.overruled(sender, n, u) {
		return
	}
	cl.updateBy = sender
	defer func() { cl.updateBy = nil }()
	switch {
	case n.ConfigEpoch > u.ConfigEpoch:
	case n.ConfigEpoch < u.ConfigEpoch:
		if !n.IsPrimary() {
			cl.nodes.MakePrimary(n)
		}
		cl.nodes.LearnEpoch(n, u.ConfigEpoch)
		cl.Claim(n, u.ConfigEpoch, u.Slots)
	case n.IsPrimary() && !n.Told && !n.Slots.Contains(u.Slots):
		// The epoch came without the slots, in the header of a replica of n. If n is dead,
		// this message is the only news about what n won. Once n has said itself what it
		// has, others may know only its epoch, and slots that have moved since. Slots
		// missing from the message mean nothing: it may be older than what we know.
		known := *u.Slots
		known.AddAll(n.Slots)
		cl.Claim(n, u.ConfigEpoch, &known)
	}
}

// TakeClaim applies the slots and the epoch in a member's PING, PONG or MEET.
func (cl *Claims) TakeClaim(sender *node, msg *model.Message, wasReplica bool) {
	if !sender.Told && msg.ReplicaOf.IsZero() && msg.ConfigEpoch == sender.ConfigEpoch {
		sender.Told = true
	}
	for slot, from := range cl.guard.movedIn {
		if from == sender && !msg.Slots.Has(int(slot)) {
			delete(cl.guard.movedIn, slot) // it has been told
		}
	}
	if msg.ReplicaOf.IsZero() && (wasReplica || !sender.SameSlots(msg.Slots) || cl.slots.unclaimedSlots > 0 && sender.Slots.Overlaps(&cl.slots.notClaimed) || cl.hasLeftSlots(sender)) {
		cl.Claim(sender, msg.ConfigEpoch, msg.Slots)
		cl.correctStale(sender, msg)
	}
	if sender == cl.self.Primary && msg.ReplicaOf.IsZero() {
		cl.markers.closeImports(msg.Slots)
	}
	if cl.self.IsPrimary() && sender.IsPrimary() && msg.ConfigEpoch == cl.self.ConfigEpoch &&
		sender.ConfigEpoch == msg.ConfigEpoch {
		if cl.yieldsTie(sender) && cl.self.Slots.Overlaps(msg.Slots) {
			cl.yieldTo = sender
			cl.Claim(sender, msg.ConfigEpoch, msg.Slots)
			cl.yieldTo = nil
		} else {
			cl.ResolveCollision(sender)
		}
	}
}

// Announced returns the slots that messages say n owns.
func (cl *Claims) Announced(n *node) *model.SlotSet {
	slots := n.ShareSlots()
	if n != cl.self || slots == nil {
		return slots
	}
	if slots = cl.mover.NotGiven(slots); len(cl.guard.withheld) == 0 {
		return slots
	}
	c := *slots
	for slot := range cl.guard.withheld {
		if cl.guard.withholds(int(slot)) {
			c.Remove(int(slot))
		}
	}
	return &c
}

// overruled handles an UPDATE about node n while self is unproven. It returns
// true if self has yielded.
func (cl *Claims) overruled(sender, n *node, u *model.Update) bool {
	if set := cl.shard.OwnSet(); cl.env.Cfg.SafeWrites && set != nil && set.Leader != n.ID && u.ConfigEpoch <= set.Term {
		// The sender has missed or forgotten that term. If self followed n, it would take n's
		// older data, and still count as a member of the in-sync set.
		return false
	}
	if !cl.majority.Outvote(sender, n, u) {
		return false
	}
	cl.out.LogEvent(model.Event{Level: model.LevelWarn, What: "a majority knows a successor, yielding", Epoch: u.ConfigEpoch, Slot: -1}, n)
	if !n.IsPrimary() {
		cl.nodes.MakePrimary(n)
	}
	if n.ConfigEpoch < u.ConfigEpoch {
		cl.nodes.LearnEpoch(n, u.ConfigEpoch)
	}
	cl.yieldTo = n
	cl.Claim(n, u.ConfigEpoch, u.Slots)
	cl.yieldTo = nil
	return true
}

// rumour reports whether a third node's UPDATE says that s, of another shard, owns a slot of self's
// shard. With safe writes that is ignored, because only the shard itself can give a slot away.
func (cl *Claims) rumour(s *node, slot int) bool {
	p := cl.nodes.MyPrimary()
	return cl.env.Cfg.SafeWrites && cl.updateBy != nil && cl.updateBy != p && p != nil && cl.slots.Owner(slot) == p &&
		!s.SharesShard(cl.self) && !cl.slots.notClaimed.Has(slot) && !cl.mover.Gives(slot)
}

// givenTo reports whether s may claim a slot that self has given away. It may if it belongs to the
// target shard, or if a node of that shard names it as the owner.
func (cl *Claims) givenTo(slot int, s *node) bool {
	for _, h := range cl.mover.Moves() {
		if h.Stage == model.MoveGiven && h.Slots.Has(slot) && (s.Shard == h.Other || cl.updateBy != nil && cl.updateBy.Shard == h.Other) {
			return true
		}
	}
	return false
}
