package safewrites

import (
	"cmp"
	"fmt"

	"github.com/skeindb/skein/internal/cluster/model"
)

// The end of a move key by key while writes are safe .

// emptyFor reports whether slots of self migrate to n key by key, and no key is left.
func (mv *Mover) emptyFor(n *node, slots *model.SlotSet) bool {
	for slot := range slots.All() {
		to := mv.markers.MigratingTo(slot)
		if to == nil || to.Shard != n.Shard || mv.slots.Owner(slot) != mv.self || mv.Gives(slot) || model.InMove(mv.Moves(), slot, model.MoveTaken) || mv.env.Cfg.KeysInSlot(slot) > 0 {
			return false
		}
	}
	return true
}

// imports reports whether self imports slots of n key by key, and so has all their keys when n
// gives them.
func (mv *Mover) imports(n *node, slots *model.SlotSet) bool {
	for slot := range slots.All() {
		if from := mv.markers.ImportingFrom(slot); from == nil || from.Shard != n.Shard || mv.slots.Owner(slot) == mv.self {
			return false
		}
	}
	return mv.self.IsPrimary()
}

// EndKeyMove hands a slot whose keys have moved from its owner o to node n.
func (mv *Mover) EndKeyMove(c model.HandSlot, o, n *node) (pending string, err error) {
	one := new(model.SlotSet)
	one.Add(c.Slot)
	switch {
	case n == mv.self && c.Asked && cmp.Or(mv.leader.lead.next, mv.leader.lead.set).Move(c.ID) == nil:
		return "", model.Errorf("Node %v keeps slot %d: it still has keys in the slot, or is not migrating the slot to this node", o.ID, c.Slot)
	case n == mv.self:
		if pending, err = mv.AwaitSlots(model.AwaitSlots{ID: c.ID, Slots: one, From: o.ID}, model.MoveAsked); pending == "" && err == nil {
			pending = fmt.Sprintf("Node %v has not handed over slot %d", o.ID, c.Slot)
		}
		return pending, err
	case o == mv.self:
		if !mv.Gives(c.Slot) {
			h := model.SlotMove{ID: c.ID, Other: n.Shard, Stage: model.MoveGiven, Slots: one}
			mv.tellOther(&h, model.SafeTake)
		}
		return fmt.Sprintf("Node %v has not taken slot %d", n.ID, c.Slot), nil
	}
	return "", nil // the new owner tells this node
}

// hearTake asks for a slot whose keys have moved, when the operator has sent SETSLOT NODE to the source
// first.
func (mv *Mover) hearTake(sender *node, h *model.SlotMove) {
	if mv.imports(sender, h.Slots) {
		mv.AwaitSlots(model.AwaitSlots{ID: h.ID, Slots: h.Slots, From: sender.ID}, model.MoveAsked)
	}
}
