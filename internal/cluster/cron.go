package cluster

// tick does the periodic work, every TickPeriod.
func (m *Machine) tick() {
	m.ticks++
	m.lastTick = m.now.Mono
	m.silentAt, m.redialAt = 0, 0
	m.applySettings()
	m.tickLinks()
	if m.ticks%randomPingTicks == 0 && !m.cfg.DisableRandomPing {
		m.randomPing()
	}
	orphans, maxReplicas, ownReplicas := m.tickPings()

	s := m.self
	if m.unproven && m.ticks%provingPingTicks == 0 {
		m.pingVoters()
	}
	m.tickClusterID()
	m.tickWatch()
	m.tickVoters()
	m.tickSentinelPort()
	m.tickRecovery()
	m.tickSafe()
	m.flatten()
	m.tickDrains()
	m.askDivided()
	m.ensureFollowing()
	if m.mfEnd != 0 && m.now.Mono > m.mfEnd {
		m.event(LevelWarn, "manual failover timed out", nil)
		m.resetManualFailover()
	}
	if s.isReplica() {
		m.manualStep()
		m.failoverStep()
		if orphans > 0 && maxReplicas >= 2 && ownReplicas == maxReplicas && m.cfg.AllowReplicaMigration &&
			s.isReplica() {
			m.migrateReplica(maxReplicas)
		}
	}
	if m.state == StateFail {
		m.todo |= todoState
	}
}

// tickLinks counts suspected nodes, ends old handshakes, and connects to nodes without a
// link.
func (m *Machine) tickLinks() {
	m.pfails = 0
	handshake := m.cfg.handshakeTimeout()
	for i := 0; i < len(m.nodes); i++ {
		n := m.nodes[i]
		if n == m.self || n.is(FlagNoAddr) {
			continue
		}
		if n.isPFail() {
			m.pfails++
		}
		if n.inHandshake() && m.since(n.created) > handshake {
			m.event(LevelDebug, "handshake timed out", nil)
			m.deleteNode(n)
			i--
			continue
		}
		if n.out != nil && n.in == nil && n.flags&(FlagHandshake|FlagMeet|FlagPFail|FlagFail) == 0 &&
			n.is(FlagLightModule) && m.mayMeetAgain(n) &&
			m.since(max(n.inboundFreed, n.out.created)) > handshake && m.since(n.meetSent) > handshake {
			n.flags |= FlagMeet
			m.changed(n)
			m.event(LevelDebug, "node does not connect back, meeting it again", n)
			m.sendMeet(n)
		}
		if n.out == nil && n.addr.IP != "" && n.addr.BusPort != 0 && m.since(n.misledAt) >= misledPause {
			m.dial(n)
		}
	}
}

// mayMeetAgain reports whether a member that does not connect back still wants to be one. It
// does if it sends this cluster's id, or if it was just introduced and its own handshake may
// have timed out. Any other has left by CLUSTER RESET, and a MEET would pull it back. A member that has
// forgotten self is not asked either: only an operator undoes CLUSTER FORGET.
func (m *Machine) mayMeetAgain(n *node) bool {
	if n.forgotSelf {
		return false
	}
	if n.clusterID != 0 {
		return n.clusterID == m.clusterID
	}
	return n.introduced && (n.byHandshake || m.clusterID == 0)
}

// misledPause is how long a node waits before it asks again for the address of one in whose
// place another has answered.
const misledPause Millis = 500

// randomPing takes a few random nodes and pings the one that has been silent for longest.
func (m *Machine) randomPing() {
	var oldest *node
	for range randomPingDraws {
		n := m.nodes[m.intn(len(m.nodes))]
		if n.out == nil || n.pingSent != 0 || n == m.self || n.inHandshake() {
			continue
		}
		if oldest == nil || n.pongRecv < oldest.pongRecv {
			oldest = n
		}
	}
	if oldest != nil {
		m.sendPing(oldest)
	}
}

// tickPings pings nodes that are due, drops dead links and suspects silent nodes. It
// returns what replica migration needs: the number of orphaned primaries, the largest
// number of healthy replicas of a primary, and that of self's primary.
func (m *Machine) tickPings() (orphans, maxReplicas, ownReplicas int) {
	T := m.cfg.NodeTimeout
	now := m.now.Mono
	interval := m.cfg.pingInterval()
	overdue := false
	for _, n := range m.nodes {
		if n == m.self || n.inHandshake() {
			continue
		}
		overdue = overdue || m.overdue(n)
		if n.is(FlagNoAddr) {
			m.failIfLost(n)
			continue
		}
		if m.self.isReplica() && n.isPrimary() && !n.isFail() {
			ok := n.healthyReplicas()
			if ok == 0 && n.slotCount > 0 && n.is(FlagMigrateTo) {
				orphans++
			}
			maxReplicas = max(maxReplicas, ok)
			if m.self.primary == n {
				ownReplicas = ok
			}
		}
		if n.out != nil && n.pingSent != 0 && now-max(n.pingSent, n.pingDue) > T/2 &&
			m.since(n.dataRecv) > T/2 && now-n.out.created > T {
			m.closeLink(n.out)
		}
		if n.out != nil && n.pingSent == 0 && m.since(n.pongRecv) > interval {
			m.sendPing(n)
			continue
		}
		if n.out != nil && n == m.mfReplica && m.mfEnd != 0 && m.self.isPrimary() {
			m.sendPing(n)
			continue
		}
		m.judgeSilence(n)
	}
	if overdue {
		m.noteUnheard()
	}
	return orphans, maxReplicas, ownReplicas
}

// failIfLost marks a node as failed whose address has been unknown for the node timeout. Gossip
// leaves such nodes out, so no majority could agree on that.
func (m *Machine) failIfLost(n *node) {
	if !n.isFail() && m.since(max(n.pingSent, n.dataRecv)) > m.cfg.NodeTimeout {
		m.event(LevelInfo, "node failed: its address is unknown", n)
		m.markFail(n)
		m.broadcastFail(n)
	}
}

// judgeSilence suspects n if it has been silent for longer than T. If that time ends before
// the next tick, it notes when.
func (m *Machine) judgeSilence(n *node) {
	if n.pingSent == 0 || n.flags&(FlagPFail|FlagFail) != 0 {
		return
	}
	due := max(n.pingSent, n.dataRecv, n.excusedUntil) + m.cfg.NodeTimeout + 1
	switch {
	case m.now.Mono >= due:
		m.suspect(n)
	case due < m.now.Mono+TickPeriod && (m.silentAt == 0 || due < m.silentAt):
		m.silentAt = due
	}
}

// WakeAt returns the monotonic time at which the machine needs a Wake, 0 if the next Tick
// is soon enough.
func (m *Machine) WakeAt() Millis {
	at := m.silentAt
	if m.redialAt != 0 && (at == 0 || m.redialAt < at) {
		at = m.redialAt
	}
	if m.self.isReplica() && !m.authSent && m.authTime > m.now.Mono && (at == 0 || m.authTime < at) {
		at = m.authTime
	}
	return at
}

// wake does what became due between two ticks.
func (m *Machine) wake() {
	if m.silentAt != 0 && m.now.Mono >= m.silentAt {
		m.silentAt = 0
		for _, n := range m.nodes {
			if n != m.self && n.flags&(FlagNoAddr|FlagHandshake) == 0 {
				m.judgeSilence(n)
			}
		}
	}
	if m.redialAt != 0 && m.now.Mono >= m.redialAt {
		m.redial()
	}
	if m.self.isReplica() && m.authTime != 0 && m.now.Mono >= m.authTime {
		m.todo |= todoFailover
	}
}
