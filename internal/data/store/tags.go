package store

import (
	"sync"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/data/ds"
)

// IndexedLayout is a Layout whose values are found by their content and may name other keys, as a
// time series has labels and compaction rules. It must own memory.
type IndexedLayout interface {
	Layout
	// Tags visits the hashes under which DB.EachTagged finds the value.
	Tags(v []byte, visit func(tag uint64))
	// Link returns the i'th of the keys in the value's database that commands on the value also use.
	// After the last one it returns false.
	Link(v []byte, i int) (key []byte, ok bool)
}

// tagIndex maps tags to keys. It lies on the Go heap. Most tags have either one key or very many, so
// the first key of a tag needs no map of its own.
type tagIndex struct {
	mu    sync.Mutex // a leaf
	first map[uint64]keyID
	more  map[uint64]map[keyID]int32 // with a count, since a value may have a tag twice
}

// keyID stands for a key. Different keys may have the same one.
type keyID struct {
	hash uint64
	slot uint16
}

func (x *tagIndex) add(tag uint64, id keyID) {
	if _, taken := x.first[tag]; !taken {
		if x.first == nil {
			x.first, x.more = map[uint64]keyID{}, map[uint64]map[keyID]int32{}
		}
		x.first[tag] = id
		return
	}
	if x.more[tag] == nil {
		x.more[tag] = map[keyID]int32{}
	}
	x.more[tag][id]++
}

func (x *tagIndex) remove(tag uint64, id keyID) {
	switch more := x.more[tag]; {
	case more[id] > 1:
		more[id]--
	case more[id] == 0:
		delete(x.first, tag)
	case len(more) == 1:
		delete(x.more, tag)
	default:
		delete(more, id)
	}
}

func (x *tagIndex) clear() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.first, x.more = nil, nil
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

func (o *Obj) eachTag(do func(*tagIndex, uint64, keyID)) {
	x, id := &o.db.tags, keyID{Hash(o.Key()), o.slot}
	x.mu.Lock()
	defer x.mu.Unlock()
	o.Impl().(IndexedLayout).Tags(o.Bytes(), func(tag uint64) { do(x, tag, id) })
}

// Tagged returns about how many keys have a tag. The caller holds the global lock.
func (db *DB) Tagged(tag uint64) int {
	n := len(db.tags.more[tag])
	if _, ok := db.tags.first[tag]; ok {
		n++
	}
	return n
}

// EachTagged visits the keys that have a tag, some perhaps twice. Tags are hashes, so it may visit other
// keys too. The caller holds the global lock, and changes nothing meanwhile.
func (db *DB) EachTagged(tag uint64, visit func(o *Obj)) {
	var o Obj
	each := func(id keyID) {
		var p ds.Probe
		for db.slot(id.slot).dict.Probe(db.st.Heap, id.hash, &p); p.Next(); {
			if db.openRef(id.slot, p.Ref(), &o); o.hash == id.hash {
				visit(&o)
			}
		}
	}
	if id, ok := db.tags.first[tag]; ok {
		each(id)
	}
	for id := range db.tags.more[tag] {
		each(id)
	}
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
		set.Add(hashslot.Slot(key))
	}
}
