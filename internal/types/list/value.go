package list

import (
	"math"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/list/quicklist"
)

// A list is stored as one listpack while that is within the limit of a list node
// (list-max-listpack-size), otherwise as a quicklist. It becomes a quicklist when the bytes
// or elements that a command is about to add pass the limit. It becomes a listpack again
// only when the quicklist has shrunk to one node of half the limit, so that a list near the
// limit does not change its form all the time. Source: persistence-replication.md 10.6,
// Redis 7.2.
//
// The functions here take a cursor on a list. None of them deletes an empty list.

func listLen(o *store.Obj) int {
	if o.Layout() == listpack {
		return ds.LP(o.Bytes()).Count()
	}
	return quicklist.Open(o.Arena(), o.Bytes()).Len()
}

// listCreate makes an empty list at the key in argument i.
func listCreate(c *command.Ctx, i int, o *store.Obj) {
	c.Create(i, o, listpack, ds.LPEmptySize)
	ds.LPInit(o)
}

// listReserve turns a listpack into a quicklist if n more elements, with bytes of text in
// total, would pass the limit.
func listReserve(o *store.Obj, fill, bytes, n int) {
	if o.Layout() != listpack {
		return
	}
	p := ds.LP(o.Bytes())
	if quicklist.NodeFits(fill, len(p)+bytes, p.Count()+n) {
		return
	}
	var hdr [quicklist.HeaderSize]byte
	q := quicklist.Init(o.Arena(), hdr[:])
	q.AppendPacked(p, fill)
	copy(o.Recode(linked, len(hdr)), hdr[:])
}

// listShrink turns a quicklist that has become small into a listpack.
func listShrink(o *store.Obj, fill int) {
	if o.Layout() != linked {
		return
	}
	lp, ok := quicklist.Open(o.Arena(), o.Bytes()).Single()
	if !ok {
		return // also if the only element is too large for a listpack
	}
	// A limit on elements does not limit bytes here, and the other way round.
	maxBytes, maxCount := math.MaxInt, max(fill, 1)
	if fill < 0 {
		maxBytes, maxCount = quicklist.NodeLimits(fill)
	}
	if len(lp) > maxBytes/2 || ds.LP(lp).Count() > maxCount/2 {
		return
	}
	var hdr [quicklist.HeaderSize]byte // lp is in a node of its own until that is freed
	copy(hdr[:], o.Bytes())
	copy(o.Recode(listpack, len(lp)), lp)
	quicklist.Open(o.Arena(), hdr[:]).Free()
}

// listCompress follows list-compress-depth after a change.
func listCompress(c *command.Ctx, o *store.Obj) {
	if depth := c.Limits().ListCompress; depth > 0 && o.Layout() == linked {
		quicklist.Open(o.Arena(), o.Bytes()).Compress(depth)
	}
}

// listPush adds an element at an end. listReserve must have made room.
func listPush(o *store.Obj, head bool, elem []byte, fill int) {
	switch {
	case o.Layout() == linked && head:
		quicklist.Open(o.Arena(), o.Bytes()).PushHead(elem, fill)
	case o.Layout() == linked:
		quicklist.Open(o.Arena(), o.Bytes()).PushTail(elem, fill)
	case head:
		ds.LPPrepend(o, elem)
	default:
		ds.LPAppend(o, elem)
	}
}

// listDrop removes n elements from an end. There must be that many.
func listDrop(o *store.Obj, head bool, n int) {
	if o.Layout() == linked {
		q := quicklist.Open(o.Arena(), o.Bytes())
		switch {
		case n == 1 && head:
			q.DropFirst()
		case n == 1:
			q.DropLast()
		case head:
			q.DeleteRange(0, n)
		default:
			q.DeleteRange(q.Len()-n, n)
		}
		return
	}
	p := ds.LP(o.Bytes())
	if head {
		ds.LPDelete(o, p.First(), n)
	} else {
		ds.LPDelete(o, p.Seek(-n), n)
	}
}

// listCursor is a position in a list of either form, which moves forward or backward. Its
// methods are those of quicklist.Iter.
type listCursor struct {
	o    *store.Obj // for a listpack; nil for a quicklist
	off  int
	back bool
	it   quicklist.Iter
}

// listAt returns a cursor at element i, counted from the end when negative. It is not valid
// if there is no such element.
func listAt(o *store.Obj, i int, back bool) listCursor {
	if o.Layout() == linked {
		return listCursor{it: quicklist.Open(o.Arena(), o.Bytes()).Iter(i, back), back: back}
	}
	return listCursor{o: o, off: ds.LP(o.Bytes()).Seek(i), back: back}
}

func (l *listCursor) valid() bool {
	if l.o != nil {
		return l.off >= 0
	}
	return l.it.Valid()
}

func (l *listCursor) elem() ds.Elem {
	if l.o != nil {
		return ds.LP(l.o.Bytes()).Get(l.off)
	}
	return l.it.Elem()
}

func (l *listCursor) next() {
	switch p := ds.LP(nil); {
	case l.o == nil:
		l.it.Next()
	case l.back:
		p = l.o.Bytes()
		l.off = p.Prev(l.off)
	default:
		p = l.o.Bytes()
		l.off = p.Next(l.off)
	}
}

// remove deletes the element and moves to the next one.
func (l *listCursor) remove() {
	if l.o == nil {
		l.it.Delete()
		return
	}
	ds.LPDelete(l.o, l.off, 1)
	p := ds.LP(l.o.Bytes())
	switch {
	case l.back:
		l.off = p.Prev(l.off)
	case l.off == p.End():
		l.off = -1
	}
}

// replace puts elem in the element's place. listReserve must have made room.
func (l *listCursor) replace(elem []byte, fill int) {
	if l.o != nil {
		ds.LPReplace(l.o, l.off, elem)
	} else {
		l.it.Replace(elem, fill)
	}
}

// insert adds elem beside the element. listReserve must have made room. The cursor is not
// valid afterwards.
func (l *listCursor) insert(after bool, elem []byte, fill int) {
	switch {
	case l.o != nil && after:
		ds.LPInsertAfter(l.o, l.off, elem)
	case l.o != nil:
		ds.LPInsert(l.o, l.off, elem)
	case after:
		l.it.InsertAfter(elem, fill)
	default:
		l.it.InsertBefore(elem, fill)
	}
}

// wanted is an element to search for, already parsed as an integer if it is one.
type wanted struct {
	text  []byte
	num   int64
	isNum bool
}

func want(text []byte) wanted {
	n, ok := ds.ParseInt(text)
	return wanted{text, n, ok}
}

func (w *wanted) is(e ds.Elem) bool {
	if e.IsInt {
		return w.isNum && e.Int == w.num
	}
	return string(e.Str) == string(w.text)
}

// seek moves to the first of the next most elements that is w, and returns how many it has passed.
func (l *listCursor) seek(w *wanted, most int) (passed int, found bool) {
	for ; l.valid() && passed < most; passed++ {
		n := 0
		if l.o != nil {
			l.off, n = w.skipOthers(l.o.Bytes(), l.off, l.back, most-passed-1)
		} else if p, off, ok := l.it.Run(); ok {
			off, n = w.skipOthers(p, off, l.back, most-passed-1)
			l.it.MoveInRun(off, n)
		}
		if passed += n; w.is(l.elem()) {
			return passed, true
		}
		l.next()
	}
	return passed, false
}

// skipOthers passes up to most elements that are not w, but never the last of p. It returns where it stops.
func (w *wanted) skipOthers(p ds.LP, off int, back bool, most int) (at, passed int) {
	for ; passed < most; passed++ {
		if from, to := p.ShortText(off); to != 0 {
			if string(p[from:to]) == string(w.text) {
				break
			}
		} else if (w.isNum || !p.IsInt(off)) && w.is(p.Get(off)) {
			break
		}
		var next int
		if back {
			next = p.Prev(off)
		} else {
			next = p.After(off)
		}
		if next < 0 || next == p.End() {
			break
		}
		off = next
	}
	return off, passed
}
