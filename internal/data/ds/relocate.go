package ds

import (
	"encoding/binary"

	"github.com/skeindb/skein/internal/data/mem"
)

// Mover carries the defragmentation of one value from step to step. A step ends when its budget is
// spent, and commands may change the value before the next. Allocations that such a change moves
// behind the Mover are left for the next walk.
//
// The Relocate methods return true once they have offered all allocations of their structure. They must
// not be called while a Reading is under way, because that knows elements by their refs.
type Mover struct {
	// Budget is the work left in this step, in allocations that are looked at.
	Budget int
	// Always moves every allocation, whether that helps or not.
	Always bool
	// Moved and Kept count allocations; Bytes is the size of those moved.
	Moved, Kept, Bytes int64

	part, seen int      // the part that is being worked on, and how many this step has passed
	begun      bool     // that part has had a step
	at         StreamID // where that part goes on
}

// Begin prepares for another value.
func (m *Mover) Begin() { m.part, m.seen, m.begun, m.at = 0, 0, false, StreamID{} }

// Resume prepares for the next step on the same value.
func (m *Mover) Resume() { m.seen = 0 }

// Move offers an allocation for compaction, and returns where it is then.
func (m *Mover) Move(a Arena, r mem.Ref, p mem.Purpose) mem.Ref {
	const moveCost, bytesPerUnit = 2, 256
	var to mem.Ref
	if m.Budget--; m.Always {
		to = a.Heap.Move(a.Shard, r, p)
	} else {
		to = a.Compact(r, p)
	}
	if to == r {
		m.Kept++
		return r
	}
	size := a.Size(to)
	m.Moved++
	m.Bytes += int64(size)
	m.Budget -= moveCost + size/bytesPerUnit
	return to
}

// Node is Move for memory that a collection owns.
func (m *Mover) Node(a Arena, r mem.Ref) mem.Ref { return m.Move(a, r, mem.Nodes) }

// moveAt is Node for the ref, possibly 0, in the first eight bytes of b.
func (m *Mover) moveAt(a Arena, b []byte) {
	if r := mem.Ref(binary.LittleEndian.Uint64(b)); r != 0 {
		binary.LittleEndian.PutUint64(b, uint64(m.Node(a, r)))
	}
}

// Resumed reports, inside Run, whether an earlier step has already worked on this part.
func (m *Mover) Resumed() bool { return m.begun }

// Run runs the next part of a value, unless an earlier step has finished it. step returns whether it
// has finished the part, and so does Run.
func (m *Mover) Run(step func() bool) bool {
	if m.seen++; m.seen <= m.part {
		return true
	}
	if m.Budget <= 0 {
		return false
	}
	if !step() {
		m.begun = true
		return false
	}
	m.part, m.begun, m.at = m.part+1, false, StreamID{}
	return true
}

// Relocate offers the table of d, unless that is being resized.
func (d *Dict) Relocate(a Arena, m *Mover) {
	if d.n > 0 && d.table&dictMoving == 0 {
		d.table = d.table&^baseMask | uint64(m.Move(a, mem.Ref(d.table&baseMask), d.purpose()))
	}
}

// relocateDict offers the table of the Dict that is stored in hdr.
func relocateDict(a Arena, hdr []byte, m *Mover) bool {
	return m.Run(func() bool {
		d := LoadDict(hdr)
		d.Relocate(a, m)
		d.Store(hdr)
		return true
	})
}

// Relocate offers the table's memory.
func (t Table) Relocate(m *Mover) bool { return TTLTable{Table: t}.relocatePairs(m) }

// Relocate offers the table's memory.
func (t TTLTable) Relocate(m *Mover) bool { return t.relocatePairs(m) && t.times.relocate(m, nil) }

func (t TTLTable) relocatePairs(m *Mover) bool {
	type entry struct {
		ref   mem.Ref
		timed bool
	}
	return relocateDict(t.a, t.hdr[:], m) && m.Run(func() bool {
		var room [32]entry
		for d := t.dict(); m.Budget > 0; m.Budget-- {
			entries := room[:0]
			m.at.Ms = d.Scan(t.a.Heap, m.at.Ms, func(ref mem.Ref, flag bool) { entries = append(entries, entry{ref, flag}) })
			for _, e := range entries {
				to := m.Node(t.a, e.ref)
				if to == e.ref {
					continue
				}
				field, _, at := t.timed(to, e.timed)
				d.Replace(t.a, Hash(field), e.ref, to)
				if at != 0 {
					t.dropTime(e.ref, at)
					t.times.insert(StreamID{uint64(at), uint64(to)}, to)
				}
			}
			if m.at.Ms == 0 {
				return true
			}
		}
		return false
	})
}

// Relocate offers the sorted set's memory, leaf by leaf.
func (z ZSet) Relocate(m *Mover) bool {
	return relocateDict(z.a, z.hdr[:], m) && m.Run(func() bool {
		for m.Budget > 0 && m.at.Ms < uint64(z.Len()) {
			var path zpath
			z.treeByRank(&path, int(m.at.Ms))
			z.relocatePath(&path, m)
			z.relocateMembers(&path, m)
			m.at.Ms += uint64(int(z.leaf(path.leaf).count) - path.pos)
		}
		return m.at.Ms >= uint64(z.Len())
	})
}

// relocatePath offers the leaf of a path, and the inner nodes whose first leaf that is.
func (z ZSet) relocatePath(path *zpath, m *Mover) {
	r := m.Node(z.a, path.leaf)
	if leaf := z.leaf(r); r != path.leaf {
		if path.leaf = r; leaf.prev != 0 {
			z.leaf(leaf.prev).next = r
		}
		if leaf.next != 0 {
			z.leaf(leaf.next).prev = r
		}
	}
	for l := path.n - 1; l >= 0; l-- {
		if z.inner(path.node[l]).child[path.idx[l]] = r; path.idx[l] != 0 {
			return
		}
		r = m.Node(z.a, path.node[l])
		path.node[l] = r
	}
	z.setRoot(r)
}

func (z ZSet) relocateMembers(path *zpath, m *Mover) {
	d, leaf := LoadDict(z.hdr[:]), z.leaf(path.leaf)
	for i, old := range leaf.ref[:leaf.count] {
		if r := m.Node(z.a, old); r != old {
			d.Replace(z.a, Hash(z.member(r)), old, r)
			leaf.ref[i] = r
		}
	}
	for l := path.n - 1; l >= 0; l-- { // inner nodes know the first member below each child
		if z.inner(path.node[l]).ref[path.idx[l]] = leaf.ref[0]; path.idx[l] != 0 {
			return
		}
	}
}

// relocate offers the tree's nodes. value, unless it is nil, is called for each entry and may change
// its ref.
func (t idTree) relocate(m *Mover, value func(e *idEntry)) bool {
	return m.Run(func() bool {
		for m.Budget > 0 {
			it := t.ceiling(m.at)
			if !it.valid() {
				return true
			}
			var path idPath
			t.seek(&path, it.key())
			if path.pos == 0 {
				t.relocatePath(&path, m)
			}
			entries := t.entries(path.leaf)[path.pos:]
			if value == nil {
				entries = entries[len(entries)-1:]
			}
			for i := range entries {
				if value != nil {
					value(&entries[i])
				}
				var more bool
				if m.at, more = entries[i].key.Next(); !more {
					return true
				}
				if m.Budget <= 0 {
					break
				}
			}
		}
		return false
	})
}

// relocatePath offers the leaf of a path, and the inner nodes whose first leaf that is.
func (t idTree) relocatePath(path *idPath, m *Mover) {
	r := m.Node(t.a, path.leaf)
	if leaf := t.node(r); r != path.leaf {
		if path.leaf = r; leaf.prev != 0 {
			t.node(leaf.prev).next = r
		}
		if leaf.next != 0 {
			t.node(leaf.next).prev = r
		}
	}
	for l := path.n - 1; l >= 0; l-- {
		if t.entries(path.node[l])[path.idx[l]].ref = r; path.idx[l] != 0 {
			return
		}
		r = m.Node(t.a, path.node[l])
	}
	t.setRoot(r)
}

// relocateWithValues is relocate for a tree whose values are allocations that nothing else refers to.
func (t idTree) relocateWithValues(m *Mover) bool {
	return t.relocate(m, func(e *idEntry) { e.ref = m.Node(t.a, e.ref) })
}

// set changes the value of a key that must be there.
func (t idTree) set(key StreamID, ref mem.Ref) {
	it := t.ceiling(key)
	it.entry().ref = ref
}

// Relocate offers the tree's nodes, and replaces each ref by what value returns for it.
func (t RefTree) Relocate(m *Mover, value func(mem.Ref) mem.Ref) bool {
	return t.t.relocate(m, func(e *idEntry) { e.ref = value(e.ref) })
}

// Relocate offers the stream's nodes, groups and idempotent IDs.
func (s Stream) Relocate(m *Mover) bool {
	if !s.tree().relocateWithValues(m) || !m.offer(s.a, s.hdr[strGroups:]) {
		return false
	}
	for i := range s.Groups() {
		if !m.offer(s.a, s.groups().slot(i)) || !s.GroupAt(i).relocate(m) {
			return false
		}
	}
	return m.offer(s.a, s.hdr[strIdmp:]) && s.Idempotence().relocate(m)
}

// offer is moveAt as a part of its own.
func (m *Mover) offer(a Arena, b []byte) bool {
	return m.Run(func() bool {
		m.moveAt(a, b)
		return true
	})
}

func (g StreamGroup) relocate(m *Mover) bool {
	a := g.s.a
	done := m.offer(a, g.bytes()[grpConsumers:]) && g.byTime().relocateWithValues(m) && g.pending().relocate(m, func(e *idEntry) {
		if p := (StreamPending{g, m.Node(a, e.ref), e.key}); p.ref != e.ref {
			if e.ref = p.ref; !p.Released() {
				p.Consumer().pending().set(p.ID, p.ref)
			}
		}
	})
	for i := 0; done && i < g.Consumers(); i++ {
		done = m.Run(func() bool {
			g.relocateConsumer(i, m)
			return true
		}) && g.ConsumerAt(i).pending().relocate(m, nil)
	}
	return done
}

// relocateConsumer offers a consumer's record, unless too many pending entries refer to it.
func (g StreamGroup) relocateConsumer(i int, m *Mover) {
	const few = 256
	old := g.ConsumerAt(i)
	if old.Pending() > few {
		return
	}
	m.moveAt(g.s.a, g.consumers().slot(i))
	if c := g.ConsumerAt(i); c.ref != old.ref {
		for it := c.PendingFrom(StreamID{}); it.Valid(); it.Next() {
			binary.LittleEndian.PutUint64(it.Pending().bytes()[pendConsumer:], uint64(c.ref))
		}
	}
}

func (x Idempotence) relocate(m *Mover) bool {
	a := x.s.a
	done := !x.Used() || m.offer(a, x.bytes()[idmpProducers:])
	for i := 0; done && i < x.Producers(); i++ {
		if !m.offer(a, x.producers().slot(i)) {
			return false
		}
		byTurn, byHash := x.tree(x.producers().at(i), prodByTurn), x.tree(x.producers().at(i), prodByHash)
		done = byHash.relocate(m, nil) && byTurn.relocate(m, func(e *idEntry) {
			if r := m.Node(a, e.ref); r != e.ref {
				iid, _ := x.request(r)
				e.ref = r
				byHash.set(iidKey(iid), r)
			}
		})
	}
	return done
}
