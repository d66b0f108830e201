package bykey

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command"
)

// DeleteCopies makes the target of a migrating slot refuse the keys of earlier MIGRATEs, and delete its copies of keys that
// are here, except those that were asked for. It is for safe writes, where the bus holds the slot's writes back meanwhile.
// v is the view by which this node leads its shard.
func (s *Settler) DeleteCopies(ctx context.Context, v *model.View, target *model.NodeView, slot uint16) error {
	if !await(s.started, ctx.Done()) {
		return ctx.Err()
	}
	if target.Flags.Has(model.FlagReplica) {
		target = cmp.Or(v.Node(target.Primary), target)
	}
	c, err := s.o.OpenAsMasterUser(ctx, target.ID)
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	c.MaxBytes = math.MaxInt64 // the names of all keys of the slot

	// Unlike CLUSTER COPIES, an ordinary DEL is answered only when the target's in-sync set has it.
	p := &pass{s: s, slot: slot, view: v, other: target}
	h := &plainHolder{pass: p, conn: c}
	keys, fenced, err := h.list()
	if err != nil {
		return err
	}
	if !fenced {
		return errLateKeys
	}

	var keep keptCopies // asked for at the first copy
	for _, db := range slices.Sorted(maps.Keys(keys)) {
		var copies []string
		for _, k := range keys[db] {
			if !s.withKey(slot, db, k.name, nil) { // also if it has expired here: a client may have written the other one since
				continue
			}
			if keep == nil {
				if keep, err = p.keepAskedFor(ctx); err != nil {
					return err
				}
			}
			if keep[keyName{db, k.name}] == notKept {
				copies = append(copies, k.name)
			}
		}
		for batch := range slices.Chunk(copies, removeBatch) {
			if err := h.remove(db, batch); err != nil {
				return err
			}
		}
	}
	return nil
}

// keepAskedFor asks the target which copies were asked for, and makes them the slot's kept copies.
func (p *pass) keepAskedFor(ctx context.Context) (keptCopies, error) {
	s, found := p.s, keptCopies{}
	if s.o.Enabled() {
		if err := p.findAskedFor(ctx, found); err != nil && !denied(err) { // 0.10.0 does not know the question
			return nil, err
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if st := s.open(p.slot); st != nil {
		st.kept = maps.Clone(found)
		s.watchStale(p.slot, st)
	}
	return found, nil
}

func (p *pass) findAskedFor(ctx context.Context, found keptCopies) error {
	opening, cancel := context.WithTimeout(ctx, silenceLimit)
	defer cancel()
	c, err := p.s.o.OpenInternal(opening, p.other.ID)
	if err != nil {
		return err
	}
	defer c.Close()
	c.SetLimit(silenceLimit)
	c.MaxBytes = math.MaxInt64

	h := &skeinHolder{pass: p, conn: c}
	keys, _, err := h.list()
	if err != nil {
		return err
	}
	for db, inDB := range keys {
		for _, k := range inDB {
			if k.origin != command.Copied || !p.s.withKey(p.slot, db, k.name, nil) {
				continue
			}
			same, err := p.isSame(h, db, k.name)
			if err != nil {
				return err
			}
			if same {
				found[keyName{db, k.name}] = askedFor
			} else { // equal values can look different, so a tool may still rely on it
				found[keyName{db, k.name}] = stale
			}
		}
	}
	return nil
}
