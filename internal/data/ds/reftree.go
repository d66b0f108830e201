package ds

import "github.com/skeindb/skein/internal/data/mem"

// RefTree is an ordered map from 64-bit keys to refs, for value types that build their own structure.
// Its header is RefTreeHeader bytes of the owner, which are zero for an empty tree. What the refs
// point to belongs to the owner.
type RefTree struct{ t idTree }

// RefTreeHeader is the size of a RefTree's header.
const RefTreeHeader = idTreeHeader

// OpenRefTree returns a handle on the tree with that header.
func OpenRefTree(a Arena, hdr []byte) RefTree { return RefTree{openIDTree(a, hdr)} }

// Len returns the number of keys.
func (t RefTree) Len() int { return t.t.Len() }

// Insert adds a key that must not be there yet.
func (t RefTree) Insert(key uint64, ref mem.Ref) { t.t.insert(StreamID{Ms: key}, ref) }

// Remove removes a key.
func (t RefTree) Remove(key uint64) { t.t.remove(StreamID{Ms: key}) }

// Ceiling returns an iterator at the first key that is not less than key.
func (t RefTree) Ceiling(key uint64) RefIter { return RefIter{t.t.ceiling(StreamID{Ms: key})} }

// Floor returns an iterator at the last key that is not greater than key.
func (t RefTree) Floor(key uint64) RefIter { return RefIter{t.t.floor(StreamID{Ms: key})} }

// Free frees the tree's nodes and leaves it empty.
func (t RefTree) Free() { t.t.free() }

// MemUsed returns the bytes of the tree's nodes. O(nodes).
func (t RefTree) MemUsed() int { return t.t.memUsed() }

// RefIter is a place in a RefTree. Insert and Remove make it invalid.
type RefIter struct{ it idIter }

// Valid reports whether the iterator is at a key.
func (it *RefIter) Valid() bool { return it.it.valid() }

// Key returns the key.
func (it *RefIter) Key() uint64 { return it.it.key().Ms }

// Ref returns the key's ref.
func (it *RefIter) Ref() mem.Ref { return it.it.ref() }

// SetRef replaces the key's ref.
func (it *RefIter) SetRef(r mem.Ref) { it.it.entry().ref = r }

// Step moves to the next key, or to the previous one if back is set.
func (it *RefIter) Step(back bool) {
	if back {
		it.it.prev()
	} else {
		it.it.next()
	}
}
