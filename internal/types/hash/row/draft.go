package row

import (
	"slices"
	"sync"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
)

// Draft is a row with its names in Go memory. A command makes all its changes there, and then looks up the names
// and sizes the record once. Names must be within fieldnames.MaxNameBytes, and values below 64 KiB.
type Draft struct {
	Row
	sorted  bool
	scratch []byte // for Listpack
}

var drafts = sync.Pool{New: func() any { return new(Draft) }}

// NewDraft returns an empty draft, which keeps its fields either sorted or in the order of insertion.
func NewDraft(sorted bool) *Draft {
	d := drafts.Get().(*Draft)
	d.Names.Lens, d.Names.Text, d.tags, d.data = d.Names.Lens[:0], d.Names.Text[:0], d.tags[:0], d.data[:0]
	d.sorted = sorted
	return d
}

// Release ends the use of d and of all views of it.
func (d *Draft) Release() { drafts.Put(d) }

// Sorted reports whether d sorts its fields.
func (d *Draft) Sorted() bool { return d.sorted }

// LoadRow fills an empty draft from r. sorted says whether r is.
func (d *Draft) LoadRow(r *Row, sorted bool) {
	if d.sorted && !sorted {
		for name, value := range r.Each {
			d.add(name, value)
		}
		return
	}
	d.Names.Lens = append(d.Names.Lens, r.Names.Lens...)
	d.Names.Text = append(d.Names.Text, r.Names.Text...)
	d.tags = append(d.tags, r.tags...)
	d.data = append(d.data, r.data...)
}

// Set sets the value of a field, and reports whether the field is new.
func (d *Draft) Set(name, value []byte) (added bool) {
	e := elemOf(value)
	i, _ := d.Names.Index(name)
	if i < 0 {
		d.add(name, e)
		return true
	}
	off := d.offset(i)
	d.put(i, off, d.sizeAt(d.tags[i], off), e)
	return false
}

// add adds a field without looking whether it is there already.
func (d *Draft) add(name []byte, e ds.Elem) {
	i, at := d.Len(), 0
	if d.sorted {
		i, at = d.Names.Place(name)
	}
	tag, size := tagOf(e)
	off, end := d.offset(i), len(d.data)
	d.Names.Lens = append(d.Names.Lens, byte(len(name)))
	d.Names.Text = append(d.Names.Text, name...)
	d.tags = append(d.tags, tag)
	d.data = slices.Grow(d.data, size)[:end+size]
	if i < d.Len()-1 {
		copy(d.Names.Lens[i+1:], d.Names.Lens[i:])
		d.Names.Lens[i] = byte(len(name))
		copy(d.Names.Text[at+len(name):], d.Names.Text[at:])
		copy(d.Names.Text[at:], name)
		copy(d.tags[i+1:], d.tags[i:])
		d.tags[i] = tag
		copy(d.data[off+size:], d.data[off:end])
	}
	encode(d.data[off:off+size], tag, e)
}

// put replaces the value of field i, which takes old bytes at off.
func (d *Draft) put(i, off, old int, e ds.Elem) {
	tag, size := tagOf(e)
	end := len(d.data)
	d.data = slices.Grow(d.data, size)[:end+size-old]
	if off+old < end {
		copy(d.data[off+size:], d.data[off+old:end])
	}
	d.tags[i] = tag
	encode(d.data[off:off+size], tag, e)
}

// Delete removes a field, and reports whether it was there.
func (d *Draft) Delete(name []byte) bool {
	i, at := d.Names.Index(name)
	if i < 0 {
		return false
	}
	off := d.offset(i)
	d.data = cut(d.data, off, d.sizeAt(d.tags[i], off))
	d.tags = cut(d.tags, i, 1)
	d.Names.Lens = cut(d.Names.Lens, i, 1)
	d.Names.Text = cut(d.Names.Text, at, len(name))
	return true
}

func cut(b []byte, off, n int) []byte { return append(b[:off], b[off+n:]...) }

// Size returns the size of the encoded row.
func (d *Draft) Size() int { return refBytes + len(d.tags) + len(d.data) }

// Encode writes the row to v, which has Size bytes.
func (d *Draft) Encode(v []byte, names mem.Ref) {
	SetRef(v, names)
	copy(v[refBytes:], d.tags)
	copy(v[refBytes+len(d.tags):], d.data)
}
