package membership

import (
	"encoding/binary"
	"fmt"
	"math/bits"

	"github.com/skeindb/skein/internal/cluster/model"
)

// hashTable finds values by a key of 64 bits, which several values may share. It uses open
// addressing and linear probing, and is at most half full. The keys are stored beside the
// pointers, so that a search reads only the values that it finds: in a large cluster each
// such read is a cache miss, and every gossip entry and every message begins with a search.
type hashTable[T any] struct {
	places []place[T] // their number is a power of two
	shift  int        // 64 minus the bits of an index
	count  int
}

type place[T any] struct {
	key   uint64
	value *T // nil: free
}

func newHashTable[T any](places int) hashTable[T] {
	return hashTable[T]{places: make([]place[T], places), shift: 64 - bits.TrailingZeros(uint(places))}
}

// home returns the place where the search for a key begins.
func (t *hashTable[T]) home(key uint64) int { return int(key * 0x9E3779B97F4A7C15 >> t.shift) }

func (t *hashTable[T]) after(i int) int { return (i + 1) & (len(t.places) - 1) }

// find returns the next value with a key from place i on, and the place after it; nil if
// there is none.
func (t *hashTable[T]) find(key uint64, i int) (*T, int) {
	for ; ; i = t.after(i) {
		if p := &t.places[i]; p.value == nil || p.key == key {
			return p.value, t.after(i)
		}
	}
}

// put adds a value.
func (t *hashTable[T]) put(key uint64, v *T) {
	if 2*(t.count+1) > len(t.places) {
		old := t.places
		*t = newHashTable[T](2 * len(old))
		for _, p := range old {
			if p.value != nil {
				t.put(p.key, p.value)
			}
		}
	}
	i := t.home(key)
	for t.places[i].value != nil {
		i = t.after(i)
	}
	t.places[i] = place[T]{key, v}
	t.count++
}

// remove removes a value that is in the table.
func (t *hashTable[T]) remove(key uint64, v *T) {
	free := t.home(key)
	for t.places[free].value != v {
		if t.places[free].value == nil {
			panic(fmt.Sprintf("cluster: key %x: to be removed, but not in the table", key))
		}
		free = t.after(free)
	}
	// Move values here whose search would now stop at the free place.
	mask := len(t.places) - 1
	for i := t.after(free); t.places[i].value != nil; i = t.after(i) {
		if (i-t.home(t.places[i].key))&mask >= (i-free)&mask {
			t.places[free] = t.places[i]
			free = i
		}
	}
	t.places[free] = place[T]{}
	t.count--
}

// nodesByID finds nodes by their ids. The first bytes of an id are the key.
type nodesByID struct{ hashTable[Node] }

func headOf(id *model.NodeID) uint64 { return binary.LittleEndian.Uint64(id[:]) }

// get returns the node with an id, nil if there is none.
func (t *nodesByID) get(id *model.NodeID) *Node {
	head := headOf(id)
	n, next := t.find(head, t.home(head))
	for n != nil && !n.ID.Same(id) {
		n, next = t.find(head, next)
	}
	return n
}

// put adds a node, whose id must be new.
func (t *nodesByID) put(n *Node) { t.hashTable.put(headOf(&n.ID), n) }

// remove removes a node, whose id must not have changed since put.
func (t *nodesByID) remove(n *Node) { t.hashTable.remove(headOf(&n.ID), n) }
