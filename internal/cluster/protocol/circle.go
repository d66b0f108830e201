package protocol

import "github.com/skeindb/skein/internal/cluster/model"

// Two nodes can come to follow each other: an elected primary restarts from a nodes.conf in which
// it is still a replica, and its predecessor hears of the election. The shard then has no
// primary, and no node has failed, so no election helps. When that has lasted too long to be
// explained by late messages, the node with more data takes over. If it must not, both wait for an
// operator, because the other one would erase that data. With safe writes, a complete member is elected
// before that (safewrites/vacancy.go).

// circle says since when self's primary has claimed, without a break, to follow self.
type circle struct {
	circleWith          *node
	circleAt, circleEnd model.Millis // its first and last such message
}

// breakCircle handles a message in which self's primary p says that it follows self.
func (m *Machine) breakCircle(p *node) {
	T := max(m.env.Cfg.NodeTimeout, model.MinWakeGap)
	if m.circleWith != p || m.env.Since(m.circleEnd) > T || !m.quorum.Majority.Reached() {
		m.circleWith, m.circleAt = p, m.env.Now.Mono
	}
	m.circleEnd = m.env.Now.Mono
	wait := 2 * T
	order := m.fitness.Ranking.Compare(m.self, p)
	behind := m.env.Local.Unsynced || order < 0
	if behind || (order == 0 && p.ID.Less(m.self.ID)) {
		wait *= 2 // p goes first, unless it is of another implementation
	}
	if m.env.Since(m.circleAt) < wait {
		return
	}
	m.circleWith = nil
	if m.env.Cfg.ReplicaNoFailover || m.env.Cfg.ModuleNoFailover || m.env.Cfg.SafeWrites || behind && p.Is(model.FlagNoFailover) {
		m.out.Log(model.LevelWarn, "This node and its primary follow each other. Run CLUSTER FAILOVER TAKEOVER on the one with the newer data", p)
		return
	}
	m.out.Log(model.LevelWarn, "This node and its primary follow each other, so this node becomes the primary", p)
	m.startManual(model.FailoverTakeover)
}
