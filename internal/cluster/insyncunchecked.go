package cluster

import "slices"

// A node may begin to lead from its files while a member of the in-sync set is down. If the files
// were damaged, only that member can show it. So it may not synchronize before it has told its
// position. The list of such members is in nodes.conf and on all replicas, because the leader may
// restart or be replaced before they return.

// Unchecked is a member of an in-sync set that was silent when a restarted node began to lead.
type Unchecked struct {
	ID   NodeID
	From Position // of that leader's data at the time
}

// addUnchecked notes a silent member. An earlier entry stays, since the member has not synchronized since.
func (m *Machine) addUnchecked(id NodeID) {
	if m.findUnchecked(id) < 0 {
		list := append(slices.Clone(m.unchecked), Unchecked{id, m.ownPosition()})
		slices.SortFunc(list, func(a, b Unchecked) int { return a.ID.compare(&b.ID) })
		m.setUnchecked(list)
	}
}

func (m *Machine) findUnchecked(id NodeID) int {
	return slices.IndexFunc(m.unchecked, func(u Unchecked) bool { return u.ID == id })
}

// setUnchecked replaces the list, which it takes over.
func (m *Machine) setUnchecked(list []Unchecked) {
	list = slices.DeleteFunc(list, func(u Unchecked) bool { return u.ID == m.self.id })
	if slices.Equal(list, m.unchecked) {
		return
	}
	m.unchecked, m.connectedAt, m.viewChanged = list, nil, true
	m.save(true)
	if m.self.isPrimary() {
		m.tellShard(safeUnchecked, AppendUnchecked(nil, list...))
	}
}

func (m *Machine) dropUnchecked(id NodeID) {
	m.setUnchecked(slices.DeleteFunc(slices.Clone(m.unchecked), func(u Unchecked) bool { return u.ID == id }))
}

// tickUnchecked drops nodes that have left the shard. A primary also gives up on those that are
// connected and do not tell their position, as older releases do not.
func (m *Machine) tickUnchecked() {
	for _, u := range m.unchecked {
		n, since := m.byID.get(&u.ID), m.connectedAt[u.ID]
		switch {
		case n == nil || n.shard != m.self.shard:
			m.dropUnchecked(u.ID)
		case !m.self.isPrimary() || n.out == nil || !n.out.ponged || m.copyOf(n) != nil:
			delete(m.connectedAt, u.ID)
		case since == 0:
			if m.connectedAt == nil {
				m.connectedAt = map[NodeID]Millis{}
			}
			m.connectedAt[u.ID] = m.now.Mono
		case n.pongRecv-since > minReplicaWait:
			m.dropUnchecked(u.ID)
		}
	}
}

// checkReturned counts a gap if an unchecked node turns out to have had more than the leader.
func (m *Machine) checkReturned(n *node, status *ReplicaStatus) {
	i := m.findUnchecked(n.id)
	if i < 0 || status.Loading || !m.self.isPrimary() {
		return
	}
	if !status.Unsynced && status.ahead(&m.unchecked[i].From) {
		m.countGap("A member of the in-sync set has returned with newer data than the shard had when it resumed without that member. Acknowledged writes may be missing", n)
	}
	m.dropUnchecked(n.id)
}

// barred returns the nodes that must not replace their data with self's yet.
func (m *Machine) barred() (ids []NodeID) {
	for _, u := range m.unchecked {
		ids = append(ids, u.ID)
	}
	return ids
}

// AppendUnchecked writes, for each node, its ID and a status (peerwire.go) with the position.
// Messages and nodes.conf both use this form.
func AppendUnchecked(b []byte, list ...Unchecked) []byte {
	const noTime = 1 // a status with the time 0 is invalid
	for _, u := range list {
		b = appendStatus(append(b, u.ID[:]...), noTime, ReplicaStatus{Position: u.From})
	}
	return b
}

// ParseUnchecked reads what AppendUnchecked has written.
func ParseUnchecked(b []byte) (list []Unchecked, ok bool) {
	for entry := range slices.Chunk(b, IDLen+statusLen) {
		if len(entry) < IDLen+statusLen {
			return nil, false
		}
		_, status, ok := parseStatus(entry[IDLen:])
		if !ok {
			return nil, false
		}
		list = append(list, Unchecked{NodeID(entry), status.Position})
	}
	return list, true
}
