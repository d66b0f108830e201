package balance

import (
	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/health"
	"github.com/skeindb/skein/internal/tools/saving"
)

func expandsIdle(from, to *health.Node) bool { return from.IdleSaved() > 0 && !to.CompressesIdle() }

// A source that has left values compressed has no plain size to estimate from.
func shrinksIdle(from, to *health.Node) bool {
	return !from.CompressesIdle() && from.IdleSaved() == 0 && to.CompressesIdle()
}

// idleUsage describes the keys of one database that are small enough for compress-idle-after.
type idleUsage struct {
	strings, records         Weights // their memory; records are those of all other types
	sample                   saving.Sample
	stringShare, recordShare float64 // that compression would save

	leaving     saving.Sample // of the keys that go to a node without the setting
	growthShare float64       // by which those grow
}

// addShort adds a key to the idleUsage of its database, if it is small enough.
func (p *probe) addShort(db int, key []byte, isString bool, memory int64) {
	if !saving.IsShort(key, memory) || (p.shrinksIdle && !saving.IsLongEnough(key, memory)) {
		return
	}
	u, slot := &p.usage[db].strings.idle, p.slotOf(db, key)
	p.shortBytes += float64(memory)
	if p.expanding[int(slot)] {
		u.leaving.Add(key, nil, memory, 1)
	}
	if isString {
		u.strings[slot] += float64(memory)
		return
	}
	u.records[slot] += float64(memory)
	if p.shrinksIdle {
		u.sample.Add(key, nil, memory, 1)
	}
}

func (u *idleUsage) estimateShares(conn *client.Conn, stringShare float64) (err error) {
	u.stringShare = stringShare
	if err := u.sample.ReadRecords(conn, replyTime); err != nil {
		return err
	}
	if err := u.leaving.ReadRecords(conn, replyTime); err != nil {
		return err
	}
	u.growthShare = u.leaving.Growth()
	u.recordShare, err = u.sample.Share()
	return err
}

// growth returns the bytes by which compress-idle-after makes the keys of a move larger at its target, or smaller if that
// is negative. A node does not tell which keys it has compressed. So the keys grow as their sample does, and at least by
// their part of the node's saving, which all that are small enough share, shortBytes in sum.
func (u *idleUsage) growth(from, to *health.Node, m Move, shortBytes float64) float64 {
	strings, records := u.strings.sum(m.Slots), u.records.sum(m.Slots)
	switch {
	case expandsIdle(from, to):
		saved := float64(from.IdleSaved())
		return min(max(u.growthShare, saved/max(shortBytes, 1))*(strings+records), saved)
	case !shrinksIdle(from, to):
		return 0
	case from.StringsSaved() > 0 || to.Compresses(): // the strings are counted already
		return -u.recordShare * records
	}
	return -u.recordShare*records - u.stringShare*strings
}
