package quicklist

import (
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
)

// Iter is a place in a quicklist that moves forward or backward:
//
//	for it := q.Iter(0, false); it.Valid(); {
//		if it.Elem().Equal(x) {
//			it.Delete() // goes on to the next
//		} else {
//			it.Next()
//		}
//	}
//
// Changing the list other than through the iterator makes it invalid.
type Iter struct {
	q    List
	node mem.Ref // 0: past the end
	off  int     // of the element in a packed node
	idx  int     // of the element in the list
	back bool

	expanded []byte // a copy of the compressed node that was read last
	of       mem.Ref
}

// data returns the content of n, the node that the iterator is in.
func (it *Iter) data(n qlNode) ds.LP {
	if !n.compressed() {
		return n.data()
	}
	if it.of != it.node {
		it.expanded, it.of = n.content(), it.node
	}
	return it.expanded
}

// Iter returns an iterator at element i, counted from the end if negative. It moves
// backward if back is set, and is not valid if there is no such element. Iter skips whole
// nodes from the nearer end.
func (q List) Iter(i int, back bool) Iter {
	if i < 0 {
		i += q.Len()
	}
	it := Iter{q: q, idx: i, back: back}
	if i < 0 || i >= q.Len() {
		return it
	}
	r, in := q.locate(i)
	it.node = r
	if n := q.node(r); !n.plain() {
		it.off = it.data(n).Seek(in)
	}
	return it
}

// Valid reports whether the iterator is at an element.
func (it *Iter) Valid() bool { return it.node != 0 }

// Elem returns the element.
func (it *Iter) Elem() ds.Elem {
	n := it.q.node(it.node)
	if n.plain() {
		return ds.Elem{Str: it.data(n)}
	}
	return it.data(n).Get(it.off)
}

// Next moves to the next element in the iterator's direction.
func (it *Iter) Next() {
	n := it.q.node(it.node)
	if it.back {
		it.idx--
		if !n.plain() {
			if it.off = it.data(n).Prev(it.off); it.off >= 0 {
				return
			}
		}
		it.enterLast(n.prev())
		return
	}
	it.idx++
	if !n.plain() {
		if it.off = it.data(n).Next(it.off); it.off >= 0 {
			return
		}
	}
	it.node, it.off = n.next(), ds.LPHeader
}

// Run returns the listpack that the element lies in and its position there, so
// that a caller can read the rest of a node in one loop; ok is false for an
// element that is a node of its own. SkipRun then moves on.
func (it *Iter) Run() (p ds.LP, off int, ok bool) {
	n := it.q.node(it.node)
	if n.plain() {
		return nil, 0, false
	}
	return it.data(n), it.off, true
}

// SkipRun moves a forward iterator to the first element of the next node. rest is the
// number of elements from the present one to the end of its node.
func (it *Iter) SkipRun(rest int) {
	it.idx += rest
	it.node, it.off = it.q.node(it.node).next(), ds.LPHeader
}

// MoveInRun moves n elements in the iterator's direction, to the position off of the same node.
func (it *Iter) MoveInRun(off, n int) {
	if it.back {
		n = -n
	}
	it.off, it.idx = off, it.idx+n
}

// enterLast moves to the last element of node r.
func (it *Iter) enterLast(r mem.Ref) {
	it.node = r
	if r != 0 {
		if n := it.q.node(r); !n.plain() {
			it.off = it.data(n).Last()
		}
	}
}

// Delete removes the element and moves to the next one in the iterator's
// direction.
func (it *Iter) Delete() {
	n := it.q.node(it.node)
	prev, next := n.prev(), n.next()
	r := it.q.cut(it.node, it.off, 1)
	if r == 0 {
		if it.back {
			it.idx--
			it.enterLast(prev)
		} else {
			it.node, it.off = next, ds.LPHeader
		}
		return
	}
	it.node = r
	p := ds.LP(it.q.node(r).data())
	if it.back {
		it.idx--
		if it.off = p.Prev(it.off); it.off < 0 {
			it.enterLast(prev)
		}
	} else if p[it.off] == ds.LPEnd {
		it.node, it.off = next, ds.LPHeader
	}
	it.q.mergeSmall(r, it)
}

// Replace replaces the element by elem and stays there. fill is list-max-listpack-size.
func (it *Iter) Replace(elem []byte, fill int) {
	q := it.q
	q.setFill(fill)
	n := q.node(it.node)
	e := ds.LPEncoded{Body: elem}
	ok := q.packable(&e)
	if ok && !n.plain() {
		del, ins := it.data(n).After(it.off)-it.off, e.Size()
		if ins <= del || n.count() == 1 || NodeFits(fill, qlNodeHeader+n.used()-del+ins, n.count()) {
			it.node, n = q.splice(it.node, it.off, del, ins)
			e.Put(n.data()[it.off:])
			ds.LPFixHeader(n.data(), 0)
			return
		}
	}
	q.insert(it.node, it.off, true, elem)
	q.DeleteRange(it.idx, 1)
	*it = q.Iter(it.idx, it.back)
}

// InsertBefore adds elem before the element; InsertAfter adds it after the element. fill
// is list-max-listpack-size. The iterator is not valid afterwards.
func (it *Iter) InsertBefore(elem []byte, fill int) {
	it.q.setFill(fill)
	it.q.insert(it.node, it.off, false, elem)
	it.node = 0
}

// InsertAfter is described at InsertBefore.
func (it *Iter) InsertAfter(elem []byte, fill int) {
	it.q.setFill(fill)
	it.q.insert(it.node, it.off, true, elem)
	it.node = 0
}

// insert adds elem beside the element at off of node r.
func (q List) insert(r mem.Ref, off int, after bool, elem []byte) {
	n := q.node(r)
	atLeft, atRight := !after, after // edges of a plain node
	if !n.plain() {
		if after {
			off = ds.LP(n.content()).After(off)
		}
		atLeft, atRight = off == ds.LPHeader, off == n.used()-1
	}
	e := ds.LPEncoded{Body: elem}
	packable := q.packable(&e)
	if packable && q.putIn(r, off, &e) {
		return
	}
	prev, next := n.prev(), n.next()
	switch {
	case atLeft && packable && q.putIn(prev, -1, &e):
		return
	case atRight && packable && q.putIn(next, ds.LPHeader, &e):
		return
	case atLeft:
		next = r
	case atRight:
		prev = r
	default:
		prev, next = q.split(r, off)
		if packable && (q.putIn(prev, -1, &e) || q.putIn(next, ds.LPHeader, &e)) {
			return
		}
	}
	if packable {
		q.newPacked(prev, next, &e)
	} else {
		q.newPlain(prev, next, elem)
	}
}
