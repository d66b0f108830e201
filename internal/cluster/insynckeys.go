package cluster

import (
	"cmp"
	"fmt"
)

// The end of a move key by key while writes are safe (insyncmove.go).

// HandSlot is SETSLOT NODE while writes are safe, the end of a move key by key: the source
// gives the slot once it is MIGRATING and without keys. ID is for the target's move. Repeat
// it while the reply is Pending, with Asked if this node then had the move.
type HandSlot struct {
	Slot  int
	Node  string
	ID    MoveID
	Asked bool
}

func (HandSlot) command() {}

// emptyFor reports whether slots of self migrate to n key by key, and no key is left.
func (m *Machine) emptyFor(n *node, slots *SlotSet) bool {
	for slot := range slots.All() {
		to := m.migrating[uint16(slot)]
		if to == nil || to.shard != n.shard || m.owner(slot) != m.self || m.gives(slot) || inMove(m.moves(), slot, MoveTaken) || m.cfg.keysInSlot(slot) > 0 {
			return false
		}
	}
	return true
}

// imports reports whether self imports slots of n key by key, and so has all their keys when n
// gives them.
func (m *Machine) imports(n *node, slots *SlotSet) bool {
	for slot := range slots.All() {
		if from := m.importing[uint16(slot)]; from == nil || from.shard != n.shard || m.owner(slot) == m.self {
			return false
		}
	}
	return m.self.isPrimary()
}

// handSlot ends a move key by key, at any node.
func (m *Machine) handSlot(c HandSlot) (pending string, err error) {
	set := SetSlot{Slot: c.Slot, Action: SlotNode, Node: c.Node}
	if err := m.CheckSetSlot(set); err != nil {
		return "", err
	}
	one := new(SlotSet)
	one.Add(c.Slot)
	switch n, o := m.lookup(c.Node), m.owner(c.Slot); {
	case o == nil || o == n:
		return "", m.setSlot(set)
	case n == m.self && c.Asked && cmp.Or(m.lead.next, m.lead.set).move(c.ID) == nil:
		return "", errf("Node %v keeps slot %d: it still has keys in the slot, or is not migrating the slot to this node", o.id, c.Slot)
	case n == m.self:
		if pending, err = m.awaitSlots(AwaitSlots{ID: c.ID, Slots: one, From: o.id}, MoveAsked); pending == "" && err == nil {
			pending = fmt.Sprintf("Node %v has not handed over slot %d", o.id, c.Slot)
		}
		return pending, err
	case o == m.self:
		if !m.gives(c.Slot) {
			h := SlotMove{c.ID, n.shard, MoveGiven, one}
			m.tellOther(&h, safeTake)
		}
		return fmt.Sprintf("Node %v has not taken slot %d", n.id, c.Slot), nil
	}
	return "", nil // the new owner tells this node
}

// hearTake begins the end of a move key by key because the source was told so first.
func (m *Machine) hearTake(sender *node, h *SlotMove) {
	if m.imports(sender, h.Slots) {
		m.awaitSlots(AwaitSlots{ID: h.ID, Slots: h.Slots, From: sender.id}, MoveAsked)
	}
}
