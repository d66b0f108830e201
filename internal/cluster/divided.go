package cluster

import (
	"encoding/binary"
	"maps"
	"slices"
)

// The owner of a divided slot (interrupted.go) asks the other node over the bus whether it still
// has keys of it. The driver asks nodes of other implementations, and steps Undivide.

// idleImport is how long a node that still imports a slot must be without keys of it before it
// counts as having none: clients may be on their way to it.
const idleImport Millis = 2000

// importingBit marks a slot in a peerSlots message that the sender is importing.
const importingBit = 1 << 15

// division is what is known about the other node of a divided slot.
type division struct {
	since      Millis // answers to earlier questions do not count
	emptySince Millis // since when it imports the slot without keys; 0: it does not
}

// askDivided asks the nodes that may have keys of self's slots whether they still do.
func (m *Machine) askDivided() {
	if len(m.divided) == 0 {
		clear(m.divisions)
		return
	}
	questions := map[*node][]byte{}
	for _, slot := range slices.Sorted(maps.Keys(m.divided)) {
		n := m.divided[slot].top()
		if questions[n] == nil {
			questions[n] = appendTime(nil, m.now.Mono)
		}
		questions[n] = binary.BigEndian.AppendUint16(questions[n], slot)
	}
	for _, n := range m.nodes {
		if q := questions[n]; q != nil && n.out != nil && n.out.up && n.pingSent == 0 {
			m.send(n.out, m.peerMessage(peerAskSlots, q))
		}
	}
}

// appendEmptySlots appends those of the asked slots of which self has no keys.
func (m *Machine) appendEmptySlots(b, asked []byte) []byte {
	if !m.self.isPrimary() || m.recovery != nil {
		return b // another node of the shard may have keys that self lacks
	}
	for ; len(asked) >= 2; asked = asked[2:] {
		slot := binary.BigEndian.Uint16(asked)
		if slot >= SlotCount || m.cfg.keysInSlot(int(slot)) > 0 {
			continue
		}
		if m.importing[slot] != nil {
			slot |= importingBit
		}
		b = binary.BigEndian.AppendUint16(b, slot)
	}
	return b
}

// takeEmptySlots handles the answer of n to the question of askedAt.
func (m *Machine) takeEmptySlots(n *node, askedAt Millis, answer []byte) {
	importing := map[uint16]bool{} // of the slots without keys
	for ; len(answer) >= 2; answer = answer[2:] {
		slot := binary.BigEndian.Uint16(answer)
		importing[slot&^importingBit] = slot&importingBit != 0
	}
	for _, slot := range slices.Sorted(maps.Keys(m.divided)) {
		d := m.divisions[slot]
		if m.divided[slot].top() != n || askedAt <= d.since {
			continue
		}
		switch imports, empty := importing[slot]; {
		case !empty:
			d.emptySince = 0
		case imports && d.emptySince == 0:
			d.emptySince = m.now.Mono
		case !imports || askedAt-d.emptySince >= idleImport:
			m.eventX(Event{Level: LevelInfo, What: "a slot is whole again", Slot: int(slot)}, n)
			m.undivide(Undivide{Slot: int(slot), Node: n.id})
		}
		m.divisions[slot] = d
	}
}
