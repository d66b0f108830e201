package sim

import (
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
)

// Slots that move key by key while writes are safe, as by redis-cli --cluster reshard: SETSLOT at
// both sides, MIGRATE, SETSLOT NODE. Each has one key, if any. Whoever does it may stop after any
// step, and somebody else goes on later with the slots that are open.

type keyMove struct {
	w        *Simulation
	slot     int
	from, to *node
	id       model.MoveID
	asked    bool
	tries    int
}

// moveKeys moves the slot of a value, first one that is open already.
func (f *faults) moveKeys() {
	from, to := f.twoPrimaries()
	if from == nil {
		return
	}
	m := &keyMove{w: f.w, from: from, to: to, slot: -1}
	for slot := range from.view.Open.All() {
		if t := from.view.MigratingTo(slot); t != nil && f.w.checker.byID[t.ID] != nil && slot%(model.SlotCount/samples) == 0 {
			m.slot, m.to = slot, f.w.checker.byID[t.ID]
		}
	}
	if m.slot < 0 {
		m.slot = slotOf(f.w.rnd.IntN(samples))
	}
	if from.view.Mine.Has(m.slot) && from.view.Mine.Len() > model.SlotCount/len(f.w.nodes)/2 {
		m.later(m.mark)
	}
}

// later goes on after a moment, unless a side does not answer.
func (m *keyMove) later(step func()) {
	m.w.after(m.w.between(ms, 30*ms), func() {
		for _, n := range []*node{m.from, m.to} {
			if !n.up || n.paused || n.writesPaused || !n.view.Myself().Flags.Has(model.FlagPrimary) {
				return
			}
		}
		if !m.w.net.blocked(m.from, m.to) && !m.w.net.blocked(m.to, m.from) {
			step()
		}
	})
}

// mark opens the slot at both sides. What they tell their replicas has a place in the stream.
func (m *keyMove) mark() {
	set := func(n *node, a model.SlotAction, of *node) error {
		n.repl.offset++
		return n.admin(model.SetSlot{Slot: m.slot, Action: a, Node: of.id.String()})
	}
	if set(m.to, model.SlotImporting, m.from) == nil && set(m.from, model.SlotMigrating, m.to) == nil {
		m.later(m.migrate)
	}
}

// migrate is MIGRATE: the target gets the key, while nobody writes to it, and when its members
// have it too, the source deletes its own.
func (m *keyMove) migrate() {
	s, from, to := m.slot*samples/model.SlotCount, m.from, m.to
	if t, f := from.view.MigratingTo(m.slot), to.view.ImportingFrom(m.slot); t == nil || f == nil || t.ID != to.id || f.ID != from.id {
		return // RESTORE-ASKING would be redirected
	}
	if from.safe.v[s] == 0 {
		m.later(m.hand)
		return
	}
	if from.safe.closed[s] != open || !from.mayServe() || !to.mayServe() {
		return
	}
	from.safe.closed[s] = closedToWriters
	boot, cleared, deleted := from.boot, from.safe.cleared, false
	to.safe.v[s] = from.safe.v[s]
	to.repl.offset += 1 + uint64(m.w.rnd.IntN(1000))
	sent, toBoot := int64(to.repl.offset), to.boot
	m.w.tracef(from, "sends value %d to %v, version %d", s, to, from.safe.v[s])
	var confirm func()
	end := func() {
		if from.boot == boot && from.safe.cleared == cleared {
			from.safe.closed[s] = open
		}
	}
	confirm = func() {
		switch {
		case from.boot != boot || !from.up:
		case m.tries > 20 || to.boot != toBoot || !to.up || !to.view.Myself().Flags.Has(model.FlagPrimary) || !from.view.Myself().Flags.Has(model.FlagPrimary):
			end()
		case from.paused || from.writesPaused || to.paused || to.safe.tracker.Confirmed() < sent || m.w.net.blocked(from, to) || m.w.net.blocked(to, from):
			m.tries++
			m.w.after(m.w.between(ms, 30*ms), confirm)
		case from.safe.cleared != cleared:
			end()
		case !deleted:
			deleted = true
			m.w.tracef(from, "deletes value %d, version %d", s, from.safe.v[s])
			from.safe.v[s] = 0
			from.repl.offset += 1 + uint64(m.w.rnd.IntN(1000))
			end()
			m.later(m.hand)
		}
	}
	m.w.after(m.w.between(ms, 30*ms), confirm)
}

// hand is SETSLOT NODE at the target, now and then at the source first.
func (m *keyMove) hand() {
	if m.id.IsZero() {
		m.id, m.tries = m.w.randomID(), 0
		if m.w.chance(3) {
			m.from.ask(model.HandSlot{Slot: m.slot, Node: m.to.id.String(), ID: m.w.randomID()})
		}
	}
	pending, err := m.to.ask(model.HandSlot{Slot: m.slot, Node: m.to.id.String(), ID: m.id, Asked: m.asked})
	_, m.asked = m.to.view.Safe.Move(m.id)
	switch m.tries++; {
	case err == nil && pending == "":
		m.w.res.Moves++
	case err == nil && m.tries < 100:
		m.later(m.hand)
	}
}

// serveAsking serves a client whom another node has sent here with ASK.
func (n *node) serveAsking(by *node, a answer) {
	w := n.w
	w.after(w.between(100*us, 5*ms), func() {
		if !n.up || n.paused || !n.mayServe() || !n.view.Myself().Flags.Has(model.FlagPrimary) {
			return
		}
		from := n.view.ImportingFrom(slotOf(a.sample))
		if from != nil && from.ID == by.id || n.view.Mine.Has(slotOf(a.sample)) && !n.view.Safe.Given(slotOf(a.sample)) && n.view.MigratingTo(slotOf(a.sample)) == nil {
			n.serve(a.sample, a.floor)
		}
	})
}

// clearOpen does what a node does before it serves slots that another primary, or an earlier process,
// was moving key by key: it has the target delete the copies of what is here.
func (n *node) clearOpen() {
	migrating, _ := n.view.Markers()
	n.safe.cleared++
	for _, m := range migrating {
		if slot := int(m.Slot); !n.view.Safe.Given(slot) && slot%(model.SlotCount/samples) == 0 {
			n.safe.closed[slot*samples/model.SlotCount] = closedToWriters
			n.clearCopies(slot)
		}
	}
}

func (n *node) clearCopies(slot int) {
	w, s := n.w, slot*samples/model.SlotCount
	n.later(w.between(ms, 30*ms), func() {
		to := n.view.MigratingTo(slot)
		if to == nil || n.view.Safe.Given(slot) || !n.view.Safe.Leads {
			n.safe.closed[s] = open
			return
		}
		t := w.checker.byID[to.ID]
		if t == nil || !t.up || t.paused || !t.mayServe() || w.net.blocked(n, t) || w.net.blocked(t, n) {
			n.clearCopies(slot)
			return
		}
		if n.safe.v[s] != 0 && t.safe.v[s] != 0 {
			w.tracef(n, "has %v delete its copy of value %d, version %d", t, s, t.safe.v[s])
			t.safe.v[s] = 0
			t.repl.offset += 1 + uint64(w.rnd.IntN(1000))
		}
		n.safe.closed[s] = open
	})
}

// followMarkers brings a replica what the stream of its primary says about open slots.
func (n *node) followMarkers(p *node) {
	migrating, importing := p.view.Markers()
	if m, i := n.view.Markers(); !slices.Equal(m, migrating) || !slices.Equal(i, importing) {
		n.admin(model.LoadMarkers{Migrating: migrating, Importing: importing})
	}
}
