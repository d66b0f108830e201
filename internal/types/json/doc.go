package json

import (
	"bytes"
	"iter"
	"math"
	"sort"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/module"
)

// header is the inline value of a document that is cut into chunks.
type header = module.Blocks[chunk]

// chunk is a part of a document's text. Each but the last ends with a comma between two values, so no
// name or scalar is split, and a name is in the chunk in which its value begins.
//
// The depth of a position is the number of arrays and objects that are open there. A chunk whose least
// depth is above that of a container's members has nothing of interest for a scan of the container. If
// it is equal, commas and names say whether the scan must look inside.
type chunk struct {
	ref    mem.Ref
	start  uint32 // position in the document
	length uint32 // of its text
	stored uint32 // bytes in ref; fewer than length if it has packed numbers (pack.go)
	commas uint32 // at the depth low
	depth  uint16 // at its start
	low    uint16 // the least depth anywhere in it
	names  nameFilter
}

// nameFilter is a Bloom filter of the member names at the depth low.
type nameFilter [16]uint32

func (f *nameFilter) add(hash uint64) {
	f[hash&15] |= 1<<(hash>>4&31) | 1<<(hash>>9&31)
}

func (f *nameFilter) mayHave(hash uint64) bool {
	bits := uint32(1)<<(hash>>4&31) | 1<<(hash>>9&31)
	return f[hash&15]&bits == bits
}

func (c *chunk) end() int { return int(c.start + c.length) }

// doc reads a document. It is valid until the document changes.
type doc struct {
	arena  ds.Arena
	chunks []chunk // nil if text is the whole document
	size   int
	text   []byte // of the chunk that was read last
	base   int    // its position
	found  int    // the chunk that was looked up last
	// effort counts the bytes that were scanned or unpacked, and the chunks that were skipped.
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
	chunks := module.As[header](v).All(a)
	return doc{arena: a, chunks: chunks, size: chunks[len(chunks)-1].end()}
}

// chunkAt returns the number of the chunk that has a position.
func (d *doc) chunkAt(pos int) int {
	for i := d.found; i < min(d.found+2, len(d.chunks)); i++ {
		if c := &d.chunks[i]; int(c.start) <= pos && pos < c.end() {
			d.found = i
			return i
		}
	}
	d.found = sort.Search(len(d.chunks), func(i int) bool { return d.chunks[i].end() > pos })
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
	c := &d.chunks[d.chunkAt(pos)]
	if d.text, d.base = d.arena.At(c.ref, int(c.stored)), int(c.start); c.stored < c.length {
		d.text = unpack(make([]byte, 0, c.length), d.text)
		d.effort += 2 * len(d.text)
	}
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
		if d.chunks != nil {
			for i := d.chunkAt(pos); pos == int(d.chunks[i].start); i++ {
				c := &d.chunks[i]
				if int(c.low) < level {
					break
				}
				if int(c.low) == level {
					if commas+int(c.commas) == n && int(d.chunks[i+1].depth) == level {
						return c.end() - 1, n
					} else if commas+int(c.commas) >= n {
						break
					}
					commas += int(c.commas)
				}
				pos, depth, d.found = c.end(), int(d.chunks[i+1].depth), i+1
				d.effort++
			}
		}
		b := d.from(pos)
		for i := 0; i < len(b); i++ {
			switch b[i] {
			case '"':
				i = stringEnd(b, i) - 1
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
		pos, d.effort = pos+len(b), d.effort+len(b)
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
	if d.empty(object) {
		return node{}, false
	}
	var hash uint64
	if d.chunks != nil {
		hash = ds.Hash(name)
	}
	for pos, level := object.start+1, object.depth+1; ; {
		depth := level
		if i := d.chunkWithout(pos, level, hash); i >= 0 {
			for i++; int(d.chunks[i].low) > level || int(d.chunks[i].low) == level && !d.chunks[i].names.mayHave(hash); {
				i, d.effort = i+1, d.effort+1
			}
			if pos, depth, d.found = int(d.chunks[i].start), int(d.chunks[i].depth), i; depth == level {
				continue
			}
		} else if bytes.HasPrefix(d.from(pos), name) {
			return node{pos, pos + len(name) + 1, level}, true
		}
		end, commas := d.seek(pos, depth, level, 1)
		if commas == 0 {
			return node{}, false
		}
		pos = end + 1
	}
}

// chunkWithout returns the number of the chunk at pos if that neither ends the object whose members have
// the depth level, nor has a member with the hash. Otherwise it returns -1.
func (d *doc) chunkWithout(pos, level int, hash uint64) int {
	if d.chunks != nil {
		if i := d.chunkAt(pos); int(d.chunks[i].low) == level && !d.chunks[i].names.mayHave(hash) {
			return i
		}
	}
	return -1
}
