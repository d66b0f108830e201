package row

import (
	"slices"

	"github.com/skeindb/skein/internal/data/ds"
)

// MaxListpackOverhead bounds by how many bytes for each field a listpack is larger than ContentBytes.
const MaxListpackOverhead = 10

// LoadListpack fills an empty draft from a listpack of name, value, name, value ... It returns the length of the
// longest value.
func (d *Draft) LoadListpack(lp ds.LP) (longest int) {
	var digits [20]byte
	for off := ds.LPHeader; off < lp.End(); {
		var name []byte
		if from, to := lp.ShortText(off); to != 0 {
			name, off = lp[from:to], to+1
		} else {
			name, off = lp.Get(off).Text(digits[:]), lp.After(off)
		}

		var value ds.Elem
		if from, to := lp.ShortText(off); to != 0 {
			value.Str, off = lp[from:to], to+1
		} else {
			value, off = lp.Get(off), lp.After(off)
		}

		d.add(name, value)
		longest = max(longest, value.Len())
	}
	return longest
}

// Listpack returns r, which may be d's own row, as a listpack in a buffer of d.
func (d *Draft) Listpack(r *Row) ds.LP {
	most := ds.LPEmptySize + r.ContentBytes() + MaxListpackOverhead*r.Len()
	p := slices.Grow(d.scratch[:0], most)[:most]
	clear(p[:ds.LPHeader])

	n, text, off := ds.LPHeader, r.Names.Text, 0
	for i, tag := range r.tags {
		name, end := text[:r.Names.Lens[i]], off+r.sizeAt(tag, off)
		if len(name) > 0 && len(name) < shortString && name[0] > '9' {
			n += putShort(p[n:], name)
		} else {
			n += putElem(p[n:], ds.Elem{Str: name})
		}
		if tag < shortString {
			n += putShort(p[n:], r.data[off:end])
		} else {
			n += putElem(p[n:], decode(tag, r.data[off:end]))
		}
		text, off = text[len(name):], end
	}

	p[n] = ds.LPEnd
	d.scratch = p[:n+1]
	ds.LPFixHeader(d.scratch, 2*r.Len())
	return d.scratch
}

// A string below this length has one byte before it and one after it in a listpack.
const shortString = 64

func putShort(p, s []byte) int {
	p[0], p[1+len(s)] = 0x80|byte(len(s)), byte(1+len(s))
	return copy(p[1:], s) + 2
}

func putElem(p []byte, e ds.Elem) int {
	encoded := ds.LPEncoded{Body: e.Str}
	if e.IsInt {
		encoded = ds.LPEncodeInt(e.Int)
	} else {
		encoded.Encode()
	}
	return encoded.Put(p)
}
