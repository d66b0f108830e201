package restorer

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/dataset"
	"github.com/skeindb/skein/internal/tools/keywriter"
	"github.com/skeindb/skein/internal/tools/terminal"
	"github.com/skeindb/skein/internal/tools/transfer"
)

// countEvictions adds what the primaries have evicted during an attempt. It returns the restored databases that may
// have lost keys, each with a primary at which that happened.
func (r *restore) countEvictions(now *target) (suspects map[int]string) {
	suspects = map[int]string{}
	for _, p := range r.target.Primaries {
		info := now.InfoOf(p.Addr)
		if info["run_id"] != p.Info["run_id"] {
			continue
		}
		for db, n := range transfer.Evictions(p.Info, info) {
			r.tally.evicted[db] += n
		}
		for db := range r.tally.sent {
			if transfer.Evicted(p.Info, info, func(other int) bool { return other == db }, r.needs.expiring) > 0 {
				suspects[db] = p.Addr
			}
		}
	}
	return suspects
}

// checkKeys returns an error if restored keys of the suspects are gone, beyond what the plan has announced.
// A busy cache evicts all the time, so its counter alone says nothing about them.
func (r *restore) checkKeys(ctx context.Context, src *dataset.Source, suspects map[int]string) error {
	if len(suspects) == 0 {
		return nil
	}
	r.out.Linef("The target has evicted keys meanwhile. Checking that the restored ones are there.")
	missing, unclear, err := r.countMissing(ctx, src, suspects)
	if err != nil {
		return fmt.Errorf("the target has evicted keys, and the restored ones cannot be checked: %w", err)
	}

	if unclear > 0 {
		r.out.Linef("Warning: the target lacks %s with field TTLs, by expiry or by eviction.", terminal.Plural(unclear, "restored key"))
	}
	for _, db := range slices.Sorted(maps.Keys(missing)) {
		lack := fmt.Sprintf("database %d lacks %s", db, terminal.Plural(missing[db], "restored key"))
		if !r.plan.MayLose(db) || missing[db] > r.tally.sent[db]/5 { // more shows that the plan was wrong
			return fmt.Errorf("%s has evicted keys, and %s; raise its maxmemory, or protect the database with database-maxmemory-policy", suspects[db], lack)
		}
		r.out.Linef("Warning: %s.", lack)
	}
	return nil
}

// countMissing counts, by database, the keys that the target lacks although they have not expired. unclear are those
// that may have gone with their last field.
func (r *restore) countMissing(ctx context.Context, src *dataset.Source, dbs map[int]string) (missing map[int]int64, unclear int64, err error) {
	const (
		fieldsExpire = -1 // as a command's tag, which is otherwise the key's expiry
		clockSkew    = time.Second
	)
	var mu sync.Mutex
	missing = map[int]int64{}
	count := func(_ string, c *keywriter.Command, v resp.Reply) error {
		mu.Lock()
		defer mu.Unlock()
		switch {
		case v.Err() != nil || v.Int > 0:
		case c.Tag == fieldsExpire:
			unclear++
		case c.Tag == 0 || c.Tag > time.Now().Add(clockSkew).UnixMilli():
			missing[c.DB]++
		}
		return v.Err()
	}

	err = parallel(ctx, src.Parts, func(ctx context.Context, p *dataset.Part) error {
		w := r.partWriter(ctx, p)
		w.out.Reply = count
		err := p.Each(ctx, r.selecting(func(k *dataset.Key) error {
			if dbs[k.DB] == "" || r.expired(w, k) {
				return nil
			}
			c := keywriter.Command{DB: k.DB, Slot: hashslot.Slot(k.Name)}
			if k.Type.HasElementTTLs() {
				c.Tag = fieldsExpire
			} else if k.ExpireAtMs != 0 {
				c.Tag = w.shifted(k.ExpireAtMs)
			}
			return w.send(c, []byte("EXISTS"), k.Name)
		}))
		if err != nil {
			return err
		}
		return w.finish()
	})
	return missing, unclear, err
}
