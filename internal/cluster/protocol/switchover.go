package protocol

import "github.com/skeindb/skein/internal/cluster/model"

// A switchover is a coordinated failover that the replica is asked for over the bus: by a node that
// has received SENTINEL FAILOVER, or by a primary that cannot serve.

// switchPatience is how long the primary may be silent before SENTINEL FAILOVER goes on without it.
const switchPatience model.Millis = 2000

// switchOver is SENTINEL FAILOVER.
func (m *Machine) switchOver(c model.SwitchOver) error {
	p := m.nodes.Get(&c.Primary)
	if p == nil || m.mfEnd != 0 {
		return model.AdminError("INPROG Failover already in progress")
	}
	voters := 0
	for _, n := range m.nodes.All {
		if m.quorum.Voters.IsVoter(n) && (n == m.self || m.nodes.Answers(n)) {
			voters++
		}
	}
	silent := p != m.self && !m.nodes.Answers(p)
	switch best := m.fitness.HandOver.Successor(p, silent); {
	case best == nil:
		return model.AdminError("NOGOODSLAVE No suitable replica to promote")
	case voters < m.quorum.Voters.Quorum():
		return model.AdminError("NOQUORUM A failover needs a majority of the voters, and this node does not reach one")
	case best == m.self:
		m.hearSwitch(p.ID, true)
	default:
		m.fitness.HandOver.Ask(best, p != m.self)
	}
	return nil
}

// hearSwitch begins a switchover, unless the primary has changed since it was asked for. The replica
// passes the request on to the primary, which then does not wait for commands that never end.
func (m *Machine) hearSwitch(primary model.NodeID, force bool) {
	if primary == m.self.ID {
		m.mfSwitchAt = m.env.Now.Mono
	}
	p := m.self.Primary
	if p == nil || p.ID != primary || m.mfEnd != 0 {
		return
	}
	m.links.Send(p.Out, m.links.PeerMessage(model.PeerSwitch, primary[:]))
	m.startManual(model.FailoverDefault)
	if force {
		m.mfSilentFrom = m.env.Now.Mono
	}
}

// tickSwitch goes on without a primary that has been silent since SENTINEL FAILOVER. If another replica
// turns out to have more data, that one is asked instead.
func (m *Machine) tickSwitch() {
	p := m.self.Primary
	if m.mfSilentFrom == 0 || m.mfCanStart || p == nil {
		return
	}
	for _, r := range p.Replicas {
		if r != m.self && r.Out != nil && r.PingSent == 0 {
			m.members.Gossip.SendPing(r) // for its offset
		}
	}
	if m.env.Since(max(m.mfSilentFrom, p.DataRecv)) < min(switchPatience, m.env.Cfg.ManualFailoverTimeout/2) {
		return
	}
	if best := m.fitness.HandOver.Successor(p, true); best != nil && m.fitness.Ranking.Compare(best, m.self) > 0 {
		m.resetManualFailover()
		m.fitness.HandOver.Ask(best, true)
		return
	}
	m.mfForceAt = m.env.Now.Mono
}

// hearsPrimary reports whether self must refuse a forced switchover, because only the candidate
// cannot hear p. It then lacks the writes that p still accepts.
func (m *Machine) hearsPrimary(p *node, request *model.Message) bool {
	return request.MFlags&model.MFlagIfSilent != 0 && (p == m.self || m.env.Since(p.DataRecv) < switchPatience*3/4)
}
