package safewrites

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol/step"
)

// How slots move with safe writes.
//
// The source shard decides who owns the slots, by an entry in its in-sync set that a majority of the
// voters has saved. The target shard has an entry too:
//
//	source                                     target
//	   |                                         | records that it awaits the slots, so that
//	   |                                         |   a successor keeps the data that arrives
//	   |  <- - - - data (package byslot) - - ->  | all members have the data
//	   | stops serving the slots                 |
//	   | records that it has given them          |
//	   |  SafeYours -------------------------->  | records that it has taken them
//	   |  <----------------------------- claim   | claims them with a new configEpoch, and serves
//
// Each step is final once it is recorded, so a message may come late, twice, or from a successor. A
// source that has given slots never serves them again, and the target cannot refuse them. While the
// target waits, it keeps asking the source (SafeWhose). The source's leader answers SafeKept only if it
// has not given the slots and no longer offers them. What its predecessor proposed without reaching a
// majority does not count.
//
// An entry leaves the set when the headers of all members show that they know the new owner. For the
// same reason, a replica becomes a member only when it knows its primary's slots.

// Mover hands slots over between shards.
type Mover struct {
	*deps
	offers map[model.MoveID]struct{} // moves that self may still give slots to
	wanted model.Millis              // when a migration to self was last announced
}

// maxMoveBytes limits what the moves take in a message with a set.
const maxMoveBytes = 32 << 10

// Moves returns the moves in the newest set of self's shard, whether it counts yet or not.
func (mv *Mover) Moves() []model.SlotMove {
	if !mv.env.Cfg.SafeWrites {
		return nil
	}
	if set := mv.shard.OwnSet(); set != nil {
		return set.Moves
	}
	return nil
}

// Gives reports whether self has given a slot of its own away.
func (mv *Mover) Gives(slot int) bool {
	return mv.self.IsPrimary() && model.InMove(mv.Moves(), slot, model.MoveGiven)
}

// NotGiven returns a set without the slots that self's shard has given away.
func (mv *Mover) NotGiven(set *model.SlotSet) *model.SlotSet {
	for _, h := range mv.Moves() {
		if h.Stage == model.MoveGiven && set.Overlaps(h.Slots) {
			set = set.Without(h.Slots)
		}
	}
	return set
}

// Comes reports whether a slot is moving to self, or has been given to self and is not claimed yet.
func (mv *Mover) Comes(slot int) bool {
	moves := mv.Moves()
	return model.ChangesHands(moves, slot) && !model.InMove(moves, slot, model.MoveGiven)
}

const wantTime model.Millis = 10000

// unable returns a voter or member that has not said that it supports moves with safe writes, or nil. It
// asks all such nodes.
func (mv *Mover) unable(set *model.InSync) (who *node) {
	for _, n := range mv.nodes.All {
		if n == mv.self || n.InHandshake() || n.Is(model.FlagFail|model.FlagPFail) || n.KnowsMoves || !mv.voters.IsVoter(n) && !set.Has(n.ID) {
			continue
		}
		who = n
		mv.askAble(n)
	}
	return who
}

func (mv *Mover) askAble(n *node) {
	if mv.env.Since(mv.peers.Of(n).ableAsked) >= model.TickPeriod {
		mv.peers.Of(n).ableAsked = mv.env.Now.Mono
		mv.links.Send(n.Out, mv.shard.safeMessage(model.SafeAble, []byte{0}))
	}
}

// mayMove returns why moves must wait, or "".
func (mv *Mover) mayMove() string {
	l := &mv.leader.lead
	switch {
	case mv.shard.mixed || mv.shard.loose():
		return "Slots do not move, because " + mv.status.whyMixed()
	case !mv.leader.Confirmed():
		return "The other primaries have not confirmed this one (cluster-safe-writes)"
	case len(model.AppendInSync(nil, cmp.Or(l.next, l.set))) > maxMoveBytes:
		return "Too many slot migrations are being completed; try again later"
	}
	if n := mv.unable(l.set); n != nil {
		return fmt.Sprintf("Node %v has not confirmed that it supports slot migration with cluster-safe-writes; its version may be too old", n.ID)
	}
	return ""
}

// AwaitSlots announces in self's set that slots are to come. stage is MoveAwaited or MoveAsked.
func (mv *Mover) AwaitSlots(c model.AwaitSlots, stage model.MoveStage) (pending string, err error) {
	from := mv.nodes.Get(&c.From)
	switch {
	case !mv.env.Cfg.SafeWrites:
		return "", model.Errorf("cluster-safe-writes is off at the target")
	case !mv.self.IsPrimary():
		return "", model.Errorf("Slot migration can only be used on primary nodes.")
	case from == nil || from == mv.self:
		return "", model.Errorf("Unknown node name: %s", c.From)
	case c.Slots.Empty():
		return "", model.Errorf("No slot ranges specified")
	}
	mv.Expect()
	l := &mv.leader.lead
	switch known := cmp.Or(l.next, l.set).Move(c.ID); {
	case known != nil && l.set.Move(c.ID) != nil:
		return "", nil
	case known != nil:
		return "The other primaries have not yet recorded the migration of the slots to this node", nil
	}
	if slot := c.Slots.FirstOutside(from.Slots); slot >= 0 {
		return "", model.Errorf("Slot %d is no longer owned by the source node", slot)
	}
	for _, h := range mv.Moves() {
		if slot := c.Slots.FirstCommon(h.Slots); slot >= 0 {
			return fmt.Sprintf("An earlier migration of slot %d has not finished", slot), nil
		}
	}
	if pending = mv.mayMove(); pending == "" {
		mv.addMove(model.SlotMove{ID: c.ID, Other: from.Shard, Stage: stage, Slots: c.Slots})
		if l.set.Move(c.ID) == nil {
			pending = "The other primaries have not yet recorded the migration of the slots to this node"
		}
	}
	return pending, nil
}

// OfferSlots carries out the command of that name.
func (mv *Mover) OfferSlots(c model.OfferSlots) {
	if c.Over {
		delete(mv.offers, c.ID)
		return
	}
	if mv.offers == nil {
		mv.offers = map[model.MoveID]struct{}{}
	}
	mv.offers[c.ID] = struct{}{}
}

// GiveSlots carries out the command of that name. pending says why it must be repeated.
func (mv *Mover) GiveSlots(c model.GiveSlots) (pending string, err error) {
	to := mv.nodes.Get(&c.To)
	_, offered := mv.offers[c.ID]
	switch {
	case cmp.Or(mv.leader.lead.next, mv.leader.lead.set).Move(c.ID) != nil:
		return "", nil
	case !offered: // the target may have been told that they stay
		return "", model.Errorf("The slots are no longer offered")
	case to == nil || to == mv.self || to.Shard == mv.self.Shard:
		return "", model.Errorf("Unknown node name: %s", c.To)
	case c.Slots.Empty():
		return "", model.Errorf("No slot ranges specified")
	}
	if slot := c.Slots.FirstOutside(mv.NotGiven(mv.self.Slots)); slot >= 0 {
		return "", model.Errorf("Slot %d is no longer owned by this node", slot)
	}
	if slot := mv.markers.FirstOpen(c.Slots); slot >= 0 {
		return "", model.Errorf("Slot %d is being moved key by key", slot)
	}
	for _, h := range mv.Moves() {
		if slot := c.Slots.FirstCommon(h.Slots); slot >= 0 && h.Stage == model.MoveTaken {
			return fmt.Sprintf("Slot %d has only just been migrated to this node; try again later", slot), nil
		}
	}
	if pending = mv.mayMove(); pending == "" {
		mv.addMove(model.SlotMove{ID: c.ID, Other: to.Shard, Stage: model.MoveGiven, Slots: c.Slots})
	}
	return pending, nil
}

func (mv *Mover) addMove(h model.SlotMove) {
	mv.changeMoves(append(slices.Clone(cmp.Or(mv.leader.lead.next, mv.leader.lead.set).Moves), h))
}

// changeMoves proposes a set with other moves.
func (mv *Mover) changeMoves(moves []model.SlotMove) {
	now := cmp.Or(mv.leader.lead.next, mv.leader.lead.set)
	next := now.With(slices.Clone(now.Members), true)
	next.Moves = moves
	mv.leader.offer(next)
	mv.leader.tellSet()
}

// settleMoves takes the next step of each move, once a majority has recorded the set.
func (mv *Mover) settleMoves() {
	l := &mv.leader.lead
	took := 0
	for i := range l.set.Moves {
		h := &l.set.Moves[i]
		_, done := l.taken[h.ID]
		switch {
		case h.Awaited():
			mv.askWhose(h)
		case h.Stage == model.MoveGiven:
			mv.tellGiven(h)
		case h.Stage == model.MoveTaken && !done:
			l.taken[h.ID] = struct{}{}
			took += mv.claims.Adopt(h.Slots)
		}
	}
	if took > 0 {
		mv.claims.SetOwnEpoch(mv.nodes.TopEpoch() + 1)
		mv.out.Todo |= step.TodoPong | step.TodoState
		mv.out.LogEvent(model.Event{Level: model.LevelInfo, What: "slots taken over with their data", Slot: -1, Epoch: mv.self.ConfigEpoch, Info: fmt.Sprintf("slots=%d", took)}, nil)
	}
}

// tellGiven tells the target shard that it owns the slots now.
func (mv *Mover) tellGiven(h *model.SlotMove) { mv.tellOther(h, model.SafeYours) }

// tellOther tells the primaries of the other shard about a move.
func (mv *Mover) tellOther(h *model.SlotMove, kind uint8) {
	for _, n := range mv.nodes.All {
		if n != mv.self && n.IsPrimary() && n.Shard == h.Other {
			if kind == model.SafeYours && mv.voter.seatLeaves(model.NodeID{}) {
				mv.voter.TellRecords(n.Out)
			}
			mv.links.Send(n.Out, mv.shard.safeMessage(kind, h.Append(nil)))
		}
	}
}

// tickMoves goes on with the moves of a leader, and forgets those that are over.
func (mv *Mover) tickMoves() {
	l := &mv.leader.lead
	if l.set == nil || l.next != nil || len(l.set.Moves) == 0 {
		return
	}
	for i := range l.set.Moves {
		switch h := &l.set.Moves[i]; {
		case h.Awaited():
			if mv.sourceGone(h) {
				mv.endAwaited(h.Other, h.ID, false)
				return
			}
			mv.askWhose(h)
		case h.Stage == model.MoveGiven && mv.self.Slots.Overlaps(h.Slots):
			mv.tellGiven(h)
		}
	}
	mv.forgetSettled()
}

// sourceGone reports whether the source shard of a move has no slots any more, and a third shard
// has these. They were then not given to self's shard.
func (mv *Mover) sourceGone(h *model.SlotMove) bool {
	gone := !slices.ContainsFunc(mv.nodes.All, func(n *node) bool { return n.Shard == h.Other && n.SlotCount > 0 })
	for r := range mv.slots.Runs(h.Slots) {
		gone = gone && r.Owner != nil && r.Owner.Shard != mv.self.Shard
	}
	return gone
}

// forgetSettled removes the completed moves from the set, once every member knows who owns their slots.
func (mv *Mover) forgetSettled() {
	l := &mv.leader.lead
	settled := func(h model.SlotMove) bool {
		return h.Stage == model.MoveTaken || h.Stage == model.MoveGiven && !mv.self.Slots.Overlaps(h.Slots)
	}
	if l.set != nil && l.next == nil && slices.ContainsFunc(l.set.Moves, settled) && mv.leader.membersAgree() {
		mv.changeMoves(slices.DeleteFunc(slices.Clone(l.set.Moves), settled))
	}
}

// askWhose asks the source of a move whether it has given the slots.
func (mv *Mover) askWhose(h *model.SlotMove) { mv.tellOther(h, model.SafeWhose) }

// hearWhose tells the target of a move whether self has given it the slots, or keeps them.
func (mv *Mover) hearWhose(sender *node, asked *model.SlotMove) {
	l, id := &mv.leader.lead, asked.ID
	if !mv.leader.Confirmed() {
		return
	}
	_, offered := mv.offers[id]
	switch h := l.set.Move(id); {
	case h != nil:
		mv.tellGiven(h)
	case offered || l.next.Move(id) != nil: // not decided
	case mv.emptyFor(sender, asked.Slots):
		if mv.mayMove() == "" {
			mv.addMove(model.SlotMove{ID: id, Other: sender.Shard, Stage: model.MoveGiven, Slots: asked.Slots})
		}
	default:
		mv.links.Send(sender.Out, mv.shard.safeMessage(model.SafeKept, asked.Append(nil)))
	}
}

// hearYours takes slots that another shard has given to this one.
func (mv *Mover) hearYours(sender *node, h *model.SlotMove) {
	l := &mv.leader.lead
	switch known := cmp.Or(l.next, l.set).Move(h.ID); {
	case l.set == nil || !mv.self.IsPrimary():
	case known != nil:
		mv.endAwaited(sender.Shard, h.ID, true)
	case mv.imports(sender, h.Slots): // self had stopped waiting, but the source has given the slots after all
		mv.addMove(model.SlotMove{ID: h.ID, Other: sender.Shard, Stage: model.MoveTaken, Slots: h.Slots})
	default: // the source has not heard that the slots were taken; they may even have moved again
		if o := mv.slots.Owner(h.Slots.Next(0)); o == mv.self {
			mv.gossip.SendGossip(sender.Out, model.TypePong)
		} else if o != nil && o != sender {
			mv.claims.SendUpdate(sender.Out, o)
		}
	}
}

// endAwaited records the source's decision on a move that self awaits. take says that self gets the
// slots.
func (mv *Mover) endAwaited(source model.NodeID, id model.MoveID, take bool) {
	l := &mv.leader.lead
	if l.set == nil || !mv.self.IsPrimary() {
		return
	}
	moves := slices.Clone(cmp.Or(l.next, l.set).Moves)
	i := slices.IndexFunc(moves, func(h model.SlotMove) bool { return h.ID == id && h.Awaited() && h.Other == source })
	switch {
	case i < 0:
		return
	case take:
		moves[i].Stage = model.MoveTaken
	default:
		if moves[i].Stage == model.MoveAwaited {
			mv.out.Task(model.DropSlotKeys{Slots: moves[i].Slots})
		}
		moves = slices.Delete(moves, i, i+1)
	}
	mv.changeMoves(moves)
}

// Expect makes a primary without slots lead its shard for a while, because slots are about to arrive.
func (mv *Mover) Expect() { mv.wanted = mv.env.Now.Mono }
