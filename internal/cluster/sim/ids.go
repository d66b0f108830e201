package sim

import (
	"encoding/binary"
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
)

// ids numbers the node ids of a simulation in the order in which they are first seen. What is
// recorded about nodes for each message can then be kept in slices, and not in maps with
// keys of 40 bytes.
type ids struct {
	number map[model.NodeID]int
	recent [1 << recentBits]struct { // answers most calls of of
		id     model.NodeID
		number int
		known  bool
	}
}

const recentBits = 10

// of returns the number of an id.
func (t *ids) of(id *model.NodeID) int {
	r := &t.recent[binary.LittleEndian.Uint64(id[:])*0x9E3779B97F4A7C15>>(64-recentBits)]
	if r.known && r.id.Same(id) {
		return r.number
	}
	k, known := t.number[*id]
	if !known {
		if t.number == nil {
			t.number = map[model.NodeID]int{}
		}
		k = len(t.number)
		t.number[*id] = k
	}
	r.id, r.number, r.known = *id, k, true
	return k
}

// numbers is a set of node numbers.
type numbers []uint64

func (s *numbers) add(k int) {
	for k>>6 >= len(*s) {
		*s = append(*s, 0)
	}
	(*s)[k>>6] |= 1 << (k & 63)
}

func (s *numbers) has(k int) bool { return k>>6 < len(*s) && (*s)[k>>6]&(1<<(k&63)) != 0 }

// accusations records which node called which other one failing, and when, by their
// numbers. There is a row for each accusing node, as these are few even in large simulations.
type accusations []accuser

// accuser is what one node says. Most gossip is about nodes that it does not accuse, which
// a look at a few bits shows.
type accuser struct {
	maybe [4]uint64    // bit number%256 is set if a node with such a number may be accused
	list  []accusation // by number
}

type accusation struct {
	about int32
	at    int32 // milliseconds, since a simulation lasts only minutes
}

// find returns the index in the list of an accused node.
func (a *accuser) find(about int) (i int, accused bool) {
	if a.maybe[about>>6&3]&(1<<(about&63)) == 0 {
		return 0, false
	}
	return a.place(about)
}

// place returns the index at which a node is in the list, or would be.
func (a *accuser) place(about int) (i int, accused bool) {
	return slices.BinarySearchFunc(a.list, about, func(x accusation, about int) int { return int(x.about) - about })
}

// set records that one node calls another failing.
func (a *accusations) set(by, about int, at model.Millis) {
	for by >= len(*a) {
		*a = append(*a, accuser{})
	}
	row := &(*a)[by]
	i, accused := row.place(about)
	if !accused {
		row.maybe[about>>6&3] |= 1 << (about & 63)
		row.list = slices.Insert(row.list, i, accusation{about: int32(about)})
	}
	row.list[i].at = int32(at)
}

// withdraw records that it no longer does.
func (a accusations) withdraw(by, about int) {
	row := &a[by]
	i, accused := row.find(about)
	if !accused {
		return
	}
	if row.list = slices.Delete(row.list, i, i+1); len(row.list) == 0 {
		row.maybe = [4]uint64{}
	}
}

// some reports whether a node calls any other failing.
func (a accusations) some(by int) bool { return by < len(a) && len(a[by].list) > 0 }

// at returns when one node last called the other failing, 0 if it does not.
func (a accusations) at(by, about int) model.Millis {
	if a.some(by) {
		if i, accused := a[by].find(about); accused {
			return model.Millis(a[by].list[i].at)
		}
	}
	return 0
}

// claims holds the slots that each primary last claimed, by the primary's number.
type claims []claim

type claim struct {
	slots *model.SlotSet
	epoch uint64
	heard bool
}

// set notes a claim unless it is older than the last one. A node that has just started claims with
// epoch 0.
func (c *claims) set(of int, slots *model.SlotSet, epoch uint64) {
	for of >= len(*c) {
		*c = append(*c, claim{})
	}
	if x := &(*c)[of]; (epoch >= x.epoch || epoch == 0) && (x.slots != slots || x.epoch < epoch || !x.heard) { // usually it is the same again
		*x = claim{slots, max(x.epoch, epoch), true}
	}
}

func (c claims) of(node int) claim {
	if node >= len(c) {
		return claim{}
	}
	return c[node]
}
