package quicklist

import "github.com/skeindb/skein/internal/data/ds"

// First returns the element at the front. The list must not be empty.
func (q List) First() ds.Elem {
	n := q.node(q.mustNotBeEmpty(q.head()))
	if n.plain() {
		return ds.Elem{Str: n.content()}
	}
	return ds.LP(n.content()).Get(ds.LPHeader)
}

// Last returns the element at the end. The list must not be empty.
func (q List) Last() ds.Elem {
	n := q.node(q.mustNotBeEmpty(q.tail()))
	if n.plain() {
		return ds.Elem{Str: n.content()}
	}
	p := ds.LP(n.content())
	return p.Get(p.Last())
}

// PopHead appends the text of the first element to dst and removes the element. It
// returns false if the list is empty.
func (q List) PopHead(dst []byte) ([]byte, bool) {
	if q.Len() == 0 {
		return dst, false
	}
	dst = q.First().Append(dst)
	q.DropFirst()
	return dst, true
}

// PopTail appends the text of the last element to dst and removes the element. It returns
// false if the list is empty.
func (q List) PopTail(dst []byte) ([]byte, bool) {
	if q.Len() == 0 {
		return dst, false
	}
	dst = q.Last().Append(dst)
	q.DropLast()
	return dst, true
}

// Trim removes all but the elements start to stop inclusive, both within the list.
func (q List) Trim(start, stop int) {
	q.DeleteRange(stop+1, q.Len())
	q.DeleteRange(0, start)
}

// Index returns the element's index from the front.
func (it *Iter) Index() int { return it.idx }
