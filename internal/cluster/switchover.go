package cluster

// SwitchOver asks the best replica of Primary for a coordinated failover. Unlike CLUSTER FAILOVER, it
// may be sent to any node (SENTINEL FAILOVER).
type SwitchOver struct{ Primary NodeID }

func (SwitchOver) command() {}

func (m *Machine) switchOver(c SwitchOver) error {
	p := m.byID.get(&c.Primary)
	if p == nil || m.mfEnd != 0 {
		return AdminError("INPROG Failover already in progress")
	}
	var best *node
	m.self.offset = m.local.ReplOffset
	for _, r := range p.replicas {
		able := r == m.self || m.answers(r) && !r.is(FlagPFail|FlagFail) && r.features&FeatureWatch != 0
		if able && !r.is(FlagNoFailover) && (best == nil || r.offset > best.offset) {
			best = r
		}
	}
	switch best {
	case nil:
		return AdminError("NOGOODSLAVE No suitable replica to promote")
	case m.self:
		return m.promoteSelf(Failover{})
	}
	m.send(best.out, m.peerMessage(peerSwitch, c.Primary[:]))
	return nil
}

// hearSwitch begins the failover that another node was asked for, unless the primary has changed since.
func (m *Machine) hearSwitch(primary NodeID) {
	if p := m.self.primary; p == nil || p.id != primary || m.mfEnd != 0 {
		return
	}
	if err := m.promoteSelf(Failover{}); err != nil {
		m.eventX(Event{Level: LevelWarn, What: "SENTINEL FAILOVER is refused", Slot: -1, Info: err.Error()}, m.self.primary)
	}
}
