package json

import (
	"cmp"
	"math"
	"slices"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/module"
)

const maxDocument = math.MaxInt32

// edit replaces a range of a document. A command collects all its edits before it applies them, so the
// positions that its path has found stay valid, and a command that fails changes nothing.
type edit struct {
	start, end int
	comma      bool // a comma goes before text
	text       []byte
	removes    bool // the range is whole members or elements, and a comma next to it must go too
}

func (e *edit) growth() int { return len(e.text) + int(command.BoolInt(e.comma)) - (e.end - e.start) }

// arrange sorts edits, drops repeated ones and those inside the range of another, and extends removals
// to a comma. It also returns how many edits count, and by how much the document grows.
func (d *doc) arrange(edits []edit) (_ []edit, count, growth int) {
	slices.SortStableFunc(edits, func(a, b edit) int { return cmp.Or(a.start-b.start, b.end-a.end) })
	kept := edits[:0]
	for _, e := range edits {
		if len(kept) > 0 {
			switch last := &kept[len(kept)-1]; {
			case e.start < last.end || e.start == last.start:
				continue
			case e.removes && last.removes && e.start == last.end+1:
				last.end, count = e.end, count+1
				continue
			}
		}
		kept, count = append(kept, e), count+1
	}
	for i := range kept {
		e := &kept[i]
		if e.removes && d.at(e.end) == ',' {
			e.end++
		} else if e.removes && d.at(e.start-1) == ',' {
			e.start--
		}
		growth += e.growth()
	}
	return kept, count, growth
}

// appendEdited appends the text from start to end with the edits, which all lie in that range.
func (d *doc) appendEdited(dst []byte, start, end int, edits []edit) []byte {
	for _, e := range edits {
		if dst = d.appendRange(dst, start, e.start); e.comma {
			dst = append(dst, ',')
		}
		dst, start = append(dst, e.text...), e.end
	}
	return d.appendRange(dst, start, end)
}

// editor writes documents, and keeps its buffers from one to the next.
type editor struct {
	consumed func(rest []byte) // if set, cut calls it with the text that it still needs

	text, packed []byte
	chunks       []chunk
	hashes       []uint32 // of the names of chunks
	oldHashes    []uint32
}

// store replaces the value that o is on with a document.
func (ed *editor) store(o *store.Obj, text []byte) {
	if len(text) <= maxFlat {
		copy(o.Reset(flat, len(text)), text)
		return
	}
	v := o.Reset(chunked, module.SizeOf[header]())
	ed.build(o.Arena(), v, text)
}

// build fills the header v with a chunked document.
func (ed *editor) build(a ds.Arena, v, text []byte) {
	clear(v)
	module.As[header](v).Append(a, chunk{})
	r := openRope(a, v)
	ed.cut(&r, text, 0)
	ed.splice(&r, nil, 0, 0)
}

// apply makes arranged edits to the document d that o is on, which then has the given size.
func (ed *editor) apply(o *store.Obj, d *doc, edits []edit, size int) {
	// The table of chunks does not shrink, so a document that has lost most of its text is stored anew.
	if d.chunks == nil || size <= max(maxFlat/2, len(d.chunks)*chunkBytes/8) || edits[0].start == 0 {
		ed.text = d.appendEdited(ed.text[:0], 0, d.size, edits)
		ed.store(o, ed.text)
		return
	}
	// Groups of chunks are rewritten from the last to the first, so the positions of the edits to come stay right.
	for rd := module.ReaderOf(o); len(edits) > 0; *d = openDoc(o) {
		first, last, n := d.lastGroup(edits)
		if n == len(edits)-1 && d.extendsLong(&edits[n]) {
			d.extendLong(rd, last.id, edits[n].text)
		} else {
			ed.text = d.appendEdited(ed.text[:0], first.start, last.end, edits[n:])
			old := &d.chunks[first.id]
			if ed.cut(&d.rope, ed.text, int(old.depth)); first == last && len(ed.chunks) == 1 && ed.chunks[0].low == old.low {
				ed.overwrite(&d.rope, rd, first.id)
			} else {
				ed.splice(&d.rope, rd, first.start, last.end)
			}
		}
		edits = edits[:n]
	}
}

// lastGroup returns the chunks that are rewritten together for the last edit. Edit n is the first in them.
func (d *doc) lastGroup(edits []edit) (first, last place, n int) {
	n = len(edits) - 1
	first, last = d.chunkAt(edits[n].start), d.chunkAt(min(edits[n].end, d.size-1))
	for {
		for n > 0 && edits[n-1].end >= first.start {
			if n--; edits[n].start < first.start {
				first = d.chunkAt(edits[n].start)
			}
		}
		if first.start == 0 || first != last || first.end-first.start > chunkBytes/4 {
			return first, last, n
		}
		before := d.chunkAt(first.start - 1) // a small chunk joins it
		if before.end-before.start > longBytes {
			return first, last, n
		}
		first = before
	}
}

// extendsLong reports whether an edit appends to a long string.
func (d *doc) extendsLong(e *edit) bool {
	p := d.chunkAt(e.start)
	return e.start == e.end && e.start == p.start+int(d.chunks[p.id].long.end)-1
}

// withSlack returns how much to allocate for a growing string, so that it is not copied each time.
func withSlack(n int) int { return n + n/4 }

// extendLong appends to the long string of a chunk.
func (r *rope) extendLong(rd *module.Reader, id chunkID, text []byte) {
	c := &r.chunks[id]
	quote, length := int(c.long.end)-1, int(c.length)+len(text)
	if length > r.arena.Size(c.ref) {
		ref := r.Alloc(r.arena, withSlack(length))
		copy(r.arena.At(ref, length), c.text(r.arena))
		r.Release(r.arena, rd, c.ref)
		c.ref = ref
	}
	rd.Changing(r.arena, c.ref, quote, length-quote)
	b := r.arena.At(c.ref, length)
	copy(b[quote+len(text):], b[quote:])
	copy(b[quote:], text)
	c.length, c.stored = uint32(length), uint32(length)
	c.long.end += uint32(len(text))
	c.long.bytes += uint32(contentBytes(text))
	r.changed(id)
}

// cut stores text, which begins at the given depth, and sets ed.chunks and ed.hashes.
func (ed *editor) cut(r *rope, text []byte, depth int) {
	ed.chunks, ed.hashes = ed.chunks[:0], ed.hashes[:0]
	for len(text) > 0 {
		var c chunk
		ed.hashes = c.cut(ed.hashes, text, depth)
		stored := text[:c.length]
		if c.long.end == 0 {
			ed.packed = pack(ed.packed[:0], stored)
			stored = ed.packed
		}
		c.ref, c.stored = r.Store(r.arena, stored), uint32(len(stored))
		ed.chunks, text, depth = append(ed.chunks, c), text[c.length:], int(c.endDepth)
		if ed.consumed != nil {
			ed.consumed(text)
		}
	}
}

// splice puts ed.chunks in the place of the chunks from position start to end.
func (ed *editor) splice(r *rope, rd *module.Reader, start, end int) {
	rest, after := r.split(r.root, end)
	before, old := r.split(rest, start)
	r.each(old, func(id chunkID) {
		r.unindex(id, ed.hashesOf(r, id))
		r.free(rd, id)
	})
	for _, c := range ed.chunks {
		before = r.join(before, r.add(c))
	}
	r.root = r.join(before, after)
	r.reserveNames(len(ed.hashes))
	hashes := ed.hashes
	for _, c := range ed.chunks {
		p := r.placeAt(start)
		r.chunks[p.id].container = r.containerOf(p)
		r.index(p.id, hashes[:c.names])
		start, hashes = p.end, hashes[c.names:]
	}
}

// overwrite is splice for the usual case: one chunk replaces another of the same container, with mostly the same names.
func (ed *editor) overwrite(r *rope, rd *module.Reader, id chunkID) {
	gone, added := ed.hashesOf(r, id), ed.hashes
	for len(gone) > 0 && len(added) > 0 && gone[0] == added[0] {
		gone, added = gone[1:], added[1:]
	}
	for len(gone) > 0 && len(added) > 0 && gone[len(gone)-1] == added[len(added)-1] {
		gone, added = gone[:len(gone)-1], added[:len(added)-1]
	}
	r.unindex(id, gone)
	r.reserveNames(len(added))
	r.index(id, added)
	old, c := &r.chunks[id], ed.chunks[0]
	r.Release(r.arena, rd, old.ref)
	c.container, c.links = old.container, old.links
	*old = c
	r.changed(id)
}

// hashesOf returns the hashes of a chunk's names, in a list that is valid until the next call.
func (ed *editor) hashesOf(r *rope, id chunkID) []uint32 {
	c := r.chunks[id]
	if c.names == 0 {
		return nil
	}
	ed.oldHashes = c.summarise(ed.oldHashes[:0], c.text(r.arena), int(c.depth), int(c.length))
	return ed.oldHashes
}
