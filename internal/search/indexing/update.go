package indexing

import (
	"bytes"
	"slices"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// changedKey is a key that has to be indexed again.
type changedKey struct {
	db   *store.DB
	slot uint16
	name []byte
}

func (k changedKey) same(other changedKey) bool {
	return k.db == other.db && bytes.Equal(k.name, other.name)
}

// appendCovered appends those of the changed keys that some index covers.
func (cat *Catalog) appendCovered(keys []changedKey, changes []command.Change) []changedKey {
	for i := range changes {
		ch := &changes[i]
		k := changedKey{cat.e.Store.DB(ch.DB), ch.Slot, ch.Key}
		if !ch.OnlyEvent() && cat.Covers(k.db, k.name) {
			keys = append(keys, k)
		}
	}
	return slices.CompactFunc(keys, changedKey.same)
}

// Covers implements effects.Indexer.
func (cat *Catalog) Covers(db *store.DB, key []byte) bool {
	var few [4]*Index
	return len(cat.state.Load().covering(few[:0], db, key)) > 0
}

// Before implements effects.Indexer.
func (cat *Catalog) Before(c *command.Ctx) {
	if c.Spec.Flags&(command.Write|command.OwnLocks|command.Session) != command.Write {
		return
	}
	for _, key := range c.Keys {
		cat.changing(changedKey{c.DB, key.Slot, c.Arg(key.Arg)})
	}
}

// changing leaves the present value of a key to the queries that read page by page. The caller holds its lock.
func (cat *Catalog) changing(k changedKey) {
	var few [4]*Index
	for _, x := range cat.state.Load().covering(few[:0], k.db, k.name) {
		for _, r := range *x.readers.Load() {
			if r.paging.Load() && !cat.mayBePostponed(k) {
				r.changing(k)
			}
		}
	}
}

// mayBePostponed reports whether the running transaction may have changed a key already.
func (cat *Catalog) mayBePostponed(k changedKey) bool {
	const searched = 128
	list := cat.postponed[store.StripeOf(k.slot)]
	return len(list) > searched || slices.ContainsFunc(list, k.same)
}

// Update implements effects.Indexer.
func (cat *Catalog) Update(changes []command.Change) {
	var few [4]changedKey
	cat.update(cat.appendCovered(few[:0], changes), nil)
}

// Postpone implements effects.Indexer.
func (cat *Catalog) Postpone(changes []command.Change) {
	var few [4]changedKey
	for _, k := range cat.appendCovered(few[:0], changes) {
		if list := &cat.postponed[store.StripeOf(k.slot)]; len(*list) == 0 || !k.same((*list)[len(*list)-1]) {
			*list = append(*list, changedKey{k.db, k.slot, bytes.Clone(k.name)})
		}
	}
}

// Commit implements effects.Indexer.
func (cat *Catalog) Commit(held store.StripeSet, share sharer) {
	var keys []changedKey
	held.Each(func(stripe int) {
		if cat.postponed != nil {
			keys, cat.postponed[stripe] = append(keys, cat.postponed[stripe]...), nil
		}
	})
	slices.SortFunc(keys, func(a, b changedKey) int { return bytes.Compare(a.name, b.name) })
	cat.update(slices.CompactFunc(keys, changedKey.same), share)
}

// Expose indexes what a transaction with the global lock has changed so far, so that its own queries find it.
// Other queries that are running then must start again; they notice that by Exposures.
func (cat *Catalog) Expose() {
	if cat.postponed != nil && slices.ContainsFunc(cat.postponed[:], func(keys []changedKey) bool { return keys != nil }) {
		cat.exposures.Add(1)
		var all store.StripeSet
		all.AddAll()
		cat.Commit(all, nil)
	}
}

// Exposures returns how often indexes have shown a part of a transaction.
func (cat *Catalog) Exposures() uint64 { return cat.exposures.Load() }

// sharer is effects.Share.
type sharer = func(tasks int, run func(member, task int))

func (cat *Catalog) update(keys []changedKey, share sharer) {
	if len(keys) == 0 {
		return
	}
	for _, k := range keys {
		cat.e.Store.FlushDeferred(k.slot) // a query must not find what is not in the log
	}
	var few, fewDone [4]*Index
	st, now, done := cat.state.Load(), cat.now(), fewDone[:0]
	for i, k := range keys {
		for _, x := range st.covering(few[:0], k.db, k.name) {
			switch {
			case slices.Contains(done, x):
				continue
			case share != nil && len(keys)-i > 1:
				x.updateShared(slices.Clone(keys[i:]), now, share) // or the keys of every command would escape to the heap
			default:
				x.update(keys[i:], now)
			}
			done = append(done, x)
		}
	}
}

// now returns the time by which the fields of hashes expire.
func (cat *Catalog) now() int64 { return cat.e.Now() }
