package sim

import (
	"fmt"
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
)

// Slots that move while writes are safe. A slotMove does what package byslot does in servers:
// the target gets the values of the slots while the source goes on changing them, then the
// source stops its writers, the target gets the rest and waits for its members, and the source
// gives the slots. Each step needs both processes and a way between them, and the move ends
// where one is missing; the machines have to know what has become of the slots.

// closing says which clients a source lets wait for the end of a move.
type closing uint8

const (
	open closing = iota
	closedToWriters
	closedToAll
)

type slotMove struct {
	w            *Simulation
	id           model.MoveID
	slots        *model.SlotSet
	from, to     *node
	fromBoot     uint32
	toBoot       uint32
	until        int64  // the source's writers wait no longer
	sent         uint64 // the target's place in its stream when it had everything
	fromID, toID model.NodeID
}

// twoPrimaries returns two running primaries, nil if writes are not safe or there are none.
func (f *faults) twoPrimaries() (a, b *node) {
	w := f.w
	var primaries []*node
	for _, n := range w.nodes {
		if w.opt.Safe && n.up && !n.paused && n.view.Myself().Flags.Has(model.FlagPrimary) {
			primaries = append(primaries, n)
		}
	}
	w.rnd.Shuffle(len(primaries), func(i, j int) { primaries[i], primaries[j] = primaries[j], primaries[i] })
	if len(primaries) < 2 {
		return nil, nil
	}
	return primaries[0], primaries[1]
}

// moveSlots begins to move some slots of a primary to another one.
func (f *faults) moveSlots() {
	w := f.w
	from, to := f.twoPrimaries()
	if from == nil {
		return
	}
	mine := from.view.Mine
	if mine.Len() < model.SlotCount/len(w.nodes)/2 { // no shard may lose all its slots, since the checker relies on their number
		return
	}
	m := &slotMove{w: w, id: w.randomID(), slots: new(model.SlotSet), from: from, to: to, fromBoot: from.boot, toBoot: to.boot, fromID: from.id, toID: to.id}
	for slot, left := w.rnd.IntN(model.SlotCount), mine.Len()/4; left > 0; left-- {
		if slot = mine.Next(slot); slot < 0 {
			slot = mine.Next(0)
		}
		m.slots.Add(slot)
		slot = (slot + 1) % model.SlotCount
	}
	if slices.ContainsFunc(from.safe.moves, func(o *slotMove) bool { return o.fromBoot == from.boot && o.slots.Overlaps(m.slots) }) {
		return // a server refuses to move a slot twice at once
	}
	from.safe.moves = append(from.safe.moves, m)
	from.admin(model.OfferSlots{ID: m.id})
	w.tracef(from, "begins to move %d slots to %v, %v", m.slots.Len(), to, m.id)
	m.later(m.prepare)
}

// later goes on with the move after a moment, or ends it.
func (m *slotMove) later(step func()) {
	m.w.after(m.w.between(ms, 30*ms), func() {
		switch {
		case !m.runs(m.from, m.fromBoot):
			return // the next process knows nothing of it
		case m.from.paused, m.to.up && m.to.writesPaused: // nothing may enter its stream
			m.later(step)
		case !m.runs(m.to, m.toBoot) || !m.isPrimary(m.to) || m.to.paused || m.w.net.blocked(m.from, m.to) || m.w.net.blocked(m.to, m.from):
			m.end("the other side is out of reach")
		case !m.agreed():
			m.end("the target knows another owner")
		default:
			step()
		}
	})
}

// agreed reports whether the target takes the source for the owner of the slots, and none of them
// is moved key by key.
func (m *slotMove) agreed() bool {
	source := m.to.view.Node(m.fromID)
	return source != nil && source.Slots.Contains(m.slots) && !m.slots.Overlaps(m.to.view.Open) && !m.slots.Overlaps(m.from.view.Open)
}

func (m *slotMove) runs(n *node, boot uint32) bool { return n.up && n.boot == boot }

// end gives the move up, as far as the source has a say in it.
func (m *slotMove) end(why string) {
	m.w.tracef(m.from, "move %v is over: %s", m.id, why)
	m.close(open)
	m.from.safe.moves = slices.DeleteFunc(m.from.safe.moves, func(o *slotMove) bool { return o == m })
	m.from.admin(model.OfferSlots{ID: m.id, Over: true})
}

func (m *slotMove) each(visit func(sample int)) {
	for s := range samples {
		if m.slots.Has(slotOf(s)) {
			visit(s)
		}
	}
}

func (m *slotMove) close(c closing) { m.each(func(s int) { m.from.safe.closed[s] = c }) }

// copy sends what the source has. The keys go through the target's stream like others.
func (m *slotMove) copy() {
	m.each(func(s int) { m.to.safe.v[s] = m.from.safe.v[s] })
	m.to.repl.offset += 1 + uint64(m.w.rnd.IntN(1000))
	m.sent = m.to.repl.offset
}

func (m *slotMove) isPrimary(n *node) bool { return n.view.Myself().Flags.Has(model.FlagPrimary) }

// prepare brings the first copy, until the target's voters know of the move.
func (m *slotMove) prepare() {
	if !m.isPrimary(m.from) {
		m.end("the source is no primary")
		return
	}
	m.copy()
	pending, err := m.to.ask(model.AwaitSlots{ID: m.id, Slots: m.slots, From: m.fromID})
	switch {
	case err != nil:
		m.end(err.Error())
	case pending != "":
		m.later(m.prepare)
	default:
		m.close(closedToWriters)
		m.until = m.w.now + second
		m.later(m.rest)
	}
}

// rest brings what has changed since.
func (m *slotMove) rest() {
	m.copy()
	m.later(m.give)
}

func (m *slotMove) give() {
	switch {
	case m.w.now > m.until:
		m.end("it takes too long")
		return
	case !m.isPrimary(m.from):
		m.end("the source is no primary")
		return
	case m.to.safe.tracker.Confirmed() < int64(m.sent):
		m.later(m.give)
		return
	}
	m.close(closedToAll)
	pending, err := m.from.ask(model.GiveSlots{ID: m.id, Slots: m.slots, To: m.toID})
	switch {
	case err != nil:
		m.end(err.Error())
	case pending != "":
		m.later(m.give)
	default:
		m.w.res.Moves++
		m.end("given")
	}
}

// ask runs a command that may have to be repeated.
func (n *node) ask(cmd model.Command) (pending string, err error) {
	n.w.res.Steps++
	n.adminThisStep = true
	r, err := n.m.Admin(n.times(), cmd)
	n.obey()
	n.adminThisStep = false
	if err != nil {
		err = fmt.Errorf("%v: %w", cmd, err)
	}
	return r.Pending, err
}

// moved reports whether the node may make a slot its own because of a move.
func (n *node) moved(slot int) bool {
	for _, h := range n.view.Safe.Moves {
		if h.Stage == model.MoveTaken && h.Slots.Has(slot) {
			return true
		}
	}
	return false
}
