package row

import (
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/fieldnames"
)

// Insert and Remove change one field in b, on whose bytes r is open; r is invalid afterwards. They put the
// new names into an empty list. The caller must then give the row a reference to those.

// Insert adds a field that is absent. sorted says whether r is.
func (r *Row) Insert(b ds.Buf, name, value []byte, sorted bool, names *fieldnames.List) {
	lens, text := r.Names.Lens, r.Names.Text
	i, at := len(lens), len(text)
	if sorted {
		i, at = r.Names.Place(name)
	}
	names.Lens = append(append(append(names.Lens, lens[:i]...), byte(len(name))), lens[i:]...)
	names.Text = append(append(append(names.Text, text[:at]...), name...), text[at:]...)

	e, start := elemOf(value), refBytes+r.Len()+r.offset(i)
	tag, size := tagOf(e)
	v := b.Splice(start, 0, 1+size)
	copy(v[refBytes+i+1:], v[refBytes+i:start])
	v[refBytes+i] = tag
	encode(v[start+1:][:size], tag, e)
}

// Remove removes the field whose number and offset Names.Index has returned.
func (r *Row) Remove(b ds.Buf, i, at int, names *fieldnames.List) {
	lens, text := r.Names.Lens, r.Names.Text
	names.Lens = append(append(names.Lens, lens[:i]...), lens[i+1:]...)
	names.Text = append(append(names.Text, text[:at]...), text[at+int(lens[i]):]...)

	off := r.offset(i)
	v, start, size := b.Bytes(), refBytes+r.Len()+off, r.sizeAt(r.tags[i], off)
	copy(v[refBytes+i:], v[refBytes+i+1:start])
	b.Splice(start-1, 1+size, 0)
}
