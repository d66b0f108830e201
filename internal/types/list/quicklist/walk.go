package quicklist

import (
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
)

// Walks over the nodes, for MEMORY USAGE, the defragmenter and snapshots.

// MemSampled estimates MemUsed from the first samples nodes.
func (q List) MemSampled(samples int) int {
	sum, seen := 0, 0
	for r := q.head(); r != 0 && seen < samples; r = q.node(r).next() {
		sum += q.a.Size(r)
		seen++
	}
	return ds.Extrapolate(sum, seen, q.NodeCount())
}

// Relocate offers the list's nodes. Between steps the list's bookmark keeps the place.
func (q List) Relocate(m *ds.Mover) bool {
	return m.Run(func() bool {
		r := q.head()
		if m.Resumed() {
			r = q.bookmark()
		}
		for ; r != 0 && m.Budget > 0; r = q.node(r).next() {
			r = m.Node(q.a, r)
			q.relink(r, q.node(r))
		}
		q.setBookmark(r)
		return r == 0
	})
}

// Read begins to read the list in pieces, for a snapshot. O(nodes).
func (q List) Read(to func(data []byte, plain bool)) *ds.Reading {
	refs := func(yield func(mem.Ref) bool) {
		for r := q.head(); r != 0 && yield(r); {
			r = q.node(r).next()
		}
	}
	return ds.ReadNodes(q.NodeCount(), refs, func(a ds.Arena, ref mem.Ref, kept []byte) {
		n := qlNode(kept)
		if kept == nil {
			n = List{a: a}.node(ref)
		}
		to(n.content(), n.plain())
	})
}

// changing must be called before a node is changed or freed.
func (q List) changing(ref mem.Ref) {
	n := q.node(ref)
	q.stir(n)
	if r := q.a.Reading; r != nil {
		r.Keep(ref, n.stored())
	}
}
