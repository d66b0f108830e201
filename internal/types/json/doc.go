package json

import (
	"bytes"
	"iter"
	"math"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
)

// doc reads a document. It is valid until the document changes.
type doc struct {
	rope     // its chunks are nil if text is the whole document
	size     int
	text     []byte     // of the chunk that was read last
	base     int        // its position
	long     longString // in it
	found    place      // the chunk that was looked up last
	unpacked bool       // text is a copy
	// effort counts the bytes that were scanned or unpacked.
	effort int
}

// node is a value in a document. The zero node is the root.
type node struct {
	member int // where its name begins; start if it has none
	start  int
	depth  int
}

func flatDoc(text []byte) doc { return doc{text: text, size: len(text)} }

func openDoc(o *store.Obj) doc {
	if o.Layout() == flat {
		return flatDoc(o.Bytes())
	}
	return chunkedDoc(o.Arena(), o.Bytes())
}

func chunkedDoc(a ds.Arena, v []byte) doc {
	r := openRope(a, v)
	return doc{rope: r, size: r.subtreeBytes(r.root)}
}

// chunkAt returns the chunk that has a position.
func (d *doc) chunkAt(pos int) place {
	if pos < d.found.start || pos >= d.found.end {
		d.found = d.placeAt(pos)
	}
	return d.found
}

// from returns the text from a position to the end of its chunk.
func (d *doc) from(pos int) []byte {
	if uint(pos-d.base) >= uint(len(d.text)) {
		d.load(pos)
	}
	return d.text[pos-d.base:]
}

func (d *doc) load(pos int) {
	p := d.chunkAt(pos)
	c := &d.chunks[p.id]
	d.text, d.base, d.long = c.text(d.arena), p.start, c.long
	if d.unpacked = c.stored < c.length; d.unpacked {
		d.effort += 2 * len(d.text)
	}
}

// longIn returns where the long string begins and ends in the text that from has just returned for pos. The start is
// negative if there is none.
func (d *doc) longIn(pos int) (start, end int) {
	if d.long.end == 0 {
		return -1, 0
	}
	return d.base + int(d.long.start) - pos, d.base + int(d.long.end) - pos
}

// stringBytes returns the length of a string's content.
func (d *doc) stringBytes(n node) int {
	b := d.from(n.start)
	if start, _ := d.longIn(n.start); start == 0 {
		return int(d.long.bytes)
	}
	return contentBytes(b[1 : stringEnd(b, 0)-1])
}

func (d *doc) at(pos int) byte  { return d.from(pos)[0] }
func (d *doc) kind(n node) kind { return kindOf(d.at(n.start)) }

// empty reports whether an array or object has nothing in it.
func (d *doc) empty(n node) bool { return isCloser(d.at(n.start + 1)) }

// appendRange appends the text from start to end.
func (d *doc) appendRange(dst []byte, start, end int) []byte {
	for start < end {
		b := d.from(start)
		b = b[:min(len(b), end-start)]
		dst, start = append(dst, b...), start+len(b)
	}
	return dst
}

// value returns the text of a value, which the caller must not change.
func (d *doc) value(n node) []byte {
	end := d.end(n)
	if b := d.from(n.start); len(b) >= end-n.start {
		return b[:end-n.start]
	}
	return d.appendRange(make([]byte, 0, end-n.start), n.start, end)
}

// detach returns text that was just read in a form that does not keep a whole unpacked chunk in memory.
func (d *doc) detach(text []byte) []byte {
	if d.unpacked && len(text) < chunkBytes/2 {
		return bytes.Clone(text)
	}
	return text
}

// name returns the name of a member, in quotes.
func (d *doc) name(n node) []byte { return d.from(n.member)[:n.start-1-n.member] }

// end returns the position after a value.
func (d *doc) end(n node) int {
	if n.depth == 0 {
		return d.size
	}
	end, _ := d.seek(n.start, n.depth, n.depth, 1)
	return end
}

// seek scans from pos, which has the given depth, within a container whose members have the depth level.
// It returns the position of the container's nth comma from there, or of its closing bracket if that comes
// first, and the number of its commas up to and including that position.
func (d *doc) seek(pos, depth, level, n int) (at, commas int) {
	for {
		b := d.from(pos)
		long, longEnd := d.longIn(pos)
		for i := 0; i < len(b); i++ {
			switch b[i] {
			case '"':
				if i == long {
					i = longEnd - 1
				} else {
					i = stringEnd(b, i) - 1
				}
			case '[', '{':
				depth++
			case ']', '}':
				if depth--; depth < level {
					d.effort += i
					return pos + i, commas
				}
			case ',':
				if depth == level {
					if commas++; commas == n {
						d.effort += i
						return pos + i, n
					}
				}
			}
		}
		left := n - commas
		d.found, d.effort = d.skip(d.root, 0, pos+len(b), level, &left), d.effort+len(b)
		c := &d.chunks[d.found.id]
		if int(c.low) == level && int(c.commas) == left && int(c.endDepth) == level { // no need to unpack it
			return d.found.end - 1, n
		}
		pos, depth, commas = d.found.start, int(c.depth), n-left
	}
}

// count returns the number of values in an array or object, and the position of its closing bracket.
func (d *doc) count(n node) (count, closer int) {
	if d.empty(n) {
		return 0, n.start + 1
	}
	closer, commas := d.seek(n.start+1, n.depth+1, n.depth+1, math.MaxInt)
	return commas + 1, closer
}

// element returns element i, which is not negative, of an array.
func (d *doc) element(array node, i int) (_ node, ok bool) {
	pos, level := array.start+1, array.depth+1
	if i > 0 {
		comma, commas := d.seek(pos, level, level, i)
		return node{comma + 1, comma + 1, level}, commas == i
	}
	return node{pos, pos, level}, !d.empty(array)
}

// next returns the value after n in its array or object.
func (d *doc) next(n node) (_ node, ok bool) {
	end, commas := d.seek(n.start, n.depth, n.depth, 1)
	if commas == 0 {
		return node{}, false
	}
	return d.child(end+1, n.depth, n.member != n.start), true
}

func (d *doc) child(pos, level int, named bool) node {
	if named {
		return node{pos, pos + stringEnd(d.from(pos), 0) + 1, level}
	}
	return node{pos, pos, level}
}

// children yields the values in an array or object, and nothing for a scalar.
func (d *doc) children(parent node) iter.Seq[node] {
	return func(yield func(node) bool) {
		k := d.kind(parent)
		if k < kindArray || d.empty(parent) {
			return
		}
		for n, ok := d.child(parent.start+1, parent.depth+1, k == kindObject), true; ok && yield(n); {
			n, ok = d.next(n)
		}
	}
}

// member returns the member of an object that has a name, which is given in quotes.
func (d *doc) member(object node, name []byte) (_ node, ok bool) {
	level := object.depth + 1
	found, ok, closed := d.memberInChunk(object.start+1, level, level, name)
	if ok || closed {
		return found, ok
	}
	p := d.firstDownTo(level, d.base+len(d.text))
	if c := &d.chunks[p.id]; int(c.low) == level {
		for id := range d.withName(c.container, name) {
			d.found = d.placeOf(id)
			if found, ok, _ = d.memberInChunk(d.found.start, int(d.chunks[id].depth), level, name); ok {
				return found, true
			}
		}
		p = d.firstDownTo(level-1, p.end)
	}
	d.found = p
	found, ok, _ = d.memberInChunk(p.start, int(d.chunks[p.id].depth), level, name)
	return found, ok
}

// memberInChunk looks for a member from pos to the end of its chunk. depth and level are as in seek. closed says that
// the object has ended.
func (d *doc) memberInChunk(pos, depth, level int, name []byte) (_ node, ok, closed bool) {
	b, i := d.from(pos), 0
	long, longEnd := d.longIn(pos)
	for ; i < len(b) && depth >= level; i++ {
		switch b[i] {
		case '"':
			end := longEnd
			if i != long {
				end = stringEnd(b, i)
			}
			if depth == level && b[end] == ':' && b[end-2] == name[len(name)-2] && bytes.Equal(b[i:end], name) {
				d.effort += i
				return node{pos + i, pos + end + 1, level}, true, false
			}
			i = end - 1
		case '[', '{':
			depth++
		case ']', '}':
			depth--
		}
	}
	d.effort += i
	return node{}, false, depth < level
}
