package module

import (
	"bytes"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
)

// Writer takes the items of a module's value. For a big value it only notes where the blocks belong,
// and a Reader writes them later.
type Writer struct {
	Arena ds.Arena
	// ForDigest says that the output is only hashed. It should then leave out what may differ between
	// equal values.
	ForDigest bool
	Options   store.EncodeOptions

	buf   []byte
	later *Reader
}

// ID writes the name of the value's type and the version of its encoding.
func (w *Writer) ID(name string, encoding int) { w.buf = rdb.AppendModuleID(w.buf, name, encoding) }

// Uint writes an integer item for each argument.
func (w *Writer) Uint(all ...uint64) {
	for _, n := range all {
		w.buf = rdb.AppendItemUint(w.buf, n)
	}
}

// Double writes a floating-point item for each argument.
func (w *Writer) Double(all ...float64) {
	for _, f := range all {
		w.buf = rdb.AppendItemDouble(w.buf, f)
	}
}

// String writes a string item.
func (w *Writer) String(s []byte) { w.buf = rdb.AppendItemString(w.buf, s, w.Options.Compress) }

// Block writes the first n bytes of a block as a string item.
func (w *Writer) Block(r mem.Ref, n int) {
	if w.later == nil {
		w.String(w.Arena.At(r, n))
		return
	}
	w.BeginString(n)
	w.Part(r, n, nil)
}

// BeginString begins a string item of n bytes, which calls of Part supply.
func (w *Writer) BeginString(n int) { w.buf = rdb.AppendItemLen(w.buf, n) }

// Part writes the first n bytes of a block, or what expand appends for them if that is not nil.
// A value may pass each block only once.
func (w *Writer) Part(r mem.Ref, n int, expand func(dst, block []byte) []byte) {
	switch {
	case w.later != nil:
		p := &part{before: w.buf, ref: r, size: n, expand: expand}
		w.buf, w.later.parts, w.later.pending[r] = nil, append(w.later.parts, p), p
	case expand != nil:
		w.buf = expand(w.buf, w.Arena.At(r, n))
	default:
		w.buf = append(w.buf, w.Arena.At(r, n)...)
	}
}

// A Stream writes items that are not the content of a block, a few at a time.
type Stream interface {
	// Next does about as much work as it takes to write a page. It may append nothing. v is the value's
	// header as it is now.
	Next(dst []byte, a ds.Arena, v []byte) (_ []byte, more bool)
}

// Rest writes the remaining items of the value with the header v. If the value is big, s runs later, and
// commands must tell it before they change what it has not written (RestOf).
func (w *Writer) Rest(s Stream, v []byte) {
	if w.later != nil {
		w.later.beforeRest, w.later.rest, w.buf = w.buf, s, nil
		return
	}
	for more := true; more; {
		w.buf, more = s.Next(w.buf, w.Arena, v)
	}
}

// Reader writes the blocks of a big value as they were when the snapshot began. These formats have a
// fixed order, so a page that changes before its turn is copied and kept until then.
type Reader struct {
	out     store.PieceWriter
	parts   []*part // not written yet
	pending map[mem.Ref]*part

	beforeRest []byte // the items between the last block and rest
	rest       Stream // nil if there is none, or it has ended
}

// PageBytes is the unit in which big values are written.
const PageBytes = 4 << 10

type part struct {
	before []byte // the items between the previous block and this one
	ref    mem.Ref
	size   int
	expand func(dst, block []byte) []byte
	next   int            // the pages before this one have been written
	saved  map[int][]byte // pages that have changed
}

// pageSize returns the unit in which p is saved and written. A block that is expanded has one page.
func (p *part) pageSize() int {
	if p.expand != nil {
		return max(p.size, 1)
	}
	return PageBytes
}

func (p *part) page(a ds.Arena, i int) []byte {
	if old, ok := p.saved[i]; ok {
		return old
	}
	return a.At(p.ref, p.size)[i*p.pageSize() : min((i+1)*p.pageSize(), p.size)]
}

// ReaderOf returns the Reader of the value that o is on, or nil. The caller has prepared o for a write.
func ReaderOf(o *store.Obj) *Reader {
	rd, _ := o.Reader().(*Reader)
	return rd
}

// RestOf returns the Stream that rd has not finished, or nil. rd may be nil.
func RestOf[S any](rd *Reader) *S {
	if rd == nil {
		return nil
	}
	s, _ := any(rd.rest).(*S)
	return s
}

// Changing must be called before n bytes of a block change, from offset off. rd may be nil.
func (rd *Reader) Changing(a ds.Arena, r mem.Ref, off, n int) {
	if rd != nil {
		rd.save(a, r, off, n)
	}
}

// ChangingAll is Changing for a whole block.
func (rd *Reader) ChangingAll(a ds.Arena, r mem.Ref) {
	if rd != nil {
		rd.save(a, r, 0, a.Size(r))
		delete(rd.pending, r)
	}
}

func (rd *Reader) save(a ds.Arena, r mem.Ref, off, n int) {
	p := rd.pending[r]
	if p == nil {
		return
	}
	for i := max(off/p.pageSize(), p.next); i*p.pageSize() < min(off+n, p.size); i++ {
		if p.saved == nil {
			p.saved = map[int][]byte{}
		}
		if p.saved[i] == nil {
			p.saved[i] = bytes.Clone(p.page(a, i))
		}
	}
}

// Step implements store.Reader.
func (rd *Reader) Step(a ds.Arena, v []byte, full func() bool) (more bool) {
	for len(rd.parts) > 0 && !full() {
		p, buf := rd.parts[0], rd.out.Buffer()
		start := len(buf)
		buf, p.before = append(buf, p.before...), nil
		if page := p.page(a, p.next); p.expand != nil {
			buf = p.expand(buf, page)
		} else {
			buf = append(buf, page...)
		}
		rd.out.Extend(buf, len(buf)-start)
		delete(p.saved, p.next)
		if p.next++; p.next*p.pageSize() >= p.size {
			delete(rd.pending, p.ref)
			rd.parts[0], rd.parts = nil, rd.parts[1:]
		}
	}
	for len(rd.parts) == 0 && rd.rest != nil && !full() {
		buf := rd.out.Buffer()
		start := len(buf)
		buf, rd.beforeRest = append(buf, rd.beforeRest...), nil
		if buf, more = rd.rest.Next(buf, a, v); !more {
			rd.rest = nil
		}
		rd.out.Extend(buf, max(len(buf)-start, PageBytes))
	}
	return len(rd.parts) > 0 || rd.rest != nil
}
