package cluster

import (
	"fmt"
	"slices"
)

// clusterState says whether the cluster serves, and since when.
type clusterState struct {
	state        uint8
	reason       string // why the state is fail
	size         int
	minorityTime Millis
	onlyPaused   bool   // minorityTime stems from a pause, and nothing suggests that an election is under way
	unheardAt    Millis // the last time that most voters were overdue; 0: never
	firstEval    Millis
	okSince      Millis // when the state became ok
}

// woke handles the first step after a pause longer than the node timeout. The others may
// have replaced this primary, and what it accepted now would be lost.
func (m *Machine) woke() {
	gap := m.now.Mono - m.lastTick
	m.lastTick = m.now.Mono
	if !m.self.servesSlots() || m.Alone() {
		return
	}
	m.onlyPaused = m.state == StateOK || m.onlyPaused
	m.wokeAt = m.now.Mono
	m.minorityTime = m.now.Mono
	// Only the answer to a PING that is sent from now on shows how things stand. On a link that
	// still awaits a PONG, the next one may be from before the pause, so that link is replaced.
	for _, n := range m.nodes {
		switch l := n.out; {
		case l == nil:
		case l.ponged && l.unanswered == 0:
			m.sendPing(n)
		default:
			m.closeLink(l)
		}
	}
	m.eventX(Event{Level: LevelWarn, What: "woke from a pause longer than the node timeout", Slot: -1,
		Info: fmt.Sprintf("pauseMs=%d", gap)}, nil)
	m.todo |= todoState
}

// Alone reports whether this node knows no other, so that none can have replaced it.
func (m *Machine) Alone() bool { return len(m.nodes) == 1 }

// heardSinceWake reports whether n has answered since this primary woke or was started from
// its nodes.conf.
func (m *Machine) heardSinceWake(n *node) bool {
	return m.wokeAt == 0 || n.out != nil && n.out.ponged && n.out.pongAt >= m.wokeAt
}

// reachesMajority reports whether a majority of the voters is up, as far as known, and has
// answered since self last woke.
func (m *Machine) reachesMajority() bool {
	return m.majorityWith(func(o *node) bool { return o.flags&(FlagFail|FlagPFail) == 0 && m.heardSinceWake(o) })
}

// majorityWith reports whether self and the other voters for which counts is true are a majority.
func (m *Machine) majorityWith(counts func(*node) bool) bool {
	m.countVoters()
	n := 0
	for _, o := range m.nodes {
		if m.backsSelf(o) && (o == m.self || counts(o)) {
			n++
		}
	}
	return n >= m.quorum()
}

// overdue reports whether n's last answer is so old that n may be about to suspect self. A ping
// that was sent in this very step says nothing yet.
func (m *Machine) overdue(n *node) bool {
	return n.pingSent != 0 && n.pingSent < m.now.Mono && m.since(max(n.pongRecv, n.created)) >= m.cfg.NodeTimeout-TickPeriod
}

// noteUnheard records the time if self has a replica to replace it and most voters are overdue. Self
// suspects them only a node timeout after its own ping, and by then the election may be over.
func (m *Machine) noteUnheard() {
	if m.self.servesSlots() && len(m.self.replicas) > 0 && !m.majorityWith(func(o *node) bool { return !m.overdue(o) }) {
		m.unheardAt = m.now.Mono
	}
}

// mayBeReplaced reports whether an election for self's slots may be under way, or over without
// self having heard of it.
func (m *Machine) mayBeReplaced() bool {
	return m.rejoining() || m.unheardAt != 0 && m.since(m.unheardAt) < m.cfg.rejoinDelay()
}

// mayOutbidSuccessor reports whether a new epoch, taken without agreement, could win self's slots
// back from a replica that has been elected in its place.
func (m *Machine) mayOutbidSuccessor() bool {
	return m.self.servesSlots() && len(m.self.replicas) > 0 && (!m.cfg.SafeWrites || m.mixed) && m.mayBeReplaced()
}

// rejoining reports whether self is a primary that was cut off or stood still so recently that
// it may not have heard of a successor yet.
func (m *Machine) rejoining() bool {
	delay := m.cfg.rejoinDelay()
	if m.onlyPaused { // a majority has answered at once; its UPDATE, if any, follows its PONG
		delay = minRejoinDelay
	}
	return m.self.isPrimary() && m.minorityTime != 0 && m.since(m.minorityTime) < delay
}

// Reasons why the state stays fail for a moment although nothing is missing.
const (
	reasonStarting  = "this node has just started and waits to hear whether it was replaced"
	reasonRejoining = "this primary was cut off or paused and waits to hear whether it was replaced"
)

func (m *Machine) setReason(reason string) {
	if m.reason != reason {
		m.reason, m.viewChanged = reason, true
	}
}

// evaluate decides whether the cluster serves.
func (m *Machine) evaluate() {
	now := m.now.Mono
	if m.ticks == 0 && !m.self.isReplica() && m.state == StateFail {
		return // not running yet: a primary's start delay begins with the first tick
	}
	if m.firstEval == 0 {
		m.firstEval = now
	}
	state := StateOK
	reason := ""
	m.countVoters()
	reachable, heard := 0, 0
	for _, n := range m.nodes {
		if n.isFail() && n.slotCount > 0 && m.cfg.RequireFullCoverage {
			state, reason = StateFail, "an owner of slots failed"
		}
		if m.unproven && m.successorAnswers(n) {
			heard++
		}
		if m.backsSelf(n) {
			if !n.is(FlagFail|FlagPFail) && (n == m.self || m.heardSinceWake(n)) {
				reachable++
			}
			if n == m.self || n.out != nil && n.out.ponged {
				heard++
			}
		}
	}
	if m.cfg.RequireFullCoverage && m.assigned < SlotCount {
		state, reason = StateFail, "slots without owner"
	}
	m.prove(heard)
	// Unlike other implementations, this node has updated the cluster size by now: with the
	// size that a node starts with, one vote would pass for a quorum.
	if m.self.isPrimary() && m.state == StateFail && now-m.firstEval < m.cfg.StartDelay {
		return
	}
	if reachable < m.quorum() {
		state, reason = StateFail, "slots without owner"
		if m.size > 0 { // otherwise there is no majority that could have gone on without us
			if reason = "majority of primaries unreachable"; m.listed() {
				reason = reasonNoVoters
			}
			if slices.ContainsFunc(m.nodes, m.disowns) {
				reason = reasonReplaced
			}
			m.minorityTime = now
			m.onlyPaused = m.onlyPaused && m.wokeAt != 0 && m.since(m.wokeAt) < maxWakeAnswer
		}
	}
	if state == StateFail {
		m.setReason(reason)
	}
	if state == m.state {
		if state == StateOK {
			m.wokeAt = 0
		}
		return
	}
	if state == StateOK && (m.unproven || m.recovery != nil) {
		m.setReason(reasonStarting)
		return
	}
	if state == StateOK && m.rejoining() {
		m.setReason(reasonRejoining)
		return
	}
	m.state = state
	m.viewChanged = true
	if state == StateOK {
		m.wokeAt = 0
		m.okSince = m.now.Mono
		m.event(LevelInfo, "cluster state: ok", nil)
	} else {
		m.eventX(Event{Level: LevelWarn, What: "cluster state: fail", Info: reason, Slot: -1}, nil)
	}
}
