package cluster

// Origin says whose data a node's files hold: that of a shard, under the named primary. Both are
// recorded because a shard's ID can change while its primary stays, and the other way round. The
// zero value means that the files do not say, as those of Redis and of older releases do not.
type Origin struct{ Shard, Primary NodeID }

// DataVerdict says whether the data that a replica has loaded is its shard's. It is not if the
// node was moved to another primary, and stopped before that primary's data was on its disk.
type DataVerdict uint8

// The verdicts.
const (
	DataOwn      DataVerdict = iota
	DataForeign              // it counts as no copy at all
	DataDoubtful             // it is better than nothing, but the replica is not elected by itself
)

// JudgeData judges the data that a replica has loaded. Call it before the first Tick.
//
// Keys of other shards' slots prove nothing: a shard has them during every import, and in every
// file that is older than a migration. So the keys decide only if the files record no origin.
func (m *Machine) JudgeData(from Origin) DataVerdict {
	p := m.self.primary
	own, other := 0, 0
	for slot := range SlotCount {
		if p != nil && m.owner(slot) == p || m.importing[uint16(slot)] != nil {
			own += m.cfg.keysInSlot(slot)
		} else {
			other += m.cfg.keysInSlot(slot)
		}
	}
	m.loadedStrays = own+other > 0 // the shard may have given slots away that nodes.conf still lists
	switch {
	case from.Shard == m.self.shard || p != nil && from.Primary == p.id:
		return DataOwn
	case from != Origin{}:
		return DataForeign
	case own >= other || m.inSet(): // a node leaves the in-sync set when it leaves the shard
		return DataOwn
	case own == 0 && p != nil && p.slotCount > 0:
		return DataForeign
	}
	return DataDoubtful
}
