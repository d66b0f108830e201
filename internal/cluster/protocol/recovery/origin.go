package recovery

import "github.com/skeindb/skein/internal/cluster/model"

// JudgeData judges the data that a replica has loaded.
//
// Keys of other shards' slots prove nothing: a shard has them during every import, and in every
// file that is older than a migration. So the keys decide only if the files record no origin.
func (gd *Guard) JudgeData(from model.Origin) model.DataVerdict {
	p := gd.self.Primary
	own, other := 0, 0
	for slot := range model.SlotCount {
		if p != nil && gd.slots.Owner(slot) == p || gd.markers.ImportingFrom(slot) != nil {
			own += gd.env.Cfg.KeysInSlot(slot)
		} else {
			other += gd.env.Cfg.KeysInSlot(slot)
		}
	}
	switch {
	case from.Shard == gd.self.Shard || p != nil && from.Primary == p.ID:
		return model.DataOwn
	case from != model.Origin{}:
		return model.DataForeign
	case own >= other || gd.shard.InSet(): // a node leaves the in-sync set when it leaves the shard
		return model.DataOwn
	case own == 0 && p != nil && p.SlotCount > 0:
		return model.DataForeign
	}
	return model.DataDoubtful
}
