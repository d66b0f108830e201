package store

import (
	"cmp"
	"slices"

	"github.com/skeindb/skein/internal/data/ds"
)

// IndexedLayout is a Layout whose values are found by their content and may name other keys, as a
// time series has labels and compaction rules. It must own memory.
type IndexedLayout interface {
	Layout
	// Tags visits the hashes under which DB.Tagged finds the value.
	Tags(v []byte, visit func(tag uint64))
	// Link returns the i'th of the keys in the value's database that commands on the value also use.
	// After the last one it returns false.
	Link(v []byte, i int) (key []byte, ok bool)
}

// Index enters the tags of o's value into its database's index, and notes its links. It must be called
// once when a value is complete. A change of tags or links goes between Unindex and Index.
func (o *Obj) Index() {
	if o.has(indexed) {
		o.eachTag((*tagIndex).add)
		var set StripeSet
		set.Add(o.slot)
		if o.AddLinks(&set); set.Len() > 1 {
			o.db.st.farLinks.Store(true)
		}
	}
}

// Unindex is the reverse of Index. The store calls it when a value is deleted or replaced.
func (o *Obj) Unindex() {
	if o.has(indexed) {
		o.eachTag((*tagIndex).remove)
	}
}

func (o *Obj) eachTag(do func(*tagIndex, ds.Arena, uint64, keyID)) {
	x, a, id := &o.db.tags, o.db.st.arena(o.slot), keyID{Hash(o.Key()), o.slot}
	x.mu.Lock()
	defer x.mu.Unlock()
	o.Impl().(IndexedLayout).Tags(o.Bytes(), func(tag uint64) { do(x, a, tag, id) })
}

// TaggedKeys is the result of a lookup in the index of tags.
type TaggedKeys struct {
	// Locks must have been held since before the lookup. Otherwise the keys may be those of the middle of a command, and
	// the caller takes these locks and looks again.
	Locks StripeSet

	db       *DB
	ids      []keyID
	repeated bool // ids has a key once for each of its tags
}

// Tagged finds the keys that have a tag out of each of some groups, and perhaps others: it reads only the group with the
// fewest keys. Without groups, it finds all keys with a tag.
// The caller holds at least one slot lock. idle has those of its locks under which it changes nothing.
func (db *DB) Tagged(groups [][]uint64, idle *StripeSet) TaggedKeys {
	x, a := &db.tags, db.st.arena(0)
	x.mu.Lock()
	defer x.mu.Unlock()
	best, fewest := 0, 0
	for i, tags := range groups {
		n := 0
		for _, tag := range tags {
			n += x.count(a, tag)
		}
		if i == 0 || n < fewest {
			best, fewest = i, n
		}
	}
	for i := range idle {
		x.unsettled[i] &^= idle[i]
	}
	keys := TaggedKeys{Locks: x.unsettled, db: db, ids: make([]keyID, 0, fewest)}
	add := func(id keyID) {
		keys.Locks.Add(id.slot)
		keys.ids = append(keys.ids, id)
	}
	if keys.repeated = len(groups) == 0; keys.repeated {
		for _, e := range flatEntries(&x.tags, a) {
			if e[2] != 0 {
				x.each(a, e[0], add)
			}
		}
		return keys
	}
	for _, tag := range groups[best] {
		x.each(a, tag, add)
	}
	return keys
}

// Each visits the keys, some perhaps twice. The caller holds k.Locks, and changes nothing meanwhile.
func (k *TaggedKeys) Each(visit func(o *Obj)) {
	if k.repeated {
		slices.SortFunc(k.ids, func(a, b keyID) int { return cmp.Compare(a.hash, b.hash) })
		k.ids = slices.Compact(k.ids)
	}
	var o Obj
	for _, id := range k.ids {
		var p ds.Probe
		for k.db.slot(id.slot).dict.Probe(k.db.st.Heap, id.hash, &p); p.Next(); {
			if k.db.openRef(id.slot, p.Ref(), &o); o.hash == id.hash {
				visit(&o)
			}
		}
	}
}

// DefragTags is DefragStep for the index of tags. It goes on at pos, and returns where the next step does.
// The caller holds any slot's lock.
func (db *DB) DefragTags(pos int, d *Defrag) (next int, done bool) {
	return db.tags.relocate(db.st.arena(0), pos, &d.Mover)
}

// FarLinks reports whether a value has ever named a key that is under another slot lock. Only then do
// commands have to look for links before they run.
func (st *Store) FarLinks() bool { return st.farLinks.Load() }

// AddLinks adds the locks of the keys that o's value names to a set.
func (o *Obj) AddLinks(set *StripeSet) {
	if !o.has(indexed) {
		return
	}
	layout, v := o.Impl().(IndexedLayout), o.Bytes()
	for i := 0; ; i++ {
		key, ok := layout.Link(v, i)
		if !ok {
			return
		}
		set.Add(o.DB().SlotOf(key))
	}
}
