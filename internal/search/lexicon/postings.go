package lexicon

import (
	"encoding/binary"
	"math"
	"unsafe"

	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/search/offheap"
	"github.com/skeindb/skein/internal/types/module"
)

// A Posting says that a document has a term, how often, and in which fields.
type Posting struct {
	Doc          uint32
	Freq, Fields uint16
}

// End is the Doc of a Cursor that has passed the last posting.
const End = math.MaxUint32

// A run is a sequence of postings, each of one to three varints:
//
//	| (Doc - previous Doc) << 1 + more | Fields << 3 + min(Freq, 7) | Freq |
//
// The second is there if more is 1; otherwise Freq and Fields are 1. The third is there if Freq is 7 or more.
// A run is short enough to be rewritten for each change.
const maxRunBytes, maxInlineBytes, maxPostingBytes = 192, 96, 11

func appendPosting(run []byte, previous uint32, p Posting) []byte {
	gap := uint64(p.Doc-previous) << 1
	if p.Freq == 1 && p.Fields == 1 {
		return binary.AppendUvarint(run, gap)
	}
	run = binary.AppendUvarint(binary.AppendUvarint(run, gap|1), uint64(p.Fields)<<3|uint64(min(p.Freq, 7)))
	if p.Freq >= 7 {
		run = binary.AppendUvarint(run, uint64(p.Freq))
	}
	return run
}

// Uvarint reads the varint at b[i:], which must be valid, and returns where it ends. It is small enough to be inlined.
func Uvarint(b []byte, i int) (v uint64, end int) {
	for shift := uint(0); ; shift += 7 {
		c := b[i]
		v |= uint64(c&0x7f) << (shift & 63)
		if i++; c < 0x80 {
			return v, i
		}
	}
}

// A Cursor reads one run. It is valid until the term changes.
type Cursor struct {
	Posting
	run        []byte
	start, end int    // of Posting in run
	previous   uint32 // the document before Posting
	last       uint32 // later documents are in other runs
}

// Advance moves forward to the first posting that is not before doc. It returns false if that takes a new Seek.
func (c *Cursor) Advance(doc uint32) bool {
	if doc > c.last {
		return false
	}
	if doc > c.Doc {
		c.scan(doc)
	}
	return true
}

// AppendBefore appends the postings from the cursor on that are before doc, as far as the run goes. It
// returns false if a new Seek is needed for the others.
func (c *Cursor) AppendBefore(dst []Posting, doc uint32) (_ []Posting, ok bool) {
	if c.Doc < doc {
		dst = c.collect(append(dst, c.Posting), doc)
	}
	return dst, doc <= c.last
}

// scan moves on to the first later posting that is not before doc. Of the usual postings between, it reads only the gaps.
func (c *Cursor) scan(doc uint32) {
	run, i, at := c.run, c.end, c.Doc
	for i+4 <= len(run) {
		w := binary.LittleEndian.Uint32(run[i : i+4])
		long, more := w>>7&1, w&1
		details, next := w>>((8+8*long)&31)&-more, at+(w&0x7f|w>>1&0x3f80&-long)>>1
		if w>>15&long != 0 || details&0x87 >= 7 {
			break
		}
		end := i + int(1+long+more)
		if next >= doc {
			details = details&0xff | usualDetails&(more-1)
			c.Posting, c.previous, c.start, c.end = Posting{next, uint16(details & 7), uint16(details >> 3)}, at, i, end
			return
		}
		at, i = next, end
	}
	c.Doc, c.end = at, i
	c.collect(nil, doc)
}

// collect is scan for postings of any form. It appends those between to passed, unless that is nil.
func (c *Cursor) collect(passed []Posting, doc uint32) []Posting {
	run, i, at := c.run, c.end, c.Doc
	for i < len(run) {
		// Nearly all postings have a gap of one or two bytes and details of at most one. Those are decoded
		// without branches, which would be unpredictable.
		w := uint32(math.MaxUint32)
		if i+4 <= len(run) {
			w = binary.LittleEndian.Uint32(run[i:])
		}
		long, more := w>>7&1, w&1
		details := (w>>(8+8*long)&0xff^usualDetails)&-more ^ usualDetails
		p, end := Posting{(w&0x7f | w>>1&0x3f80&-long) >> 1, uint16(details & 7), uint16(details >> 3)}, i+int(1+long+more)
		if w>>15&long|details>>7 != 0 || p.Freq == 7 {
			p, end = readPosting(run, i)
		}
		if p.Doc += at; p.Doc >= doc {
			c.Posting, c.previous, c.start, c.end = p, at, i, end
			return passed
		}
		if at, i = p.Doc, end; passed != nil {
			passed = append(passed, p)
		}
	}
	c.Doc, c.previous, c.start, c.end = End, at, i, i
	return passed
}

const usualDetails = 1<<3 | 1

// readPosting decodes any posting. Its Doc is relative to the previous one.
func readPosting(run []byte, i int) (_ Posting, end int) {
	gap, end := Uvarint(run, i)
	details := uint64(usualDetails)
	if gap&1 != 0 {
		details, end = Uvarint(run, end)
	}
	freq := details & 7
	if freq == 7 {
		freq, end = Uvarint(run, end)
	}
	return Posting{uint32(gap >> 1), uint16(freq), uint16(details >> 3)}, end
}

// A chunk is a run of a long list. It is never empty.
type chunk struct {
	ref        mem.Ref
	last, size uint32 // last is its highest document
}

func chunksBefore(doc uint32) func(chunk) bool { return func(c chunk) bool { return c.last < doc } }

func (l *Lexicon) chunks(t *term) *offheap.Sorted[chunk] {
	_, list, _ := l.parts(t)
	return module.As[offheap.Sorted[chunk]](list)
}

func (l *Lexicon) run(c *chunk) []byte { return l.Arena.Heap.At(c.ref, int(c.size)) }

// Seek returns a cursor at the first posting of a term that is not before doc.
func (l *Lexicon) Seek(id, doc uint32) Cursor {
	c := Cursor{last: End}
	if t := l.terms.At(id); t.flags&chunked == 0 {
		_, c.run, _ = l.parts(t)
	} else if rest := offheap.From(l.Arena, l.chunks(t), chunksBefore(doc)); len(rest) > 0 {
		c.run, c.last = l.run(&rest[0]), rest[0].last
		after := rest[min(1, len(rest)-1)] // which most callers go on to
		at := uintptr(unsafe.Pointer(&l.run(&after)[0]))
		mem.Prefetch([]uintptr{at, at + 64, at + 128})
	}
	c.scan(doc)
	return c
}

type runBuffer [maxRunBytes + 2*maxPostingBytes]byte

// with returns a copy of run with p.
func (b *runBuffer) with(run []byte, p Posting) []byte {
	c := Cursor{run: run}
	c.scan(p.Doc)
	return c.appendRest(appendPosting(append(b[:0], run[:c.start]...), c.previous, p), p.Doc)
}

// without returns a copy of run without a document that it has, and the document before that one.
func (b *runBuffer) without(run []byte, doc uint32) (_ []byte, previous uint32) {
	c := Cursor{run: run}
	if c.scan(doc); c.Doc != doc {
		panic("lexicon: deleting a posting that is not in the list")
	}
	out, previous := append(b[:0], run[:c.start]...), c.previous
	c.scan(doc + 1)
	return c.appendRest(out, previous), previous
}

// appendRest appends the postings from the cursor on to a run that ends with the document previous.
func (c *Cursor) appendRest(run []byte, previous uint32) []byte {
	if c.Doc == End {
		return run
	}
	return append(appendPosting(run, previous, c.Posting), c.run[c.end:]...)
}

func (l *Lexicon) setList(t *term, list []byte) {
	_, old, offset := l.parts(t)
	t.setRef(l.Arena.Rewrite(t.ref(), offset+len(old), offset, list))
	t.listBytes = uint16(len(list))
}

// setRun replaces a chunk's bytes from an offset on.
func (l *Lexicon) setRun(c *chunk, offset int, tail []byte) {
	c.ref, c.size = l.Arena.Rewrite(c.ref, int(c.size), offset, tail), uint32(offset+len(tail))
}

func (l *Lexicon) addChunk(chunks *offheap.Sorted[chunk], run []byte, last uint32) {
	offheap.Insert(l.Arena, chunks, chunk{l.Arena.Store(run), last, uint32(len(run))}, chunksBefore(last))
}

// Insert adds a posting for a document that the term does not have.
func (l *Lexicon) Insert(id uint32, p Posting) {
	var buf runBuffer
	t := l.terms.At(id)
	if t.docs++; t.flags&chunked != 0 {
		l.insertInChunk(l.chunks(t), p, &buf)
		return
	}
	_, list, _ := l.parts(t)
	if list = buf.with(list, p); len(list) > maxInlineBytes {
		var chunks [1]offheap.Sorted[chunk]
		c := Cursor{run: list}
		c.scan(End)
		l.addChunk(&chunks[0], list, c.previous)
		list, t.flags = module.BytesOf(chunks[:]), t.flags|chunked
	}
	l.setList(t, list)
}

func (l *Lexicon) insertInChunk(chunks *offheap.Sorted[chunk], p Posting, buf *runBuffer) {
	var overflow []byte // for a chunk of its own
	overflowLast := p.Doc
	offheap.Update(l.Arena, chunks, chunksBefore(p.Doc), func(c *chunk) {
		if p.Doc > c.last {
			if tail := appendPosting(buf[:0], c.last, p); int(c.size)+len(tail) <= maxRunBytes {
				l.setRun(c, int(c.size), tail)
				c.last = p.Doc
			} else {
				overflow = appendPosting(buf[:0], 0, p)
			}
			return
		}
		run := buf.with(l.run(c), p)
		if len(run) > maxRunBytes {
			middle := Cursor{run: run}
			for middle.start < len(run)/2 {
				middle.scan(middle.Doc + 1)
			}
			overflow, overflowLast = run[:middle.start], middle.previous
			run = middle.appendRest(make([]byte, 0, maxRunBytes), 0)
		}
		l.setRun(c, 0, run)
	})
	if overflow != nil {
		l.addChunk(chunks, overflow, overflowLast)
	}
}

// Delete removes the posting of a document that the term has.
func (l *Lexicon) Delete(id, doc uint32) {
	var buf runBuffer
	t := l.terms.At(id)
	if t.docs--; t.flags&chunked == 0 {
		_, list, _ := l.parts(t)
		list, _ = buf.without(list, doc)
		l.setList(t, list)
		return
	}
	chunks, emptied := l.chunks(t), false
	offheap.Update(l.Arena, chunks, chunksBefore(doc), func(c *chunk) {
		run, previous := buf.without(l.run(c), doc)
		if emptied = len(run) == 0; emptied {
			l.Arena.Free(c.ref)
		} else if l.setRun(c, 0, run); c.last == doc {
			c.last = previous
		}
	})
	if emptied {
		offheap.Remove(l.Arena, chunks, chunksBefore(doc))
	}
	if t.docs == 0 {
		t.flags &^= chunked
		l.setList(t, nil)
	}
}
