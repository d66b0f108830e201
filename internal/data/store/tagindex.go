package store

import (
	"math/bits"
	"sync"
	"unsafe"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
)

// tagIndex maps tags to keys. It lies in the heap, so it counts as used memory and shrinks with the data.
// Most tags have either one key or very many, so a single key needs no table of its own.
type tagIndex struct {
	mu   sync.Mutex // a leaf
	tags flatTable[tagEntry]
	// unsettled has the locks under which keys were taken out. The command that did so may still be running, and be about
	// to enter them again, as RENAME does. A search therefore waits for these locks too.
	unsettled StripeSet
}

// keyID stands for a key. Different keys may have the same one.
type keyID struct {
	hash uint64
	slot uint16
}

// keyEntry is | hash of the key | count<<16 + slot |. It has a count because a value may have a tag twice.
type keyEntry [2]uint64

const oneKey = 1 << 16

// tagEntry is the tag, followed by a keyEntry or by the table of its keys:
//
//	| tag | hash of the key | count<<16 + slot          |
//	| tag | ref             | manyKeys + size<<32 + used |
type tagEntry [3]uint64

const manyKeys = 1 << 63

// keys returns the table of a tag that has one.
func (e *tagEntry) keys() (t flatTable[keyEntry], ok bool) {
	return flatTable[keyEntry]{mem.Ref(e[1]), uint32(e[2] &^ manyKeys >> 32), uint32(e[2])}, e[2]&manyKeys != 0
}

func (e *tagEntry) setKeys(t flatTable[keyEntry]) {
	e[1], e[2] = uint64(t.ref), manyKeys|uint64(t.size)<<32|uint64(t.used)
}

func (x *tagIndex) find(a ds.Arena, tag uint64) *tagEntry {
	return flatFind(&x.tags, a, tag, func(*tagEntry) bool { return true })
}

func findKey(a ds.Arena, t *flatTable[keyEntry], id keyID) *keyEntry {
	return flatFind(t, a, id.hash, func(k *keyEntry) bool { return uint16(k[1]) == id.slot })
}

func (x *tagIndex) add(a ds.Arena, tag uint64, id keyID) {
	e := x.find(a, tag)
	if e == nil {
		flatInsert(&x.tags, a, tagEntry{tag, id.hash, oneKey | uint64(id.slot)})
		return
	}
	t, many := e.keys()
	if !many {
		t = flatTable[keyEntry]{}
		flatInsert(&t, a, keyEntry{e[1], e[2]})
	}
	if k := findKey(a, &t, id); k != nil {
		k[1] += oneKey
	} else {
		flatInsert(&t, a, keyEntry{id.hash, oneKey | uint64(id.slot)})
	}
	e.setKeys(t)
}

func (x *tagIndex) remove(a ds.Arena, tag uint64, id keyID) {
	x.unsettled.Add(id.slot)
	e := x.find(a, tag)
	if e == nil {
		return
	}
	t, many := e.keys()
	if !many {
		if e[1] == id.hash && uint16(e[2]) == id.slot {
			flatRemove(&x.tags, a, e)
		}
		return
	}
	if k := findKey(a, &t, id); k != nil && k[1] >= 2*oneKey {
		k[1] -= oneKey
	} else if k != nil {
		flatRemove(&t, a, k)
	}
	if e.setKeys(t); t.used == 0 {
		flatRemove(&x.tags, a, e)
	}
}

func (x *tagIndex) count(a ds.Arena, tag uint64) int {
	e := x.find(a, tag)
	if e == nil {
		return 0
	}
	if t, many := e.keys(); many {
		return int(t.used)
	}
	return 1
}

func (x *tagIndex) each(a ds.Arena, tag uint64, visit func(keyID)) {
	e := x.find(a, tag)
	if e == nil {
		return
	}
	t, many := e.keys()
	if !many {
		visit(keyID{e[1], uint16(e[2])})
		return
	}
	for _, k := range flatEntries(&t, a) {
		if k[1] != 0 {
			visit(keyID{k[0], uint16(k[1])})
		}
	}
}

func (x *tagIndex) clear(a ds.Arena) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, e := range flatEntries(&x.tags, a) {
		if t, many := e.keys(); many {
			flatFree(&t, a)
		}
	}
	flatFree(&x.tags, a)
}

// relocate offers the tables to the defragmenter, from the tag at pos on, until m's budget is spent.
func (x *tagIndex) relocate(a ds.Arena, pos int, m *ds.Mover) (next int, done bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if pos == 0 && x.tags.ref != 0 {
		x.tags.ref = m.Move(a, x.tags.ref, mem.Index)
	}
	all := flatEntries(&x.tags, a)
	for ; pos < len(all); pos++ {
		if t, many := all[pos].keys(); many {
			t.ref = m.Move(a, t.ref, mem.Index)
			all[pos].setKeys(t)
		}
		if m.Budget--; m.Budget <= 0 {
			return pos + 1, false
		}
	}
	return 0, true
}

// flatTable is a hash table in the heap, with linear probing. The first word of an entry is a hash, and the
// last is 0 only in a free place. The zero value is empty.
//
// It has functions instead of methods, which would be compiled again in every package that imports this one.
type flatTable[E flatEntry] struct {
	ref        mem.Ref
	size, used uint32
}

type flatEntry interface{ keyEntry | tagEntry }

func flatEntries[E flatEntry](t *flatTable[E], a ds.Arena) []E {
	if t.ref == 0 {
		return nil
	}
	return unsafe.Slice((*E)(unsafe.Pointer(&a.Region()[t.ref])), t.size)
}

func isFree[E flatEntry](e *E) bool { return (*e)[len(*e)-1] == 0 }

func flatHome[E flatEntry](t *flatTable[E], hash uint64) uint32 {
	i, _ := bits.Mul64(hash, uint64(t.size))
	return uint32(i)
}

func flatAfter[E flatEntry](t *flatTable[E], i uint32) uint32 {
	if i++; i == t.size {
		return 0
	}
	return i
}

// flatFind returns the entry with a hash that match accepts, or nil. It is valid until the table changes.
func flatFind[E flatEntry](t *flatTable[E], a ds.Arena, hash uint64, match func(*E) bool) *E {
	all := flatEntries(t, a)
	for i := flatHome(t, hash); len(all) > 0 && !isFree(&all[i]); i = flatAfter(t, i) {
		if all[i][0] == hash && match(&all[i]) {
			return &all[i]
		}
	}
	return nil
}

func flatInsert[E flatEntry](t *flatTable[E], a ds.Arena, e E) {
	if 5*uint64(t.used+1) > 4*uint64(t.size) {
		flatResize(t, a, t.size+t.size/4+4) // in small steps, because several big tables may grow in one command
	}
	flatPlace(t, flatEntries(t, a), e)
}

func flatPlace[E flatEntry](t *flatTable[E], all []E, e E) {
	i := flatHome(t, e[0])
	for !isFree(&all[i]) {
		i = flatAfter(t, i)
	}
	all[i] = e
	t.used++
}

// flatRemove deletes an entry that flatFind has returned, and moves later ones up, so that no search ends early.
func flatRemove[E flatEntry](t *flatTable[E], a ds.Arena, e *E) {
	all := flatEntries(t, a)
	gap := uint32((uintptr(unsafe.Pointer(e)) - uintptr(unsafe.Pointer(&all[0]))) / unsafe.Sizeof(*e))
	for i := flatAfter(t, gap); !isFree(&all[i]); i = flatAfter(t, i) {
		if (i+t.size-flatHome(t, all[i][0]))%t.size >= (i+t.size-gap)%t.size {
			all[gap], gap = all[i], i
		}
	}
	clear(all[gap : gap+1])
	if t.used--; t.used == 0 {
		flatFree(t, a)
	} else if t.used < t.size/3 && t.size > 8 && !a.Exhausted() {
		flatResize(t, a, t.used+t.used/2+2)
	}
}

func flatResize[E flatEntry](t *flatTable[E], a ds.Arena, size uint32) {
	var e E
	old := *t
	*t = flatTable[E]{ref: a.AllocZero(a.Shard, int(size)*int(unsafe.Sizeof(e)), mem.Index), size: size}
	all := flatEntries(t, a)
	for _, e := range flatEntries(&old, a) {
		if !isFree(&e) {
			flatPlace(t, all, e)
		}
	}
	flatFree(&old, a)
}

func flatFree[E flatEntry](t *flatTable[E], a ds.Arena) {
	if t.ref != 0 {
		a.Free(a.Shard, t.ref, mem.Index)
	}
	*t = flatTable[E]{}
}

// largest bounds the size of one of the index's tables in a database of so many keys.
func (x *tagIndex) largest(keys func() int) int64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.tags.size == 0 {
		return 0
	}
	return max(int64(x.tags.size)*int64(unsafe.Sizeof(tagEntry{})), 3*int64(keys())*int64(unsafe.Sizeof(keyEntry{})))
}
