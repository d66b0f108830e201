package cluster

// Quick failure detection (Settings.WatchPrimary).
//
// A node is suspected T after a ping that it has not answered, and that ping may be sent T/2 after
// the node fell silent. So a replica probes its own primary several times a second. When a probe is
// overdue, it asks the voters to ping the primary now. Each voter still waits a whole T for its own
// ping, so a replica with a bad link cannot cause a failover.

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
	followedAt Millis // since when self follows its present primary
}

// tickWatch probes self's primary, and alerts the voters if it does not answer.
func (m *Machine) tickWatch() {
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
		m.alertedAt = m.now.Mono
		m.pingNow(p)
		msg := m.peerMessage(peerAlert, nil)
		for _, n := range m.nodes {
			if n != m.self && n != p && m.isVoter(n) && n.features&FeatureWatch != 0 {
				m.send(n.out, msg)
			}
		}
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
