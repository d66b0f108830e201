package unshard

import (
	"maps"
	"time"

	"github.com/skeindb/skein/internal/data/store"
)

// While the cluster has one shard, every key is on the right node whatever its slot. A database can then stay
// open although pin and rule differ, and the primary can gather its keys in the rule's slot. That is one entry
// of the change log, so each copy of the data has either all of the change or nothing. The rule comes first:
// after a crash or a failover, whichever node is the primary gathers the keys again.

// prepare is hold for a database that stays open. It only keeps slots from moving.
func (k *Keeper) prepare(db int) (errText string) {
	k.o.Engine.Store.Reach(db)
	k.prepared[db] = k.o.Clock.Now().Add(holdTime)
	if k.demand(); !k.oneShard() || k.o.Moving() {
		k.release(db)
		return "ERR The cluster has several shards, or slots are being migrated"
	}
	return ""
}

func (k *Keeper) oneShard() bool {
	v := k.o.View()
	return v.SoleOwner() != nil && k.firstOpen(v) < 0
}

// endPrepared forgets the prepared databases that follow their new rule, or whose time is over.
func (k *Keeper) endPrepared() {
	maps.DeleteFunc(k.prepared, func(db int, until time.Time) bool {
		r, ruled := k.rules.byDB[db]
		return k.o.Clock.Now().After(until) || ruled && r.pin != store.NoPin && r.pin == k.o.Engine.Store.DB(db).Pin()
	})
}

// gathering reports whether a database stays open until its keys are in the slot pin.
func (k *Keeper) gathering(db, pin int) bool {
	data := k.o.Engine.Store.DB(db)
	return (!k.prepared[db].IsZero() || pin != store.NoPin && data.Pin() == store.NoPin && !data.Empty()) && k.oneShard()
}
