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

const (
	maxFlat     = 4 << 10 // a longer document is cut into chunks
	chunkBytes  = 2 << 10 // the usual length of a chunk
	maxDocument = math.MaxInt32
)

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
}

// room bounds the memory that n bytes of text take.
func room(n int) int64 { return int64(n + n/4 + 4*maxFlat) }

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
	h := module.As[header](v)
	h.Splice(a, nil, 0, 0, ed.cut(a, h, text, 0)...)
	renumber(h.All(a), 0)
}

// apply makes arranged edits to the document d that o is on, which then has the given size.
func (ed *editor) apply(o *store.Obj, d *doc, edits []edit, size int) {
	if d.chunks == nil || size <= maxFlat/2 || edits[0].start == 0 {
		ed.text = d.appendEdited(ed.text[:0], 0, d.size, edits)
		ed.store(o, ed.text)
		return
	}
	// Groups of chunks are rewritten from the last to the first, so d stays right for those to come.
	a, h, rd := d.arena, module.As[header](o.Bytes()), module.ReaderOf(o)
	first := 0
	for len(edits) > 0 {
		n := len(edits) - 1
		last := d.chunkAt(min(edits[n].end, d.size-1))
		for first = d.chunkAt(edits[n].start); ; {
			for n > 0 && edits[n-1].end >= int(d.chunks[first].start) {
				n--
				first = min(first, d.chunkAt(edits[n].start))
			}
			if first == 0 || first < last || d.chunks[first].length > chunkBytes/4 || d.chunks[first-1].length > 2*chunkBytes {
				break
			}
			first-- // a small chunk joins the one before it
		}
		ed.text = d.appendEdited(ed.text[:0], int(d.chunks[first].start), d.chunks[last].end(), edits[n:])
		h.Splice(a, rd, first, last+1-first, ed.cut(a, h, ed.text, int(d.chunks[first].depth))...)
		*d, edits = doc{arena: a, chunks: h.All(a)[:first], size: d.size}, edits[:n]
	}
	renumber(h.All(a), first)
}

// renumber sets the positions of the chunks from number first on.
func renumber(chunks []chunk, first int) {
	var pos uint32
	if first > 0 {
		pos = uint32(chunks[first-1].end())
	}
	for i := first; i < len(chunks); i++ {
		chunks[i].start = pos
		pos += chunks[i].length
	}
}

// cut stores text, which begins at the given depth, in new chunks.
func (ed *editor) cut(a ds.Arena, h *header, text []byte, depth int) []chunk {
	ed.chunks = ed.chunks[:0]
	for len(text) > 0 {
		var c chunk
		limit := chunkBytes
		if len(text) < chunkBytes*3/2 {
			limit = len(text)
		}
		depth = c.summarise(text, depth, limit)
		ed.packed = pack(ed.packed[:0], text[:c.length])
		c.ref, c.stored = h.Store(a, ed.packed), uint32(len(ed.packed))
		ed.chunks, text = append(ed.chunks, c), text[c.length:]
		if ed.consumed != nil {
			ed.consumed(text)
		}
	}
	return ed.chunks
}

// summarise makes c describe the start of text up to the first comma from position limit on. A very long
// string gets a chunk of its own, so that changes next to it do not copy it. It returns the depth at the end.
func (c *chunk) summarise(text []byte, depth, limit int) int {
	*c = chunk{depth: uint16(depth), low: uint16(depth), length: uint32(len(text))}
	startDepth, comma := depth, 0
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			end := stringEnd(text, i)
			if end-i > 2*chunkBytes && comma > 0 {
				return c.summarise(text, startDepth, comma)
			}
			if depth == int(c.low) && end < len(text) && text[end] == ':' {
				c.names.add(ds.Hash(text[i:end]))
			}
			i = end - 1
		case '[', '{':
			depth++
		case ']', '}':
			if depth--; depth < int(c.low) {
				c.low, c.commas, c.names = uint16(depth), 0, nameFilter{}
			}
		case ',':
			if comma = i; depth == int(c.low) {
				c.commas++
			}
			if i >= limit {
				c.length = uint32(i + 1)
				return depth
			}
		}
	}
	return depth
}
