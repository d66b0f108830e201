// Package quicklist is the encoding of long lists. The caller holds the lock of the key's slot.
//
// A quicklist is a long list: a doubly linked chain of nodes, each a listpack
// of neighbouring elements ("packed") or one oversized element ("plain"). Its
// header lies in the key's record, little endian:
//
//	| head u64 | tail u64 | count u64 | nodes u32 | fill i32 | resting u32 | bookmark u64 |
//	0          8          16          24          28         32            36             44
//
// head and tail are refs of nodes, count is the number of elements, fill the node limit
// of the last insertion; for resting see lzf.go. bookmark is the node at which Relocate goes
// on, or 0. A node is one allocation:
//
//	| prev u48 | lead u16 | next u64 | used u32 | count u32 | lead bytes | data, used bytes | slack |
//	0          6          8          16         20          24
//
// The top three bits of count are flags. A node that grows gets slack, so that pushing
// costs amortised O(1); it loses the slack when the next node is begun. At the ends of a
// long list a new node has the size of its neighbour from the start. The lead is slack before the
// data: a push or pop at the front moves only the listpack's header.
//
// An element goes into the node at its place if the limit allows, else to the near end of
// the neighbour, else into a new node; only an insertion in the middle of a full node
// splits it. The limit includes the node's header, so a full node fits a size class of mem exactly.
// Deletions merge a node that became small with a neighbour, so the chain stays dense. A
// node must shrink to half before it is merged, so that alternating insertions and
// deletions do not copy each time.
package quicklist

import (
	"encoding/binary"
	"fmt"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
)

const (
	// HeaderSize is the size of a quicklist's header.
	HeaderSize = 44

	qlNodeHeader = 24
	qlMaxLead    = 1<<16 - 1

	qlFlags      = 23 // offset of a node's flags
	qlPlain      = 0x80
	qlCompressed = 0x40
	qlRests      = 0x20

	// The most bytes of a node whose limit is a number of elements, and the most elements
	// of any node. Source: list-max-listpack-size.
	qlSafetyBytes = 8192
	qlMaxCount    = 1<<29 - 1

	qlLong = 16 // in a list of this many nodes, a new node is allocated at its full size
)

// NodeLimits returns the most bytes and elements of a list node for a value
// of list-max-listpack-size: -1 to -5 are 4 to 64 KiB, a positive one is a
// number of elements within 8 KiB.
func NodeLimits(fill int) (bytes, count int) {
	if fill >= 0 {
		return qlSafetyBytes, max(fill, 1)
	}
	return 4096 << (min(-fill, 5) - 1), qlMaxCount
}

// NodeFits reports whether a listpack of that many bytes and elements is within the
// limit of one list node.
func NodeFits(fill, bytes, count int) bool {
	maxBytes, maxCount := NodeLimits(fill)
	return bytes <= maxBytes && count <= maxCount
}

// List is a handle on a quicklist. The handle and its views are valid until the
// record that hdr lies in changes.
type List struct {
	a   ds.Arena
	hdr *[HeaderSize]byte
}

// Init makes hdr the header of an empty quicklist.
func Init(a ds.Arena, hdr []byte) List {
	clear(hdr[:HeaderSize])
	return List{a, (*[HeaderSize]byte)(hdr)}
}

// Open returns a handle on the quicklist with that header.
func Open(a ds.Arena, hdr []byte) List { return List{a, (*[HeaderSize]byte)(hdr)} }

func (q List) head() mem.Ref      { return mem.Ref(binary.LittleEndian.Uint64(q.hdr[:])) }
func (q List) tail() mem.Ref      { return mem.Ref(binary.LittleEndian.Uint64(q.hdr[8:])) }
func (q List) setHead(r mem.Ref)  { binary.LittleEndian.PutUint64(q.hdr[:], uint64(r)) }
func (q List) setTail(r mem.Ref)  { binary.LittleEndian.PutUint64(q.hdr[8:], uint64(r)) }
func (q List) setLen(n int)       { binary.LittleEndian.PutUint64(q.hdr[16:], uint64(n)) }
func (q List) setNodeCount(n int) { binary.LittleEndian.PutUint32(q.hdr[24:], uint32(n)) }
func (q List) fill() int          { return int(int32(binary.LittleEndian.Uint32(q.hdr[28:]))) }
func (q List) setFill(fill int)   { binary.LittleEndian.PutUint32(q.hdr[28:], uint32(int32(fill))) }

func (q List) bookmark() mem.Ref     { return mem.Ref(binary.LittleEndian.Uint64(q.hdr[36:])) }
func (q List) setBookmark(r mem.Ref) { binary.LittleEndian.PutUint64(q.hdr[36:], uint64(r)) }

// freeNode frees a node that has just been unlinked or replaced.
func (q List) freeNode(r mem.Ref) {
	if q.bookmark() == r {
		q.setBookmark(q.node(r).next())
	}
	q.a.Free(q.a.Shard, r, mem.Nodes)
}

// Len returns the number of elements.
func (q List) Len() int { return int(binary.LittleEndian.Uint64(q.hdr[16:])) }

// NodeCount returns the number of nodes.
func (q List) NodeCount() int { return int(binary.LittleEndian.Uint32(q.hdr[24:])) }

// qlNode is a view of a node's bytes.
type qlNode []byte

func (q List) node(r mem.Ref) qlNode { return q.a.Region()[r:] }

func (n qlNode) prev() mem.Ref     { return mem.Ref(binary.LittleEndian.Uint64(n) & (1<<48 - 1)) }
func (n qlNode) lead() int         { return int(binary.LittleEndian.Uint16(n[6:])) }
func (n qlNode) setLead(b int)     { binary.LittleEndian.PutUint16(n[6:], uint16(b)) }
func (n qlNode) next() mem.Ref     { return mem.Ref(binary.LittleEndian.Uint64(n[8:])) }
func (n qlNode) setPrev(r mem.Ref) { binary.LittleEndian.PutUint64(n, uint64(r)|uint64(n.lead())<<48) }
func (n qlNode) setNext(r mem.Ref) { binary.LittleEndian.PutUint64(n[8:], uint64(r)) }
func (n qlNode) used() int         { return int(binary.LittleEndian.Uint32(n[16:])) }
func (n qlNode) setUsed(b int)     { binary.LittleEndian.PutUint32(n[16:], uint32(b)) }
func (n qlNode) count() int        { return int(binary.LittleEndian.Uint32(n[20:]) & qlMaxCount) }
func (n qlNode) plain() bool       { return n[qlFlags]&qlPlain != 0 }
func (n qlNode) setCount(c int, plain bool) {
	v := uint32(c)
	if plain {
		v |= qlPlain << 24
	}
	binary.LittleEndian.PutUint32(n[20:], v)
}

// data returns the listpack or plain element of a node that is not compressed.
func (n qlNode) data() []byte {
	end := n.end()
	return n[qlNodeHeader+n.lead() : end : end]
}

// end returns the offset in the node at which its data ends.
func (n qlNode) end() int { return qlNodeHeader + n.lead() + n.used() }

// PushHead adds an element at the front; fill is list-max-listpack-size.
func (q List) PushHead(elem []byte, fill int) {
	q.setFill(fill)
	e := ds.LPEncoded{Body: elem}
	if !q.packable(&e) {
		q.newPlain(0, q.head(), elem)
	} else if h := q.head(); !q.putIn(h, ds.LPHeader, &e) {
		q.tighten(h)
		q.newPacked(0, q.head(), &e)
	}
}

// PushTail adds an element at the end; fill is list-max-listpack-size.
func (q List) PushTail(elem []byte, fill int) {
	q.setFill(fill)
	e := ds.LPEncoded{Body: elem}
	if !q.packable(&e) {
		q.newPlain(q.tail(), 0, elem)
	} else if t := q.tail(); !q.putIn(t, -1, &e) {
		q.tighten(t)
		q.newPacked(q.tail(), 0, &e)
	}
}

// DropFirst removes the element at the front of a list that is not empty.
func (q List) DropFirst() {
	r := q.mustNotBeEmpty(q.head())
	q.cut(r, ds.LPHeader, 1)
}

// DropLast removes the element at the end of a list that is not empty.
func (q List) DropLast() {
	r := q.mustNotBeEmpty(q.tail())
	off := ds.LPHeader
	if n := q.node(r); !n.plain() {
		off = ds.LP(n.content()).Last()
	}
	q.cut(r, off, 1)
}

func (q List) mustNotBeEmpty(r mem.Ref) mem.Ref {
	if r == 0 {
		panic("quicklist: first or last element of an empty list")
	}
	return r
}

// packable encodes e, unless it is too large to share a node. Nodes are saved as they are, so a
// borderline element (ds.Backlens) gets a plain node too, which every server reads.
func (q List) packable(e *ds.LPEncoded) bool {
	if maxBytes, _ := NodeLimits(q.fill()); len(e.Body) > maxBytes || ds.IsBorderline(len(e.Body)) {
		return false
	}
	e.Encode()
	return true
}

// putIn adds an element at off (-1: the end) of node r, if r is a packed node with room
// within the limit.
func (q List) putIn(r mem.Ref, off int, e *ds.LPEncoded) bool {
	if r == 0 {
		return false
	}
	n, size := q.node(r), e.Size()
	used, count := n.used(), n.count()
	if n.plain() || !NodeFits(q.fill(), qlNodeHeader+used+size, count+1) {
		return false
	}
	if off < 0 {
		off = used - 1
	}
	_, n = q.splice(r, off, 0, size)
	n.setCount(count+1, false)
	q.setLen(q.Len() + 1)
	p := n.data()
	e.Put(p[off:])
	ds.LPFixHeader(p, 1)
	return true
}

// counted adds delta to the element counts of a packed node and of the list.
func (q List) counted(n qlNode, delta int) {
	n.setCount(n.count()+delta, false)
	q.setLen(q.Len() + delta)
}

// newPacked links a packed node of one element between two neighbours, either
// of which may be 0.
func (q List) newPacked(prev, next mem.Ref, e *ds.LPEncoded) mem.Ref {
	used := ds.LPEmptySize + e.Size()
	room := qlNodeHeader + used
	if used < 256 {
		room += used // a small element is likely to be followed by others
	}
	if q.NodeCount() >= qlLong && (prev == 0 || next == 0) {
		limit, _ := NodeLimits(q.fill())
		room = max(room, min(q.a.Size(max(prev, next)), limit))
	}
	r := q.link(prev, next, room)
	n := q.node(r)
	n.setUsed(used)
	n.setCount(1, false)
	p := n.data()
	p[4], p[5] = 0, 0
	p[used-1] = ds.LPEnd
	e.Put(p[ds.LPHeader:])
	ds.LPFixHeader(p, 1)
	q.setLen(q.Len() + 1)
	return r
}

// newPlain links a plain node between two neighbours.
func (q List) newPlain(prev, next mem.Ref, elem []byte) mem.Ref {
	r := q.link(prev, next, qlNodeHeader+len(elem))
	n := q.node(r)
	n.setUsed(len(elem))
	n.setCount(1, true)
	copy(n.data(), elem)
	q.setLen(q.Len() + 1)
	return r
}

// link allocates a node of size bytes and links it in. The caller sets its used and
// count.
func (q List) link(prev, next mem.Ref, size int) mem.Ref {
	r := q.a.Alloc(q.a.Shard, size, mem.Nodes)
	n := q.node(r)
	n.setLead(0)
	n.setPrev(prev)
	n.setNext(next)
	q.relink(r, n)
	q.setNodeCount(q.NodeCount() + 1)
	return r
}

// relink makes the neighbours of n point to r.
func (q List) relink(r mem.Ref, n qlNode) {
	if p := n.prev(); p != 0 {
		q.node(p).setNext(r)
	} else {
		q.setHead(r)
	}
	if x := n.next(); x != 0 {
		q.node(x).setPrev(r)
	} else {
		q.setTail(r)
	}
}

// unlink frees a node. The caller adjusts the element count.
func (q List) unlink(r mem.Ref) {
	q.changing(r)
	n := q.node(r)
	prev, next := n.prev(), n.next()
	if prev != 0 {
		q.node(prev).setNext(next)
	} else {
		q.setHead(next)
	}
	if next != 0 {
		q.node(next).setPrev(prev)
	} else {
		q.setTail(prev)
	}
	q.setNodeCount(q.NodeCount() - 1)
	q.freeNode(r)
}

// splice cuts del bytes of a node's data at off and opens a gap of ins bytes.
// The node may move.
func (q List) splice(r mem.Ref, off, del, ins int) (mem.Ref, qlNode) {
	q.changing(r)
	n := q.node(r)
	have, need := q.a.Size(r), qlNodeHeader+n.used()-del+ins
	if n.compressed() {
		return q.move(r, need, off, del, ins)
	}
	if inner := n.prev() != 0 && n.next() != 0; inner && del > ins && need < have-have/16 { // pushes will not fill it again
		return q.move(r, need, off, del, ins)
	}
	if need <= have && (ins > del || need > have/2 || have <= 128) {
		n.splice(off, del, ins, min(have-need, qlMaxLead))
		return r, n
	}
	want := need
	if need > have { // grow by half, but not past what the limit lets it use
		limit, _ := NodeLimits(q.fill())
		want = max(need, min(need+need/2, limit))
	} else { // shrink, leave a quarter
		want = need + need/4
	}
	return q.move(r, want, off, del, ins)
}

// splice is List.splice without a new allocation. spare is the most that the lead may be afterwards.
// The longer side of the gap stays
// where it is, if it can; if not, all slack goes to the other side.
func (n qlNode) splice(off, del, ins, spare int) {
	old, was := n.data(), n.lead()
	front, back := old[:off], old[off+del:]
	lead := was
	if len(front) < len(back) {
		if lead += del - ins; lead < 0 || lead > spare {
			lead = spare
		}
	} else if lead > spare {
		lead = 0
	}
	n.setLead(lead)
	n.setUsed(len(old) - del + ins)
	d := n.data()
	if lead < was { // neither side may overwrite the other
		copy(d, front)
	}
	if lead+ins != was+del {
		copy(d[off+ins:], back)
	}
	if lead > was {
		copy(d, front)
	}
}

// move moves a node to a new allocation of size bytes and does the work of splice on the
// way.
func (q List) move(r mem.Ref, size, off, del, ins int) (mem.Ref, qlNode) {
	q.changing(r)
	nr := q.a.Alloc(q.a.Shard, size, mem.Nodes)
	n, nn := q.node(r), q.node(nr)
	old := n.content()
	copy(nn, n[:qlNodeHeader])
	nn.setLead(0)
	nn[qlFlags] &^= qlCompressed
	nn.setUsed(len(old) - del + ins)
	copy(nn.data(), old[:off])
	copy(nn.data()[off+ins:], old[off+del:])
	q.relink(nr, nn)
	q.freeNode(r)
	return nr, nn
}

// tighten removes a node's slack if it is worth it. The node may move.
func (q List) tighten(r mem.Ref) {
	if r == 0 {
		return
	}
	need := qlNodeHeader + q.node(r).used()
	if size := q.a.SizeFor(need); size < q.a.Size(r) {
		q.move(r, size, 0, 0, 0)
	}
}

// cut removes up to k elements of node r from offset off on, or all of a plain node. It
// returns the node, which may have moved, or 0 if the node became empty and was freed.
func (q List) cut(r mem.Ref, off, k int) mem.Ref {
	n := q.node(r)
	if n.plain() || k >= n.count() && off == ds.LPHeader {
		q.setLen(q.Len() - n.count())
		q.unlink(r)
		return 0
	}
	p := ds.LP(n.content())
	end, i := off, 0
	for ; i < k && p[end] != ds.LPEnd; i++ {
		end = p.After(end)
	}
	r, n = q.splice(r, off, end-off, 0)
	q.counted(n, -i)
	ds.LPFixHeader(n.data(), -i)
	return r
}

// split moves the elements from off on to a new node after r. off is neither the first
// element's place nor the end.
func (q List) split(r mem.Ref, off int) (left, right mem.Ref) {
	n := q.node(r)
	p := ds.LP(n.content())
	total, k := n.count(), 0 // k elements stay
	for at := ds.LPHeader; at < off; at = p.After(at) {
		k++
	}
	tailBytes := n.used() - 1 - off
	right = q.link(r, n.next(), qlNodeHeader+ds.LPEmptySize+tailBytes)
	rn := q.node(right)
	rn.setUsed(ds.LPEmptySize + tailBytes)
	rn.setCount(total-k, false)
	d := rn.data()
	copy(d[ds.LPHeader:], p[off:])
	binary.LittleEndian.PutUint16(d[4:], uint16(min(total-k, ds.LPCountUnknown)))
	ds.LPFixHeader(d, 0)
	left, n = q.splice(r, off, tailBytes, 0)
	n.setCount(k, false)
	d = n.data()
	binary.LittleEndian.PutUint16(d[4:], uint16(min(k, ds.LPCountUnknown)))
	ds.LPFixHeader(d, 0)
	return left, right
}

// join appends the elements of b to a, its left neighbour, if both are packed and fit
// together into 1/share of the limit. It returns where a is now, and by how much the
// offsets of b's elements grew.
func (q List) join(a, b mem.Ref, share int) (to mem.Ref, shift int, ok bool) {
	if a == 0 || b == 0 {
		return a, 0, false
	}
	na, nb := q.node(a), q.node(b)
	maxBytes, maxCount := NodeLimits(q.fill())
	if na.plain() || nb.plain() || qlNodeHeader+na.used()+nb.used() > maxBytes/share ||
		na.count()+nb.count() > max(maxCount/share, 1) {
		return a, 0, false
	}
	at, add, k := na.used()-1, nb.used()-ds.LPEmptySize, nb.count()
	if need := qlNodeHeader + na.used() + add; need > q.a.Size(a) {
		to, na = q.move(a, need, at, 0, add) // no slack: nothing says it will grow
	} else {
		to, na = q.splice(a, at, 0, add)
	}
	copy(na.data()[at:], nb.content()[ds.LPHeader:ds.LPHeader+add])
	na.setCount(na.count()+k, false)
	ds.LPFixHeader(na.data(), k)
	q.unlink(b)
	return to, at - ds.LPHeader, true
}

// DeleteRange removes n elements from index start on, which is not negative. O(nodes +
// bytes of the nodes at both ends).
func (q List) DeleteRange(start, n int) {
	n = min(n, q.Len()-start)
	if n <= 0 {
		return
	}
	if start+n == q.Len() { // drop from the end without walking there
		for n > 0 {
			r := q.tail()
			c := q.node(r).count()
			if c > n {
				q.cut(r, ds.LP(q.node(r).content()).Seek(c-n), n)
				return
			}
			q.cut(r, ds.LPHeader, c)
			n -= c
		}
		return
	}
	r, i := q.locate(start)
	for n > 0 {
		nd := q.node(r)
		next, k := nd.next(), min(n, nd.count()-i)
		off := ds.LPHeader
		if i > 0 {
			off = ds.LP(nd.content()).Seek(i)
		}
		if r = q.cut(r, off, k); r != 0 && n == k {
			q.mergeSmall(r, nil)
		}
		r, i, n = next, 0, n-k
	}
}

// locate returns the node of element i and the element's index in it, walking
// from the nearer end.
func (q List) locate(i int) (r mem.Ref, in int) {
	if n := q.Len(); i >= n/2 {
		at := n // index of the first element after r
		for r = q.tail(); ; r = q.node(r).prev() {
			at -= q.node(r).count()
			if at <= i {
				return r, i - at
			}
		}
	}
	for r = q.head(); ; r = q.node(r).next() {
		c := q.node(r).count()
		if i < c {
			return r, i
		}
		i -= c
	}
}

// mergeSmall merges a node that became small with a neighbour. An iterator, if one is
// given, stays at its element.
func (q List) mergeSmall(r mem.Ref, it *Iter) {
	maxBytes, _ := NodeLimits(q.fill())
	n := q.node(r)
	if n.plain() || n.used() > maxBytes/4 {
		return
	}
	for range 2 {
		a, b := q.node(r).prev(), r
		to, shift, ok := q.join(a, b, 2)
		if !ok {
			a, b = r, q.node(r).next()
			if to, shift, ok = q.join(a, b, 2); !ok {
				return
			}
		}
		if it != nil {
			switch it.node {
			case b:
				it.off += shift
				it.node = to
			case a:
				it.node = to
			}
		}
		r = to
	}
}

// Nodes calls yield for each node from head to tail, with the listpack of a packed node
// or the element of a plain one.
func (q List) Nodes(yield func(data []byte, plain bool) bool) {
	for r := q.head(); r != 0; r = q.node(r).next() {
		n := q.node(r)
		if !yield(n.content(), n.plain()) {
			return
		}
	}
}

// AppendPacked adds a whole listpack, already validated, as the last node; an empty one
// adds nothing. This turns a small listpack into a list of one node. fill is
// list-max-listpack-size.
func (q List) AppendPacked(lp []byte, fill int) {
	q.setFill(fill)
	c := ds.LP(lp).Count()
	if c == 0 {
		return
	}
	if ds.LP(lp).HasBorderline() {
		q.PushAll(lp, fill)
		return
	}
	r := q.link(q.tail(), 0, qlNodeHeader+len(lp))
	n := q.node(r)
	n.setUsed(len(lp))
	n.setCount(c, false)
	copy(n.data(), lp)
	q.setLen(q.Len() + c)
}

// PushAll adds the elements of a listpack at the end, one by one.
func (q List) PushAll(lp ds.LP, fill int) {
	var text [20]byte
	for it := lp.Iter(); it.Next(); {
		q.PushTail(it.Elem().Text(text[:]), fill)
	}
}

// AppendPlain adds one element as a plain last node, as a file has it.
func (q List) AppendPlain(elem []byte, fill int) {
	q.setFill(fill)
	q.newPlain(q.tail(), 0, elem)
}

// Single returns the listpack of a list that is one packed node, so that it can become a
// small list.
func (q List) Single() (lp []byte, ok bool) {
	h := q.head()
	if h == 0 || h != q.tail() || q.node(h).plain() {
		return nil, false
	}
	return q.node(h).content(), true
}

// Free frees the nodes and leaves the header of an empty list.
func (q List) Free() {
	for r := q.head(); r != 0; {
		next := q.node(r).next()
		q.changing(r)
		q.a.Free(q.a.Shard, r, mem.Nodes)
		r = next
	}
	clear(q.hdr[:])
}

// MemUsed returns the bytes of memory the nodes hold. O(nodes).
func (q List) MemUsed() int {
	total := 0
	for r := q.head(); r != 0; r = q.node(r).next() {
		total += q.a.Size(r)
	}
	return total
}

// Check walks the list and verifies links, counts and every listpack.
func (q List) Check() error {
	var prev mem.Ref
	nodes, count, resting := 0, 0, 0
	for r := q.head(); r != 0; r = q.node(r).next() {
		n := q.node(r)
		if n.prev() != prev {
			return fmt.Errorf("quicklist node %d: prev %v, want %v", nodes, n.prev(), prev)
		}
		if len(n.stored()) > q.a.Size(r) {
			return fmt.Errorf("quicklist node %d: %d bytes used of %d", nodes, n.used(), q.a.Size(r))
		}
		if n.plain() {
			if n.count() != 1 {
				return fmt.Errorf("quicklist node %d: plain with %d elements", nodes, n.count())
			}
		} else if c, err := ds.LPWalkUntrusted(n.content()); err != nil {
			return fmt.Errorf("quicklist node %d: %w", nodes, err)
		} else if c == 0 || c != n.count() {
			return fmt.Errorf("quicklist node %d: %d elements, says %d", nodes, c, n.count())
		}
		if n.rests() {
			resting++
		}
		nodes++
		count += n.count()
		prev = r
	}
	if resting != q.resting() {
		return fmt.Errorf("quicklist: %d nodes rest, says %d", resting, q.resting())
	}
	if q.tail() != prev || nodes != q.NodeCount() || count != q.Len() {
		return fmt.Errorf("quicklist: tail %v want %v, nodes %d want %d, count %d want %d",
			q.tail(), prev, q.NodeCount(), nodes, q.Len(), count)
	}
	return nil
}
