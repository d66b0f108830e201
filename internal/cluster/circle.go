package cluster

// Two nodes can come to follow each other: an elected primary restarts from a nodes.conf in which
// it is still a replica, and its predecessor hears of the election. The shard then has no
// primary, and no node has failed, so no election helps. When that has lasted too long to be
// explained by late messages, the node with more data takes over. If it must not, both wait for an
// operator, because the other one would erase that data.

// circle says since when self's primary has claimed, without a break, to follow self.
type circle struct {
	circleWith          *node
	circleAt, circleEnd Millis // its first and last such message
}

// breakCircle handles a message in which self's primary p says that it follows self.
func (m *Machine) breakCircle(p *node) {
	T := max(m.cfg.NodeTimeout, minWakeGap)
	if m.circleWith != p || m.since(m.circleEnd) > T || !m.reachesMajority() {
		m.circleWith, m.circleAt = p, m.now.Mono
	}
	m.circleEnd = m.now.Mono
	wait := 2 * T
	behind := m.local.Unsynced || m.local.ReplOffset < p.offset
	if behind || m.local.ReplOffset == p.offset && p.id.Less(m.self.id) {
		wait *= 2 // p goes first, unless it is of another implementation
	}
	if m.since(m.circleAt) < wait {
		return
	}
	m.circleWith = nil
	if m.cfg.ReplicaNoFailover || m.cfg.ModuleNoFailover || m.cfg.SafeWrites || behind && p.is(FlagNoFailover) {
		m.event(LevelWarn, "This node and its primary follow each other. Run CLUSTER FAILOVER TAKEOVER on the one with the newer data", p)
		return
	}
	m.event(LevelWarn, "This node and its primary follow each other, so this node becomes the primary", p)
	m.startManual(FailoverTakeover)
}
