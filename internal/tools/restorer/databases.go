package restorer

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/dataset"
	"github.com/skeindb/skein/internal/tools/dbrule"
)

func (t *target) slotOf(k *dataset.Key) uint16 { return t.pins.Slot(k.DB, k.Name) }

func (t *target) unsharder() dbrule.Cluster { return dbrule.Cluster{Nodes: t.nodes, Do: t.ask} }

// planDatabase decides, once, whether a database that is unsharded in the source becomes so in the target.
// It changes nothing there. The caller holds needs.mu, or has finished reading the source.
func (r *restore) planDatabase(db int) {
	t, n := r.target, &r.needs
	if _, pinned := t.pins[db]; pinned || !t.cluster || n.unshardErr != nil || slices.Contains(n.staysSharded, db) {
		return
	}
	shards := make([][]int, len(t.primaries))
	for slot, i := range t.owners {
		shards[i] = append(shards[i], slot)
	}
	slot, free := dbrule.ChooseSlot(shards, t.pins)
	hasKeys := slices.ContainsFunc(t.primaries, func(p primary) bool { return client.Keyspace(p.info, "keys")[db] > 0 })
	switch err := t.unsharder().Check(); {
	case errors.Is(err, dbrule.ErrUnsupported), hasKeys && !(r.Replace && r.Match == ""), !free:
		n.staysSharded = append(n.staysSharded, db)
		r.warn(fmt.Sprintf("database %d is unsharded in the source, but will be sharded, because the target has keys in it or does not support that", db))
	case err != nil:
		n.unshardErr = err
	case t.incomplete:
		n.unshardErr = fmt.Errorf("database %d is to be unsharded, which needs all nodes of the target to be running", db)
	default:
		t.pins[db], n.unshard = uint16(slot), append(n.unshard, db)
	}
}

// unshard carries out what planDatabase has decided.
func (r *restore) unshard(ctx context.Context) error {
	for _, db := range r.needs.unshard {
		if err := r.target.unsharder().Set(ctx, db, int(r.target.pins[db])); err != nil {
			return err
		}
	}
	return nil
}
