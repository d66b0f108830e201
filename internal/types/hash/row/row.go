// Package row is the encoding of hashes that share their field names (package fieldnames). A row holds only values:
//
//	| reference to the names u40 | one tag for each field | the data of each field |
//
//	tag   0 to 102   a string of that many bytes
//	    103 to 110   an integer of 1 to 8 bytes, little endian
//	    111 to 126   an integer below 4096, whose low byte is the data
//	    127 to 254   the integer 0 to 127, without data
//	           255   a longer string, after its length as u16
//
// The tags stand together, so that finding a value does not touch the cache lines of the values before it. Rows never
// leave the process. A Row reads one and changes single fields; a Draft adds and removes many.
package row

import (
	"encoding/binary"
	"math/bits"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/fieldnames"
	"github.com/skeindb/skein/internal/data/mem"
)

const (
	refBytes = 5

	tagInt    = 103
	tagMedium = tagInt + 8
	tagSmall  = tagMedium + 16
	tagLong   = 255
)

// dataBytes is the size of the data by tag. For a long string it is that of the length.
var dataBytes = func() (size [256]uint8) {
	for tag := range tagInt {
		size[tag] = uint8(tag)
	}
	for n := range 8 {
		size[tagInt+n] = uint8(n + 1)
	}
	for tag := tagMedium; tag < tagSmall; tag++ {
		size[tag] = 1
	}
	size[tagLong] = 2
	return size
}()

// Row is a view of a row with its names.
type Row struct {
	Names      fieldnames.List
	tags, data []byte
}

// Ref returns the reference to the names of the encoded row v.
func Ref(v []byte) mem.Ref {
	return mem.Ref(binary.LittleEndian.Uint32(v)&^MaxMisses) | mem.Ref(v[4])<<32
}

// MaxMisses is the most that Misses can count. It fills the bits that an aligned reference leaves free.
const MaxMisses = 3

// Misses returns how many fields v has lost since a change last gave it the names of another hash.
func Misses(v []byte) int { return int(v[0] & MaxMisses) }

// SetMisses sets that count, after SetRef.
func SetMisses(v []byte, n int) { v[0] |= byte(min(n, MaxMisses)) }

// SetRef replaces the reference, and clears Misses.
func SetRef(v []byte, ref mem.Ref) {
	binary.LittleEndian.PutUint32(v, uint32(ref))
	v[4] = byte(ref >> 32)
}

// Open points r at the encoded row v.
func (r *Row) Open(heap *mem.Heap, v []byte) {
	r.Names = fieldnames.At(heap.Region(), Ref(v))
	end := refBytes + len(r.Names.Lens)
	r.tags, r.data = v[refBytes:end], v[end:]
}

// Len returns the number of fields.
func (r *Row) Len() int { return len(r.tags) }

// ContentBytes returns the size of the names and the data.
func (r *Row) ContentBytes() int { return len(r.Names.Text) + len(r.data) }

// Get returns the value of a field.
func (r *Row) Get(name []byte) (ds.Elem, bool) {
	i, _ := r.Names.Index(name)
	if i < 0 {
		return ds.Elem{}, false
	}
	return r.value(i), true
}

// Field returns field number i.
func (r *Row) Field(i int) (name, value ds.Elem) {
	off := 0
	for _, n := range r.Names.Lens[:i] {
		off += int(n)
	}
	return ds.Elem{Str: r.Names.Text[off : off+int(r.Names.Lens[i])]}, r.value(i)
}

func (r *Row) value(i int) ds.Elem {
	off := r.offset(i)
	return decode(r.tags[i], r.data[off:off+r.sizeAt(r.tags[i], off)])
}

// Each yields the fields in order.
func (r *Row) Each(yield func(name []byte, value ds.Elem) bool) {
	text, off := r.Names.Text, 0
	for i, tag := range r.tags {
		n, end := r.Names.Lens[i], off+r.sizeAt(tag, off)
		if !yield(text[:n:n], decode(tag, r.data[off:end])) {
			return
		}
		text, off = text[n:], end
	}
}

// AppendReply appends each name and value as a bulk string.
func (r *Row) AppendReply(buf []byte) []byte {
	text, off := r.Names.Text, 0
	for i, tag := range r.tags {
		n, end := r.Names.Lens[i], off+r.sizeAt(tag, off)
		buf = resp.AppendBulk(buf, text[:n])
		if tag < tagInt {
			buf = resp.AppendBulk(buf, r.data[off:end])
		} else if e := decode(tag, r.data[off:end]); e.IsInt {
			buf = resp.AppendBulkInt(buf, e.Int)
		} else {
			buf = resp.AppendBulk(buf, e.Str)
		}
		text, off = text[n:], end
	}
	return buf
}

// Fits reports whether ContentBytes surely stays within maxBytes if a field is added.
func (r *Row) Fits(name, value []byte, maxBytes int) bool {
	return r.ContentBytes()+len(name)+len(value)+int(dataBytes[tagLong]) <= maxBytes
}

// Replace sets the value of field i in b, on whose bytes r is open; r is invalid afterwards. It does nothing and
// returns false if ContentBytes would exceed maxBytes, which must be below 64 KiB.
func (r *Row) Replace(b ds.Buf, i int, value []byte, maxBytes int) bool {
	e, off := elemOf(value), r.offset(i)
	tag, size := tagOf(e)
	old := r.sizeAt(r.tags[i], off)
	if r.ContentBytes()+size-old > maxBytes {
		return false
	}

	r.tags[i] = tag
	if size != old {
		start := refBytes + r.Len()
		r.data = b.Splice(start+off, old, size)[start:]
	}
	encode(r.data[off:off+size], tag, e)
	return true
}

// offset returns where the data of field i begins.
func (r *Row) offset(i int) (off int) {
	if i == len(r.tags) {
		return len(r.data)
	}
	for _, tag := range r.tags[:i] {
		off += r.sizeAt(tag, off)
	}
	return off
}

func (r *Row) sizeAt(tag byte, off int) int {
	if tag == tagLong {
		return 2 + int(binary.LittleEndian.Uint16(r.data[off:]))
	}
	return int(dataBytes[tag])
}

func elemOf(text []byte) ds.Elem {
	if n, ok := ds.ParseInt(text); ok {
		return ds.Elem{Int: n, IsInt: true}
	}
	return ds.Elem{Str: text}
}

// tagOf returns the tag of a value, and the size of its data. No other function may make a tag.
func tagOf(e ds.Elem) (tag byte, size int) {
	switch {
	case !e.IsInt && len(e.Str) < tagInt:
		return byte(len(e.Str)), len(e.Str)
	case !e.IsInt:
		return tagLong, 2 + len(e.Str)
	case uint64(e.Int) < tagLong-tagSmall:
		return tagSmall + byte(e.Int), 0
	case uint64(e.Int)>>8 < tagSmall-tagMedium:
		return tagMedium + byte(e.Int>>8), 1
	}
	size = bits.Len64(uint64(e.Int^e.Int>>63))/8 + 1
	return byte(tagInt + size - 1), size
}

// encode fills data, whose size tagOf has returned.
func encode(data []byte, tag byte, e ds.Elem) {
	switch {
	case tag < tagInt:
		copy(data, e.Str)
	case tag == tagLong:
		binary.LittleEndian.PutUint16(data, uint16(len(e.Str)))
		copy(data[2:], e.Str)
	default:
		for i := range data {
			data[i] = byte(e.Int >> (8 * i))
		}
	}
}

func decode(tag byte, data []byte) ds.Elem {
	switch {
	case tag < tagInt:
		return ds.Elem{Str: data[:len(data):len(data)]}
	case tag == tagLong:
		return ds.Elem{Str: data[2:len(data):len(data)]}
	case tag >= tagSmall:
		return ds.Elem{Int: int64(tag - tagSmall), IsInt: true}
	case tag >= tagMedium:
		return ds.Elem{Int: int64(tag-tagMedium)<<8 | int64(data[0]), IsInt: true}
	}
	n := int64(int8(data[len(data)-1]))
	for i := len(data) - 2; i >= 0; i-- {
		n = n<<8 | int64(data[i])
	}
	return ds.Elem{Int: n, IsInt: true}
}
