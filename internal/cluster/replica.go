package cluster

import "slices"

// becomeReplica makes self a replica of p. Self then owns no slots: those it still had
// become unowned until somebody claims them. closeSlots clears the migrating and importing
// markers.
func (m *Machine) becomeReplica(p *node, closeSlots, fullResync bool) {
	s := m.self
	if p == s {
		panic("cluster: a node cannot replicate itself")
	}
	m.rebind(s.slots, nil)
	s.flags = s.flags&^(FlagPrimary|FlagMigrateTo) | FlagReplica
	if closeSlots {
		clear(m.migrating)
		clear(m.importing)
	}
	m.forgetMoves(nil)
	otherShard := s.shard != p.shard
	m.setPrimary(s, p)
	s.shard = p.shard
	m.changed(s)
	m.resetManualFailover()
	m.stepDown()
	m.endRecovery()
	m.resetBackoff()
	if m.cfg.FreshElection {
		m.authTime = 0
		m.authSent = false
	}
	m.wokeAt = 0
	m.proven()
	m.todo |= todoPong
	if otherShard {
		m.endLife()
		if rest := m.notOf(p); rest != nil {
			m.task(SlotsLost{rest})
		}
	}
	m.eventX(Event{Level: LevelInfo, What: "this node is a replica now", Slot: -1}, p)
	m.follow(fullResync)
}

// notOf returns the slots that p does not own.
func (m *Machine) notOf(p *node) *SlotSet {
	s := new(SlotSet)
	for i := range s {
		s[i] = 0xff
		if p.slots != nil {
			s[i] = ^p.slots[i]
		}
	}
	return s
}

// ResumeReplication makes a replica that was started from its nodes.conf follow its primary
// now, instead of at the first Tick.
func (m *Machine) ResumeReplication(now Times) {
	m.begin(now)
	m.ensureFollowing()
	m.endStep()
}

// ensureFollowing starts replication on a replica that follows nobody yet.
func (m *Machine) ensureFollowing() {
	if s := m.self; s.isReplica() && s.primary != nil && m.follows.IsZero() {
		m.follow(false)
	}
}

// follow makes replication use self's primary if its address is known. If it is not, the
// cron calls follow again later.
func (m *Machine) follow(fullResync bool) {
	p := m.self.primary
	fullResync, m.needsFullSync = fullResync || m.needsFullSync, false
	if p.addr.IP == "" || p.is(FlagNoAddr) {
		m.follows, m.needsFullSync = NodeID{}, fullResync
		return
	}
	m.follows, m.followedAt = p.id, m.now.Mono
	m.lastTask++
	m.followID = m.lastTask
	m.local.PrimaryLinkUp = false
	m.local.Unsynced = m.local.Unsynced || fullResync
	m.silent = false // the data side speaks again on the new link
	m.task(Follow{ID: m.followID, Primary: p.id, Shard: p.shard, IP: p.addr.IP, Port: m.cfg.replPort(p.addr), FullResync: fullResync})
}

// promote makes self the primary of its shard, with every slot of the old one. The caller
// has set its configEpoch.
func (m *Machine) promote() {
	s := m.self
	old := s.primary
	if old == nil || !s.isReplica() {
		return
	}
	m.setPrimary(s, nil)
	s.flags = s.flags&^FlagReplica | FlagPrimary
	heard := m.cfg.SafeWrites && old.slotCount > 0
	for _, n := range m.nodes {
		// A demoted primary of the shard may still hold the slots: its successor, our old
		// primary, died before we heard its claim.
		if n != old && (n.shard != s.shard || !n.isReplica() || n == s) {
			continue
		}
		slots := n.slots
		if heard && m.leftSlots(n, old) { // what its claim left out has gone to another shard, or is on its way
			slots = slots.Without(m.notGiven(slots))
		}
		m.rebind(slots, s)
	}
	m.closeImports(s.slots)
	m.succeedBlind(old)
	m.changed(s)
	m.follows = NodeID{}
	m.endReplication()
	if m.loadedStrays {
		m.loadedStrays = false
		m.dropStrays(true)
	}
	m.evaluate()
	m.save(true)
	m.todo |= todoPong
	m.resetManualFailover()
	m.authTime = 0
	m.authSent = false
	m.eventX(Event{Level: LevelInfo, What: "this node is a primary now", Epoch: s.configEpoch, Slot: -1, Other: old.id}, nil)
}

// endReplication makes the driver stop following. A Follow that it has not seen yet is
// cancelled.
func (m *Machine) endReplication() {
	m.out.Promote, m.needsFullSync = true, false
	m.out.Tasks = slices.DeleteFunc(m.out.Tasks, func(e Task) bool {
		_, follow := e.(Follow)
		return follow
	})
}

// migrateReplica moves self to a primary that has lost all its replicas. The caller has
// checked that self's primary has the most replicas.
func (m *Machine) migrateReplica(maxReplicas int) {
	p := m.self.primary
	if m.state != StateOK || p == nil || m.cfg.ModuleNoFailover {
		return
	}
	spare := 0
	for _, r := range p.replicas {
		if r.flags&(FlagFail|FlagPFail) == 0 {
			spare++
		}
	}
	if spare <= m.cfg.MigrationBarrier {
		return
	}
	candidate := m.self
	var target *node
	for _, n := range m.nodes {
		orphaned := n.isPrimary() && !n.isFail() && n.is(FlagMigrateTo) && n.healthyReplicas() == 0
		if orphaned {
			if target == nil && n.slotCount > 0 {
				target = n
			}
			if n.orphanedSince == 0 {
				n.orphanedSince = m.now.Mono
			}
		} else {
			n.orphanedSince = 0
		}
		if n.isPrimary() && n.healthyReplicas() == maxReplicas {
			for _, r := range n.replicas {
				if r.flags&(FlagFail|FlagPFail) == 0 && r.id.Less(candidate.id) {
					candidate = r
				}
			}
		}
	}
	if target == nil || candidate != m.self || m.now.Mono-target.orphanedSince <= migrationDelay {
		return
	}
	m.event(LevelInfo, "migrating to an orphaned primary", target)
	m.becomeReplica(target, true, true)
	m.save(true)
	m.todo |= todoState
}
