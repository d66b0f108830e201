package cluster

import "fmt"

// TakeSlots makes this node the owner of slots whose data it has received from From, which
// has stopped writes to them and agreed to hand them over. It is a claim with a new
// configEpoch, saved before anyone hears of it and then sent to all. It fails if this node
// does not know From as the owner of every one of them, or if the time until which From
// waits, if there is one, has passed.
type TakeSlots struct {
	Slots *SlotSet
	From  NodeID
	Until Millis // Mono; 0: any time
}

func (TakeSlots) command() {}

// String is for traces, which would differ from run to run if they printed pointers.
func (c TakeSlots) String() string { return fmt.Sprintf("{%d slots from %v}", c.Slots.Len(), c.From) }

func (m *Machine) takeSlots(c TakeSlots) error {
	from := m.byID.get(&c.From)
	switch {
	case m.cfg.SafeWrites:
		return errf("With cluster-safe-writes, slots can be taken over only after the source has handed them over")
	case !m.self.isPrimary():
		return errf("Slot migration can only be used on primary nodes.")
	case from == nil || from == m.self:
		return errf("Unknown node name: %s", c.From)
	case c.Slots.Empty():
		return errf("No slot ranges specified")
	case c.Until != 0 && m.now.Mono > c.Until: // this process was paused meanwhile
		return errf("The deadline for taking over the slots has passed")
	case !m.holdsLead():
		return errf("This node is not the confirmed primary of its shard at the moment")
	case !m.reachesMajority(): // a replica may have won this node's own slots, with the very epoch that it would take
		return errf("A majority of the %s is not reachable", m.votersNoun())
	case m.mayBeReplaced():
		return ErrMayBeReplaced
	}
	for slot := range c.Slots.All() {
		if m.owner(slot) != from {
			return errf("Slot %d is no longer owned by the source node", slot)
		}
	}
	for slot := range c.Slots.All() {
		delete(m.importing, uint16(slot))
		m.unbind(slot)
		m.bindSlot(slot, m.self)
		m.movedIn[uint16(slot)] = from // whose shard may win it back by an election before it hears
	}
	m.taken, m.takenAt = c.Slots, m.now.Mono
	m.setOwnEpoch(m.topEpoch() + 1) // saves and syncs
	m.todo |= todoPong | todoState
	m.eventX(Event{Level: LevelInfo, What: "slots taken over with their data", Slot: -1, Epoch: m.self.configEpoch}, from)
	return nil
}
