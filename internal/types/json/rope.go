package json

import (
	"fmt"
	"math"
	"math/rand/v2"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/types/module"
)

// header is the inline value of a document that is cut into chunks. Entry 0 of its Blocks is no chunk: it
// owns the index of names.
type header struct {
	module.Blocks[chunk]
	lastContainer    uint64
	root             chunkID
	unused           chunkID // the first unused entry; parent leads to the next
	names, nameSlots uint32  // of the index
}

// chunkID is the number of a chunk's entry, which stays the same while the chunk exists. 0 means none.
type chunkID uint32

// links is a chunk's place in its rope.
type links struct {
	left, right, parent chunkID
	priority            uint32
	subtree             summary
}

// rope keeps the chunks of a document in the order of their text. It is a treap: a binary tree that is balanced
// by random priorities, with the highest at the root. Each chunk has the summary of its subtree, so it takes
// O(log N) to find a position, the nth comma of a container or its end, and to replace a chunk.
type rope struct {
	*header
	arena  ds.Arena
	chunks []chunk // by chunkID
}

// place is a chunk and its range in the document.
type place struct {
	id         chunkID
	start, end int
}

func openRope(a ds.Arena, v []byte) rope {
	h := module.As[header](v)
	return rope{h, a, h.All(a)}
}

func (r *rope) subtreeBytes(id chunkID) int { return int(r.chunks[id].subtree.length) }

// placeIn returns the place of a chunk whose subtree begins at position base.
func (r *rope) placeIn(id chunkID, base int) place {
	c := &r.chunks[id]
	start := base + r.subtreeBytes(c.left)
	return place{id, start, start + int(c.length)}
}

// placeAt returns the chunk that has a position.
func (r *rope) placeAt(pos int) place {
	for id, base := r.root, 0; id != 0; {
		switch p := r.placeIn(id, base); {
		case pos < p.start:
			id = r.chunks[id].left
		case pos >= p.end:
			id, base = r.chunks[id].right, p.end
		default:
			return p
		}
	}
	panic(fmt.Sprintf("json: position %d in a document of %d bytes", pos, r.subtreeBytes(r.root)))
}

func (r *rope) placeOf(id chunkID) place {
	base := 0
	for child, parent := id, r.chunks[id].parent; child != r.root; child, parent = parent, r.chunks[parent].parent {
		if r.chunks[parent].right == child {
			base += r.subtreeBytes(parent) - r.subtreeBytes(child)
		}
	}
	return r.placeIn(id, base)
}

// each visits the chunks of a subtree in order. visit may free its chunk.
func (r *rope) each(id chunkID, visit func(chunkID)) {
	for id != 0 {
		right := r.chunks[id].right
		r.each(r.chunks[id].left, visit)
		visit(id)
		id = right
	}
}

// skip returns the first chunk from position from on that a scan cannot skip (summary.skips). It searches the
// subtree of id, which begins at base.
func (r *rope) skip(id chunkID, base, from, level int, commas *int) place {
	for id != 0 && (base < from || !r.chunks[id].subtree.skips(level, commas)) {
		c, p := &r.chunks[id], r.placeIn(id, base)
		if p.start > from {
			if found := r.skip(c.left, base, from, level, commas); found.id != 0 {
				return found
			}
		}
		if p.start >= from && !c.skips(level, commas) {
			return p
		}
		id, base = c.right, p.end
	}
	return place{}
}

// firstDownTo returns the first chunk from position from on whose least depth is at most low.
func (r *rope) firstDownTo(low, from int) place {
	commas := math.MaxInt
	return r.skip(r.root, 0, from, low+1, &commas)
}

// lastDownTo returns the last chunk before position end whose least depth is at most low. id and base are as in skip.
func (r *rope) lastDownTo(id chunkID, base, low, end int) chunkID {
	for ; id != 0 && int(r.chunks[id].subtree.low) <= low; id = r.chunks[id].left {
		if c, p := &r.chunks[id], r.placeIn(id, base); p.end <= end {
			if found := r.lastDownTo(c.right, p.end, low, end); found != 0 {
				return found
			} else if int(c.low) <= low {
				return id
			}
		}
	}
	return 0
}

// containerOf returns the container of a new chunk. The chunks before it must have theirs. Two chunks with the same
// least depth have the same container, unless the depth is less somewhere between them.
func (r *rope) containerOf(p place) uint64 {
	low := r.chunks[p.id].low
	if id := r.lastDownTo(r.root, 0, int(low), p.start); id != 0 && r.chunks[id].low == low {
		return r.chunks[id].container
	}
	for {
		if p = r.firstDownTo(int(low), p.end); p.id == 0 || r.chunks[p.id].low < low {
			r.lastContainer++
			return r.lastContainer
		} else if known := r.chunks[p.id].container; known != 0 {
			return known
		}
	}
}

// link gives a chunk its children, and returns it.
func (r *rope) link(id, left, right chunkID) chunkID {
	c, a, b := &r.chunks[id], &r.chunks[left], &r.chunks[right]
	c.left, c.right, c.subtree = left, right, a.subtree.plus(c.summary).plus(b.subtree)
	a.parent, b.parent = id, id
	return id
}

// changed updates the summaries above a chunk.
func (r *rope) changed(id chunkID) {
	for r.link(id, r.chunks[id].left, r.chunks[id].right) != r.root {
		id = r.chunks[id].parent
	}
}

// split divides a subtree at a position between two chunks.
func (r *rope) split(id chunkID, pos int) (before, after chunkID) {
	if id == 0 {
		return 0, 0
	}
	c, p := &r.chunks[id], r.placeIn(id, 0)
	if pos <= p.start {
		before, after = r.split(c.left, pos)
		return before, r.link(id, after, c.right)
	}
	before, after = r.split(c.right, pos-p.end)
	return r.link(id, c.left, before), after
}

// join is the reverse of split.
func (r *rope) join(before, after chunkID) chunkID {
	switch a, b := &r.chunks[before], &r.chunks[after]; {
	case before == 0 || after == 0:
		return before + after
	case a.priority > b.priority:
		return r.link(before, a.left, r.join(a.right, after))
	default:
		return r.link(after, r.join(before, b.left), b.right)
	}
}

// add gives a chunk an entry, and returns it as a subtree of its own.
func (r *rope) add(c chunk) chunkID {
	id := r.unused
	if id == 0 {
		r.Append(r.arena, chunk{})
		id, r.chunks = chunkID(r.Len()-1), r.All(r.arena)
	}
	c.links = links{priority: rand.Uint32(), subtree: c.summary}
	r.unused, r.chunks[id] = r.chunks[id].parent, c
	return id
}

// free is the reverse of add, and also frees the chunk's text.
func (r *rope) free(rd *module.Reader, id chunkID) {
	r.Release(r.arena, rd, r.chunks[id].ref)
	r.chunks[id], r.unused = chunk{links: links{parent: r.unused}}, id
}
