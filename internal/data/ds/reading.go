package ds

import (
	"bytes"
	"iter"
	"maps"
	"math"

	"github.com/skeindb/skein/internal/data/mem"
)

// A Reading gives the elements of a big value to a function in pieces, as they were when it
// began, while others change the value between the pieces. Changes go through an Arena
// that has the Reading: what is about to change and was not given yet is then given, or
// copied. So the time of a step does not depend on the size of the value, and only what
// changed meanwhile takes extra memory.
//
//	hash, set    in the order of a scan, the fields before cursor are given
//	sorted set   from the highest entry down, those from bound up are given
//	list, stream node by node in the order of the start; a node that is to change
//	             before its turn is copied
//
// skip holds the refs of fields and members that were given out of turn or are newer than
// the Reading, until its end. A ref that is freed and used again is newer.
//
// The caller holds the value's lock for every call and every change.
type Reading struct {
	// The function of the value's kind. It gets views that are valid during the call. Nodes
	// come in order, fields and members in any.
	takePair       func(field, value []byte, at int64)
	takeMember     func(member []byte, score float64)
	takeNode       func(a Arena, ref mem.Ref, kept []byte)
	takeStreamNode func(base StreamID, node []byte)

	kind readingKind
	skip map[mem.Ref]struct{}

	cursor uint64 // hash, set

	begun  bool // sorted set: there is a bound
	score  float64
	member []byte

	nodes []readNode // list, stream
	index map[mem.Ref]int
	next  int
	kept  map[int][]byte
}

type readingKind uint8

const (
	readTable readingKind = iota
	readZSet
	readNodes
	readStream
)

type readNode struct {
	ref  mem.Ref
	base StreamID
}

// Read begins to read the table, whether its fields expire or not. at is when a field
// expires, 0 for never.
func (t Table) Read(to func(field, value []byte, at int64)) *Reading {
	return &Reading{kind: readTable, takePair: to, skip: map[mem.Ref]struct{}{}}
}

// Read begins to read the sorted set.
func (z ZSet) Read(to func(member []byte, score float64)) *Reading {
	return &Reading{kind: readZSet, takeMember: to, skip: map[mem.Ref]struct{}{}}
}

// ReadNodes begins to read a value that is a sequence of nodes. The value must call Keep before it
// changes or frees a node. to gets each node in turn: the copy that Keep has made, or nil if the node at
// ref is unchanged. O(nodes).
func ReadNodes(count int, nodes iter.Seq[mem.Ref], to func(a Arena, ref mem.Ref, kept []byte)) *Reading {
	r := &Reading{kind: readNodes, takeNode: to, nodes: make([]readNode, 0, count)}
	for ref := range nodes {
		r.nodes = append(r.nodes, readNode{ref: ref})
	}
	return r.indexed()
}

// Read begins to read the stream's nodes. O(nodes).
func (s Stream) Read(to func(base StreamID, node []byte)) *Reading {
	r := &Reading{kind: readStream, takeStreamNode: to, nodes: make([]readNode, 0, s.NodeCount())}
	for it := s.tree().first(); it.valid(); it.next() {
		r.nodes = append(r.nodes, readNode{it.ref(), it.key()})
	}
	return r.indexed()
}

func (r *Reading) indexed() *Reading {
	r.index, r.kept = make(map[mem.Ref]int, len(r.nodes)), map[int][]byte{}
	for i, n := range r.nodes {
		r.index[n.ref] = i
	}
	return r
}

// Step gives more elements until full returns true. It returns false once all are given.
// hdr is the value's header as it is now; a list or a stream needs none.
func (r *Reading) Step(a Arena, hdr []byte, full func() bool) (more bool) {
	for !full() {
		switch r.kind {
		case readTable:
			more = r.stepTable(a, hdr)
		case readZSet:
			more = r.stepZSet(OpenZSet(a, hdr))
		default:
			more = r.stepNode(a)
		}
		if !more {
			return false
		}
	}
	return true
}

func (r *Reading) skipped(ref mem.Ref) bool {
	_, is := r.skip[ref]
	return is
}

// born records that an element is newer than the reading. r may be nil.
func (r *Reading) born(ref mem.Ref) {
	if r != nil {
		r.skip[ref] = struct{}{}
	}
}

// stepTable gives the fields of one bucket.
func (r *Reading) stepTable(a Arena, hdr []byte) (more bool) {
	t := TTLTable{Table: OpenTable(a, hdr)} // without the tree, which may not exist
	d := t.dict()
	next := d.Scan(a.Heap, r.cursor, func(ref mem.Ref, flag bool) {
		if !r.skipped(ref) {
			r.takePair(t.timed(ref, flag))
		}
	})
	if next == 0 {
		r.cursor = CursorEnd
		return false
	}
	r.cursor = next
	return true
}

// changing must be called before a pair changes or is deleted.
func (t Table) changing(hash uint64, ref mem.Ref, at int64) {
	r := t.a.Reading
	if r == nil || r.skipped(ref) {
		return
	}
	if d := t.dict(); d.passed(t.a.Heap, r.cursor, hash) {
		return
	}
	field, value := t.pair(ref)
	r.takePair(field, value, at)
	r.born(ref)
}

// reorder must be called before a table that is moving to another order of its fields
// moves an entry, which the scan would meet again in the new order.
func (r *Reading) reorder(d *Dict, m *move, e uint64) {
	if r == nil || r.kind != readTable {
		return
	}
	if tag := r.cursor >> hashBits; tag == tagOf(d.table) || tag == tagOf(m.old) && e>>hashShift < r.cursor&(1<<hashBits-1) {
		r.born(refOf(e))
	}
}

// readMembers is how many members of a sorted set are given at once.
const readMembers = 64

func (r *Reading) stepZSet(z ZSet) (more bool) {
	it := z.ByRank(z.Len() - 1)
	if r.begun {
		it = z.seek(&zbound{kind: zbyEntry, score: r.score, member: r.member})
		it.Prev()
	}
	for n := 0; n < readMembers && it.Valid(); n++ {
		leaf := z.leaf(it.leaf)
		ref := leaf.ref[it.pos]
		r.begun, r.score = true, leaf.score[it.pos]
		if m := z.member(ref); n == readMembers-1 {
			r.member = append(r.member[:0], m...)
		}
		if !r.skipped(ref) {
			r.takeMember(z.member(ref), r.score)
		}
		it.Prev()
	}
	if !it.Valid() {
		r.begun, r.score, r.member = true, math.Inf(-1), r.member[:0]
	}
	return it.Valid()
}

// changing must be called before a member changes or is deleted.
func (z ZSet) changing(ref mem.Ref) {
	r := z.a.Reading
	if r == nil || r.skipped(ref) {
		return
	}
	score, member := z.score(ref), z.member(ref)
	given := r.begun && (score > r.score || score == r.score && bytes.Compare(member, r.member) >= 0)
	if !given {
		r.takeMember(member, score)
	}
	r.born(ref)
}

// stepNode gives one node.
func (r *Reading) stepNode(a Arena) (more bool) {
	if r.next == len(r.nodes) {
		return false
	}
	i, n := r.next, r.nodes[r.next]
	r.next++
	data, kept := r.kept[i]
	delete(r.kept, i)
	if r.kind == readStream {
		if !kept {
			data = Stream{a: a}.node(n.ref)
		}
		r.takeStreamNode(n.base, data)
	} else {
		r.takeNode(a, n.ref, data)
	}
	return r.next < len(r.nodes)
}

// Keep saves a copy of a node that is about to change, unless the reading has passed it or has a copy.
func (r *Reading) Keep(ref mem.Ref, content []byte) {
	i, is := r.index[ref]
	if !is || i < r.next {
		return
	}
	if _, is := r.kept[i]; !is {
		r.kept[i] = bytes.Clone(content)
	}
}

// changing must be called before a node is changed or freed.
func (s Stream) changing(ref mem.Ref) {
	if r := s.a.Reading; r != nil {
		r.Keep(ref, s.node(ref))
	}
}

// Held returns about how many bytes the reading holds beside the value.
func (r *Reading) Held() int {
	n := 48 * len(r.skip)
	for data := range maps.Values(r.kept) {
		n += len(data)
	}
	return n + 40*len(r.nodes)
}
