package json

import "bytes"

// An allocation cannot fail, so a write first claims the memory that it may need. This file has the estimates.

// spareBytes covers the rounding of small allocations. A command claims it once.
const spareBytes = 4 * maxFlat

// textRoom bounds the memory that n bytes of text take, without the index of names.
func textRoom(n int) int { return n + n/4 }

// mostNames bounds the number of names in text.
func mostNames(text []byte) int { return bytes.Count(text, []byte{':'}) }

// documentRoom bounds the memory that a new document takes.
func documentRoom(text []byte) int {
	if len(text) <= maxFlat {
		return textRoom(len(text))
	}
	names := mostNames(text)
	if names*nameSlotBytes > 1<<20 { // the names of small objects are not indexed, so this may be far too much
		var c chunk
		var hashes []uint32
		names = 0
		for rest := text; len(rest) > 0; rest = rest[c.length:] {
			hashes = c.cut(hashes[:0], rest, int(c.endDepth))
			names += len(hashes)
		}
	}
	return textRoom(len(text)) + names*nameSlotBytes
}

// editRoom bounds the memory that arranged edits take.
func (d *doc) editRoom(edits []edit, growth int) int {
	// When a chunk is rewritten, its packed numbers may become text, and its names may enter the index.
	rewritten, names, copied := min(d.size, len(edits)*2*chunkBytes), 0, 0
	for i := range edits {
		if names += mostNames(edits[i].text); d.chunks != nil {
			copied += d.copiedBytes(&edits[i])
		}
	}
	return textRoom(rewritten+min(copied, 2*d.size)) + d.growthRoom(max(growth, 0), names+rewritten/len(`"ab":1,`))
}

// copiedBytes returns how much an edit allocates to copy long strings.
func (d *doc) copiedBytes(e *edit) (n int) {
	first, last := d.chunkAt(e.start), d.chunkAt(min(e.end, d.size-1))
	c := &d.chunks[first.id]
	if need := int(c.length) + len(e.text); d.extendsLong(e) {
		if need <= d.arena.Size(c.ref) {
			return 0
		}
		return withSlack(need)
	}
	if first.start+int(c.long.end) <= e.start {
		n += int(c.long.end)
	}
	if long := d.chunks[last.id].long; last.start+int(long.start) >= e.end {
		n += int(long.end)
	}
	return n
}

// growthRoom bounds the memory that a document takes for more text with some names, which may make its tables grow.
func (d *doc) growthRoom(n, names int) int {
	if d.chunks == nil {
		return textRoom(n) + names*nameSlotBytes
	}
	room := textRoom(n) + d.GrowthBytes(d.arena, 2+2*n/chunkBytes)
	if !d.namesFit(names) {
		room += (int(d.names) + names) * nameSlotBytes
	}
	return room
}
