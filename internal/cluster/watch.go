package cluster

// Quick failure detection (Settings.WatchPrimary).
//
// A node is suspected T after a ping that it has not answered, and that ping may be sent T/2 after
// the node fell silent. So a replica probes its own primary several times a second. When a probe is
// overdue, it asks the voters to ping the primary now. Each voter still waits a whole T for its own
// ping, so a replica with a bad link cannot cause a failover.
//
// When a primary loses packets, every additional message is another chance for a link to get stuck
// in TCP's retransmissions, which looks like silence. So the replica also probes on a connection
// of its own, the side link, and withdraws its alert when the primary answers either probe. The voters
// then count T from that moment, or from when their regular ping was due if that is later.

const (
	// probeTime is how long a primary may be silent before it is probed, and then before the voters
	// are alerted.
	probeTime Millis = 180
	// slowPing is the ping interval up to which the pings alone are quick enough.
	slowPing Millis = 500
)

// watch is what a replica knows about the silence of its primary.
type watch struct {
	probedAt   Millis // the probe that is pending; 0: none is
	alertedAt  Millis // when the voters were last alerted
	alertAbout *node  // the primary of that alert; nil once it is withdrawn
	side       *link  // the side link; nil or closed: there is none
	sideAt     Millis // when the last one was dialled
	followedAt Millis // since when self follows its present primary
}

// tickWatch probes self's primary, and alerts the voters if it does not answer.
func (m *Machine) tickWatch() {
	m.tickAlert()
	if !m.cfg.WatchPrimary || m.cfg.pingInterval() <= slowPing {
		return
	}
	if m.listed() && m.self.servesSlots() { // it must notice a partition as early as its replicas do
		for _, n := range m.nodes {
			if m.isVoter(n) && m.since(n.dataRecv) > slowPing {
				m.pingNow(n)
			}
		}
	}
	p := m.self.primary
	if p == nil || p.features&FeatureWatch == 0 || p.isFail() || p.dataRecv >= m.probedAt {
		m.probedAt = 0
	}
	switch {
	case p == nil || p.features&FeatureWatch == 0 || p.isFail():
	case m.probedAt == 0 && m.since(p.dataRecv) >= probeTime:
		m.probedAt = m.now.Mono
		m.send(p.out, m.peerMessage(peerProbe, nil))
	case m.probedAt > m.alertedAt && m.since(m.probedAt) >= probeTime && m.since(m.alertedAt) >= m.cfg.NodeTimeout/4:
		// The pause between alerts keeps a slow primary from being flooded with pings.
		m.alertedAt, m.alertAbout = m.now.Mono, p
		m.alerted(p)
		m.tellVotersAbout(p, peerAlert)
	}
}

// tickAlert ends an alert, or tries another side link while it lasts.
func (m *Machine) tickAlert() {
	switch p := m.alertAbout; {
	case p == nil:
	case p != m.self.primary || p.isFail():
		m.endAlert()
	case m.since(m.sideAt) >= m.cfg.NodeTimeout/4 && p.addr.IP != "":
		m.closeLink(m.side)
		m.side, m.sideAt = m.openLink(p), m.now.Mono
		m.side.side = true
	}
}

func (m *Machine) endAlert() {
	m.closeLink(m.side)
	m.alertAbout, m.side = nil, nil
}

// probeAnswered withdraws the alert about p, if there is one. Other messages from p would not show
// that it can receive.
func (m *Machine) probeAnswered(p *node) {
	if p != m.alertAbout || p != m.self.primary {
		return
	}
	m.endAlert()
	m.probedAt = 0
	m.alertWithdrawn(p)
	m.tellVotersAbout(p, peerWithdraw)
}

// recvSide handles a message at either end of a side link, and reports whether it was one. Such a
// message does not count as data from its sender, or stuck links would never be replaced.
func (m *Machine) recvSide(l *link, msg *Message) bool {
	switch {
	case l.side:
		if msg.Sender == l.node.id {
			m.probeAnswered(l.node)
		}
	case msg.isModule(peerModule, peerSideProbe):
		m.send(l, m.peerMessage(peerAlive, nil))
	default:
		return false
	}
	return true
}

// tellVotersAbout sends an alert about p, self's primary, or its withdrawal.
func (m *Machine) tellVotersAbout(p *node, kind uint8) {
	msg := m.peerMessage(kind, nil)
	for _, n := range m.nodes {
		if n != m.self && n != p && m.isVoter(n) && n.features&FeatureWatch != 0 {
			m.send(n.out, msg)
		}
	}
}

// alerted takes a replica's word that its primary p is silent. p may be nil.
func (m *Machine) alerted(p *node) {
	if p != nil {
		p.excusedUntil = min(p.excusedUntil, m.now.Mono)
		m.pingNow(p)
	}
}

// alertWithdrawn takes a replica's word that its primary p answers again. p may be nil. Silence is
// excused for at most T, so that a primary which only its replica can reach is still replaced.
func (m *Machine) alertWithdrawn(p *node) {
	if p != nil && p.pingSent != 0 {
		p.excusedUntil = min(max(m.now.Mono, p.pingDue), max(p.pingSent, p.dataRecv)+m.cfg.NodeTimeout)
	}
}

// pingNow pings n unless a ping is pending. The link is replaced no sooner than after a regular ping:
// a new connection backs off during a short outage, and would prolong the silence.
func (m *Machine) pingNow(n *node) {
	if n != nil && n != m.self && n.out != nil && n.pingSent == 0 && !n.inHandshake() {
		n.pingDue = n.pongRecv + m.cfg.pingInterval()
		m.sendPing(n)
	}
}

// newcomer reports whether self is a replica without data that may not know its siblings yet.
func (m *Machine) newcomer() bool {
	return m.local.ReplOffset == 0 && (!m.cfg.WatchPrimary || m.cfg.pingInterval() <= slowPing || m.since(m.followedAt) < m.cfg.NodeTimeout)
}
