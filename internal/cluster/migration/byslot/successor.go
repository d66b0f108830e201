package byslot

import "slices"

// Who owns the slots when the target dies during the hand-over. Its successor, the replica that
// succeeds it, knows from the stream that all data has arrived (TAKING). But it does not
// know what the source is doing: the source may still be holding back its writers, or may
// have let them go on because the time was over, and the successor may itself have been paused
// since. So the successor asks (INHERIT), and takes the slots only within GrantTTL of its
// question. The source holds back its writers for Hold from the time of the question,
// ignores the old target, and waits for the successor instead. So there is no harm in a late
// answer, in a successor that wakes late, or in an old target that returns and knows nothing.
// While the source cannot be asked, the successor neither takes nor deletes anything, unless
// another node owns the slots.
//
//	the source                                      answers   then the successor
//	holds its writers for this move                 GRANTED   takes the slots within GrantTTL, or asks again
//	has let them go on, or knows of no move         NEVER     sets aside what came, and deletes it
//	has heard a claim by the successor's shard           TAKEN     takes the slots
//	cannot be asked                                           asks on
//
// A successor that has not received TAKING lacks data. So does one that has reconnected to its
// primary since, or was flushed. It deletes what arrived, and the source goes on in the
// end. Replicas need not confirm that TAKING was revoked: one that has not heard of it
// asks.

// succeed settles, on a primary, a migration that it knows from its former primary's
// stream.
func (m *Mover) succeed(t *tracked) {
	e := m.o.Engine
	whole := t.whole && t.links == e.PrimaryLinks() && t.flushes == e.Flushes()
	switch from, certain := m.holder(t); {
	case t.Task != "" && certain && from != "" && from != t.source && !m.owns(&t.Slots):
		// The former primary has claimed the slots, so the source has deleted its keys. A Redis
		// primary does that without a TAKING.
		t.flushes = e.Flushes()
		m.inherit(*t, from)
	case m.owns(&t.Slots), !whole, certain && from == "":
		m.settle(t.Name, &t.Slots, errFailedOver)
	case certain:
		m.inherit(*t, from)
	}
}

// awaitClaim remembers a migration that the primary has completed, until its claim is known here. The
// stream can be ahead of the bus, and a replica that is promoted in between would not inherit the slots.
func (m *Mover) awaitClaim(t *tracked) {
	if t != nil && t.whole && !m.o.Settings().Safe {
		m.mu.Lock()
		m.unclaimed = append(m.unclaimed, *t)
		m.mu.Unlock()
	}
}

// tickUnclaimed forgets such migrations when the claim has arrived. After a promotion it tracks the others again.
func (m *Mover) tickUnclaimed(replica bool) {
	m.mu.Lock()
	all := m.unclaimed
	m.unclaimed = nil
	m.mu.Unlock()
	for _, t := range all {
		outdated := t.flushes != m.o.Engine.Flushes() || replica && !m.linkDown() && m.now().Mono > t.until+forgetAfter
		if outdated || replica && m.keptByPrimary(&t.Slots) || slices.Contains(m.o.Cluster.Owners(&t.Slots), m.o.Cluster.MyID()) {
			continue
		}
		if !replica && m.openError(&t.Slots) != "" { // keys that arrive one by one must not be deleted
			continue
		}
		t.links = m.o.Engine.PrimaryLinks()
		m.mu.Lock()
		switch {
		case m.importingLocked(&t.Slots) >= 0: // a later migration decides
		case replica:
			m.unclaimed = append(m.unclaimed, t)
		default:
			m.tracked[t.Name] = &t
		}
		m.mu.Unlock()
	}
}

// holder returns the node from which the successor of a target may get the slots: the source, or
// a node of the successor's own shard that owns them all. It returns "" if another node owns
// them, or several do. certain is false while some slots have no owner at all.
func (m *Mover) holder(t *tracked) (from string, certain bool) {
	cl := m.o.Cluster
	var owners []string
	t.Slots.Each(func(slot int) {
		if o := cl.Owner(slot); !slices.Contains(owners, o) {
			owners = append(owners, o)
		}
	})
	switch {
	case slices.Contains(owners, ""):
		return "", false
	case len(owners) > 1:
		return "", true
	case owners[0] == t.source:
		return t.source, true
	}
	if shard := m.shard(cl.MyID()); shard != "" && m.shard(owners[0]) == shard {
		return owners[0], true
	}
	return "", true
}

// shard returns the shard of a node, "" if that is unknown.
func (m *Mover) shard(id string) string {
	n, _ := m.o.Cluster.Node(id)
	return n.Shard
}

// inherit takes the slots in place of the primary that this node has succeeded, if their
// owner allows it. If it fails, the next tick tries again.
func (m *Mover) inherit(t tracked, from string) {
	taking := func(on bool) {
		m.mu.Lock()
		if t := m.tracked[t.Name]; t != nil {
			t.taking = on
		}
		m.mu.Unlock()
	}
	taking(true)
	m.spawn(func() {
		defer taking(false)
		asked := m.now().Mono
		if from == t.source {
			switch m.ask(m.ctx, from, &Msg{Kind: MsgInherit, Source: m.o.Cluster.MyID(), Name: t.Name, Task: t.Task, Slots: t.Slots}) {
			case inheritGranted, inheritTaken:
			case inheritNever:
				if !m.o.Engine.View().Replica {
					m.settle(t.Name, &t.Slots, errFailedOver+", and the source keeps the slots")
				}
				return
			default:
				return
			}
		}
		m.take(&t.Slots, from, t.flushes, asked+m.limits().GrantTTL, func(ev Event) {
			if ev.Kind == EvTaken {
				m.settle(t.Name, &t.Slots, "")
			}
		})
	})
}

// settle ends, on a primary, a migration that it knows from its former primary's stream. It
// deletes the keys or, if this node owns the slots, shows them. why is the reason if it
// does not.
func (m *Mover) settle(name string, slots *Slots, why string) {
	if m.setAside(slots); m.o.Engine.View().Replica { // that can take long
		return
	}
	m.drop(slots)
	s := Failed
	if m.owns(slots) {
		s, why = Success, ""
	}
	m.over(&Msg{Kind: MsgFinish, Name: name, State: s, Text: why})
	m.untrack(name, s, why)
}

// answerProbe runs CLUSTER SYNCSLOTS PROBE, which a source sends to the target or its successor.
// It ends a job that has not made its claim yet, so that the answer "never" stays true. A
// node that was dead and still believes that it is a primary may also give that answer
// while its successor is being elected. That does no harm, because the successor asks the source
// before it takes anything.
func (m *Mover) answerProbe(msg *Msg) string {
	for _, i := range m.allImports() {
		if i.name != msg.Name {
			continue
		}
		i.step(Event{Kind: EvFail, Text: "Connection lost to source node"})
		m.mu.Lock()
		taking := i.i.Taking()
		m.mu.Unlock()
		if taking {
			return probeWait
		}
	}
	m.mu.Lock()
	t := m.tracked[msg.Name]
	successor := t != nil && t.whole
	m.mu.Unlock()
	switch {
	case m.owns(&msg.Slots):
		return probeTaken
	case successor, m.o.Engine.View().Replica: // this node, or its successor, may be taking the slots
		return probeWait
	}
	return probeNever
}

// answerSuccessor runs CLUSTER SYNCSLOTS INHERIT, which the successor of a target sends to the
// source.
func (m *Mover) answerSuccessor(msg *Msg) string {
	shard := m.shard(msg.Source)
	if shard == "" {
		return probeWait // the successor's shard is not known yet
	}
	for _, x := range m.allExports() {
		switch {
		case x.name != msg.Name:
		case m.shard(x.target()) != shard:
			return probeWait
		case x.inherit(msg.Source):
			return inheritGranted
		}
	}
	answer := inheritTaken
	msg.Slots.Each(func(slot int) {
		switch o := m.o.Cluster.Owner(slot); {
		case answer == inheritNever:
		case o == "":
			answer = probeWait
		case m.shard(o) != shard:
			answer = inheritNever
		}
	})
	// The successor deletes its copy on this answer, which must therefore outlast a restart of this node.
	if answer == inheritNever && !m.o.Cluster.Outbid(&msg.Slots, msg.Source) {
		return probeWait
	}
	return answer
}
