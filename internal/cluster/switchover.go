package cluster

import "github.com/skeindb/skein/internal/cluster/model"

func (m *Machine) switchOver(c model.SwitchOver) error {
	p := m.nodes.Get(&c.Primary)
	if p == nil || m.mfEnd != 0 {
		return model.AdminError("INPROG Failover already in progress")
	}
	var best *node
	m.self.Offset = m.env.Local.ReplOffset
	for _, r := range p.Replicas {
		able := r == m.self || m.nodes.Answers(r) && !r.Is(model.FlagPFail|model.FlagFail) && r.Features&model.FeatureWatch != 0
		if able && !r.Is(model.FlagNoFailover) && (best == nil || r.Offset > best.Offset) {
			best = r
		}
	}
	switch best {
	case nil:
		return model.AdminError("NOGOODSLAVE No suitable replica to promote")
	case m.self:
		return m.promoteSelf(model.Failover{})
	}
	m.links.Send(best.Out, m.links.PeerMessage(model.PeerSwitch, c.Primary[:]))
	return nil
}

// hearSwitch begins the failover that another node was asked for, unless the primary has changed since.
func (m *Machine) hearSwitch(primary model.NodeID) {
	if p := m.self.Primary; p == nil || p.ID != primary || m.mfEnd != 0 {
		return
	}
	if err := m.promoteSelf(model.Failover{}); err != nil {
		m.out.LogEvent(model.Event{Level: model.LevelWarn, What: "SENTINEL FAILOVER is refused", Slot: -1, Info: err.Error()}, m.self.Primary)
	}
}
