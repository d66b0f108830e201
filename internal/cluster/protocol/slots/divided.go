package slots

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
)

// The owner of a divided slot (interrupted.go) asks the other node over the bus whether it still
// has keys of it. The driver asks nodes of other implementations, and steps Undivide.

// idleImport is how long a node that still imports a slot must be without keys of it before it
// counts as having none: clients may be on their way to it.
const idleImport model.Millis = 2000

// importingBit marks a slot in a PeerSlots message that the sender is importing.
const importingBit = 1 << 15

// division is what is known about the other node of a divided slot.
type division struct {
	since      model.Millis // answers to earlier questions do not count
	emptySince model.Millis // since when it imports the slot without keys; 0: it does not
	copies     copies
	sweptOn    *node // if they are swept: on which node, and when
	sweptAt    model.Millis
}

// copies says whether the other node of a divided slot may have keys that self has too.
type copies uint8

const (
	mayBeValid copies = iota // the slot was taken from that node, so its keys must stay
	unswept                  // a move to that node was called off, so they are stale (package calledoff)
	swept                    // they are deleted, but a restart or failover of that node can bring them back
)

// beginMove notes whether self follows a move from its beginning. The caller sets the marker afterwards.
func (gd *Guard) beginMove(slot int) {
	switch {
	case gd.markers.migrating[uint16(slot)] != nil:
	case gd.divided[uint16(slot)] == nil:
		gd.followed.Add(slot)
	case gd.divisions[uint16(slot)].copies == mayBeValid:
		gd.followed.Remove(slot)
	}
}

// JudgeLoadedData makes the unswept slots of nodes.conf inherited if the loaded data may be older than their moves.
func (gd *Guard) JudgeLoadedData() {
	if gd.env.Cfg.MayHaveLoadedOldData() && !gd.followed.Empty() {
		gd.followed = model.SlotSet{}
		gd.out.Save(true)
		gd.out.ViewChanged = true
	}
}

// callOff notes that the move of one of the shard's slots to n has ended halfway.
func (gd *Guard) callOff(slot int, n *node) {
	if gd.divide(slot, n) {
		gd.setCopies(uint16(slot), unswept)
	}
}

// Swept carries out the command of that name.
func (gd *Guard) Swept(c model.Swept) {
	slot := uint16(c.Slot)
	if n := gd.divided[slot]; n != nil && n.Top().ID == c.Node && gd.divisions[slot].copies == unswept && n.Top().LinkedSince(gd.env.Now.Mono) {
		gd.setCopies(slot, swept)
	}
}

func (gd *Guard) setCopies(slot uint16, c copies) {
	d := gd.divisions[slot]
	d.copies, d.sweptOn, d.sweptAt = c, gd.divided[slot].Top(), gd.env.Now.Mono
	gd.divisions[slot] = d
	gd.out.Save(false)
	gd.out.ViewChanged = true
}

// NeedsKeysOf reports whether n is a running primary that has keys of a slot which another shard owns. Clients
// would no longer be sent there if it were forgotten.
func (gd *Guard) NeedsKeysOf(n *node) bool {
	if !gd.env.Cfg.MoveGuard || !n.IsPrimary() || !gd.nodes.Answers(n) || gd.nodes.SuccessorOf(n) != nil {
		return false
	}
	return n.Features&model.FeatureDrains != 0 || slices.Contains(slices.Collect(maps.Values(gd.divided)), n)
}

// AskDivided asks the nodes that may have keys of self's slots whether they still do.
func (gd *Guard) AskDivided() {
	if len(gd.divided) == 0 {
		clear(gd.divisions)
		return
	}

	gd.followSuccessors()
	questions := map[*node][]byte{}
	for _, slot := range slices.Sorted(maps.Keys(gd.divided)) {
		n := gd.divided[slot].Top()
		if d := gd.divisions[slot]; d.copies == swept && (d.sweptOn != n || !n.LinkedSince(d.sweptAt)) {
			gd.setCopies(slot, unswept)
		}
		if questions[n] == nil {
			questions[n] = model.AppendTime(nil, gd.env.Now.Mono)
		}
		questions[n] = binary.BigEndian.AppendUint16(questions[n], slot)
	}
	for _, n := range gd.nodes.All {
		if q := questions[n]; q != nil && n.Out != nil && n.Out.Up && n.PingSent == 0 {
			gd.links.Send(n.Out, gd.links.PeerMessage(model.PeerAskSlots, q))
		}
	}
}

// AppendEmptySlots appends those of the asked slots of which self has no keys.
func (gd *Guard) AppendEmptySlots(b, asked []byte) []byte {
	if !gd.self.IsPrimary() || gd.recovery.Active() {
		return b // another node of the shard may have keys that self lacks
	}
	for ; len(asked) >= 2; asked = asked[2:] {
		slot := binary.BigEndian.Uint16(asked)
		if slot >= model.SlotCount || gd.env.Cfg.KeysInSlot(int(slot)) > 0 {
			continue
		}
		if gd.markers.importing[slot] != nil {
			slot |= importingBit
		}
		b = binary.BigEndian.AppendUint16(b, slot)
	}
	return b
}

// TakeEmptySlots handles the answer of n to the question of askedAt.
func (gd *Guard) TakeEmptySlots(n *node, askedAt model.Millis, answer []byte) {
	importing := map[uint16]bool{} // of the slots without keys
	for ; len(answer) >= 2; answer = answer[2:] {
		slot := binary.BigEndian.Uint16(answer)
		importing[slot&^importingBit] = slot&importingBit != 0
	}
	for _, slot := range slices.Sorted(maps.Keys(gd.divided)) {
		d := gd.divisions[slot]
		if gd.divided[slot].Top() != n || askedAt <= d.since {
			continue
		}
		switch imports, empty := importing[slot]; {
		case !empty:
			d.emptySince = 0
		case imports && d.emptySince == 0:
			d.emptySince = gd.env.Now.Mono
		case !imports || askedAt-d.emptySince >= idleImport:
			gd.out.LogEvent(model.Event{Level: model.LevelInfo, What: "a slot is whole again", Slot: int(slot)}, n)
			gd.Undivide(model.Undivide{Slot: int(slot), Node: n.ID})
		}
		gd.divisions[slot] = d
	}
}
