package json

import (
	"fmt"
	"iter"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/types/module"
)

// The index of names finds the chunk that has a member of a big object. It is a hash table with linear probing,
// and has the members of each chunk's container. So it lacks only those in an object's first and last chunk,
// and small objects cost nothing.

// nameSlot is a place in the index. It is free if its chunk is 0.
type nameSlot struct {
	key   uint32
	chunk chunkID
}

// nameSlotBytes is what a name takes when the index has just been resized. The index is then half full.
const nameSlotBytes = 16

// nameKey mixes in the container, because many objects may have the same names.
func nameKey(container uint64, hash uint32) uint32 { return hash ^ uint32(container*hashPrime>>32) }

type nameTable []nameSlot

func (r *rope) nameTable() nameTable {
	return module.AsSlice[nameSlot](r.arena.At(r.chunks[0].ref, int(r.nameSlots)*module.SizeOf[nameSlot]()))
}

func (t nameTable) home(key uint32) int { return int(uint64(key) * uint64(len(t)) >> 32) }

func (t nameTable) next(i int) int {
	if i+1 == len(t) {
		return 0
	}
	return i + 1
}

func (t nameTable) insert(s nameSlot) {
	i := t.home(s.key)
	for t[i].chunk != 0 {
		i = t.next(i)
	}
	t[i] = s
}

func (t nameTable) remove(s nameSlot) {
	gap := t.home(s.key)
	for ; t[gap] != s; gap = t.next(gap) {
		if t[gap].chunk == 0 {
			panic(fmt.Sprintf("json: a name of chunk %d is not in the index", s.chunk))
		}
	}
	for i := t.next(gap); t[i].chunk != 0; i = t.next(i) {
		if uint(i-t.home(t[i].key)) >= uint(i-gap) { // the gap is on the way from its home; both may wrap around
			t[gap], gap = t[i], i
		}
	}
	t[gap] = nameSlot{}
}

// withName yields the chunks of a container that may have a member with the name.
func (r *rope) withName(container uint64, name []byte) iter.Seq[chunkID] {
	return func(yield func(chunkID) bool) {
		t, key := r.nameTable(), nameKey(container, uint32(ds.Hash(name)))
		for i := t.home(key); len(t) > 0 && t[i].chunk != 0; i = t.next(i) {
			if t[i].key == key && r.chunks[t[i].chunk].container == container && !yield(t[i].chunk) {
				return
			}
		}
	}
}

// index enters names of a chunk, for which reserveNames has made room.
func (r *rope) index(id chunkID, hashes []uint32) {
	t := r.nameTable()
	for _, hash := range hashes {
		t.insert(nameSlot{nameKey(r.chunks[id].container, hash), id})
	}
	r.names += uint32(len(hashes))
}

func (r *rope) unindex(id chunkID, hashes []uint32) {
	t := r.nameTable()
	for _, hash := range hashes {
		t.remove(nameSlot{nameKey(r.chunks[id].container, hash), id})
	}
	r.names -= uint32(len(hashes))
}

// namesFit reports whether the index has room for some more names.
func (r *rope) namesFit(more int) bool { return int(r.names)+more <= int(r.nameSlots)*3/4 }

// reserveNames resizes the index if it would be too full or too empty with some more names.
func (r *rope) reserveNames(more int) {
	names := int(r.names) + more
	if r.namesFit(more) && names >= int(r.nameSlots)/8 {
		return
	}
	old, oldRef := r.nameTable(), r.chunks[0].ref
	if r.chunks[0].ref, r.nameSlots = 0, uint32(names*nameSlotBytes/module.SizeOf[nameSlot]()); names > 0 {
		r.chunks[0].ref = r.AllocZero(r.arena, names*nameSlotBytes)
	}
	t := r.nameTable()
	for _, s := range old {
		if s.chunk != 0 {
			t.insert(s)
		}
	}
	r.Release(r.arena, nil, oldRef)
}
