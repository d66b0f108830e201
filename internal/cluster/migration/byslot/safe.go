package byslot

import (
	"errors"
	"slices"
	"time"
)

// The hand-over with cluster-safe-writes. The data moves in the usual way, but the grant, PROBE and
// INHERIT are not used, because they depend on clocks and on the memory of one process. Instead,
// majorities record each step (package safewrites, moves.go), so any later primary of either shard
// reaches the same outcome:
//
//	source                                     target
//	  | SNAPSHOT-EOF                     ------>  | Await: the voters know that the slots may come
//	  |  <---------------------- REQUEST-PAUSE    | once all members have everything
//	  | (writes wait) rest, PAUSED       ------>  |
//	  |  <------------------- REQUEST-FAILOVER    | likewise. From here on it keeps the data until
//	  | (reads wait) Give                         |   the cluster has told it the outcome
//	  |                                           | owns the slots
//
// pollEvery is how often both sides check the progress of the hand-over.
const pollEvery = time.Millisecond

// await tells the cluster, for the target, that the slots are to come.
func (i *importer) await() {
	m := i.m
	began := time.Now()
	for i.state() == WaitingForPaused {
		pending, err := m.o.Cluster.Await(i.name, &i.slots, i.source)
		switch {
		case err != nil:
			i.step(Event{Kind: EvAwaited, Text: err.Error()})
			return
		case pending == "":
			i.step(Event{Kind: EvAwaited, Flag: true})
			return
		case time.Since(began) > m.o.Settings().Silence:
			i.step(Event{Kind: EvAwaited, Text: pending})
			return
		case time.Since(began) > time.Second:
			i.step(Event{Kind: EvPending, Text: pending})
		}
		select {
		case <-m.ctx.Done():
			return
		case <-time.After(10 * pollEvery):
		}
	}
}

// takeGiven asks for the slots and waits for the outcome. If the node ends first, its next start
// or its successor settles it.
func (i *importer) takeGiven() {
	withdrawn := i.request()
	if withdrawn { // only now are the slots thawed, which the next attempt freezes again
		i.step(Event{Kind: EvWithdrawn})
	}
}

func (i *importer) state() State {
	i.m.mu.Lock()
	defer i.m.mu.Unlock()
	return i.i.State
}

func (i *importer) withdrawn() bool {
	i.m.mu.Lock()
	defer i.m.mu.Unlock()
	return i.i.Withdrawn()
}

// request tells the machine the outcome of one request, unless the source has resumed writes.
func (i *importer) request() (withdrawn bool) {
	m, e := i.m, i.m.o.Engine
	flushed := false
	e.PauseSlotWritesAndWait(i.slots.set(), func() { flushed = e.Flushes() != i.flushes }) // a command that flushes everything waits
	defer e.ResumeSlots(i.slots.set())
	if flushed {
		i.step(Event{Kind: EvRefused, Text: errFlushed})
		return false
	}
	if err := m.syncFile(m.o.Settings().Silence / 2); err != nil { // the source ends a long pause by itself
		i.step(Event{Kind: EvRefused, Text: err.Error()})
		return false
	}
	i.send(&Msg{Kind: MsgFailover})
	for {
		coming := m.o.Cluster.Coming() // read first, because a slot becomes owned before it leaves Coming
		switch _, waits := coming[i.name]; {
		case m.owns(&i.slots):
			i.step(Event{Kind: EvTaken})
			return false
		case i.withdrawn():
			return true
		case !waits:
			i.step(Event{Kind: EvRefused, Text: "Source node keeps the slots"})
			return false
		}
		select {
		case <-m.ctx.Done():
			return false
		case <-time.After(pollEvery):
		}
	}
}

// give gives the slots to the target, or finds that it cannot.
func (x *exporter) give() {
	cl := x.m.o.Cluster
	x.brake.shut()
	cl.Leave(x.slots)
	limit := time.Now().Add(time.Duration(x.x.lim.Pause) * time.Millisecond)
	for {
		pending, err := cl.Give(x.name, x.slots, x.target())
		switch {
		case err == nil && pending == "", errors.Is(err, ErrUnsure):
			x.closeTail()
			x.step(Event{Kind: EvGiven, Flag: true})
			return
		case err != nil:
			x.step(Event{Kind: EvGiven, Text: err.Error()})
			return
		case time.Now().After(limit):
			x.step(Event{Kind: EvPending, Text: pending})
			return
		}
		time.Sleep(pollEvery)
	}
}

// tickComing hides slots that this primary awaits but does not track yet. That happens after a
// restart, and on the successor of a target. all lists the migrations that it already tracks.
func (m *Mover) tickComing(all []tracked) {
	for name, c := range m.o.Cluster.Coming() {
		known := slices.ContainsFunc(all, func(t tracked) bool { return t.Name == name }) ||
			slices.ContainsFunc(m.allImports(), func(i *importer) bool { return i.name == name })
		if !known && !c.Taken {
			m.track(Job{Name: name, Import: true, Slots: c.Slots, Safe: true}, "")
		}
	}
}

// succeedSafely settles, on a primary, a migration that it knows from its former primary's
// stream or from its nodes.conf.
func (m *Mover) succeedSafely(t *tracked) {
	if _, waits := m.o.Cluster.Coming()[t.Name]; !waits || m.owns(&t.Slots) {
		m.settle(t.Name, &t.Slots, "The target node failed over, and the source keeps the slots")
	}
}
