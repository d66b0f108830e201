// Package ttlpack is the encoding of small hashes whose fields expire, and of such sets, whose values are empty.
//
// A small hash with fields that expire is a listpack of field, value, time, field, value,
// time ... ordered by time, with the fields that do not expire (time 0) last. RDB type 25
// holds the same bytes. The first time is when the next field expires. Times are Unix
// milliseconds.
package ttlpack

import (
	"cmp"
	"slices"

	"github.com/skeindb/skein/internal/data/ds"
)

// Find returns the positions of a field, its value and its time, each -1 if the
// field is absent.
func Find(p ds.LP, field []byte) (fieldOff, valueOff, timeOff int) {
	fieldOff = p.Find(p.First(), field, 2)
	if fieldOff < 0 {
		return -1, -1, -1
	}
	valueOff = p.After(fieldOff)
	return fieldOff, valueOff, p.After(valueOff)
}

// FirstTime returns when the next field expires, 0 for never.
func FirstTime(p ds.LP) int64 {
	off := p.First()
	if off < 0 {
		return 0
	}
	return p.Get(p.After(p.After(off))).Int
}

// Set sets a field's value and its time, which determines its place. field and
// value must not be views of b.
func Set(b ds.Buf, field, value []byte, at int64) (added bool) {
	off, _, _ := Find(ds.LP(b.Bytes()), field)
	if off >= 0 {
		ds.LPDelete(b, off, 3)
	}
	p := ds.LP(b.Bytes())
	to := p.End()
	if at != 0 {
		for i := p.First(); i >= 0 && i < p.End(); {
			t := p.After(p.After(i))
			if x := p.Get(t).Int; x == 0 || x > at {
				to = i
				break
			}
			i = p.After(t)
		}
	}
	insert(b, to, field, value, at)
	return off < 0
}

// Append adds a field at the end, whatever its time, and without looking whether it is there already.
// The caller must then call Sort.
func Append(b ds.Buf, field, value []byte, at int64) {
	insert(b, ds.LP(b.Bytes()).End(), field, value, at)
}

func insert(b ds.Buf, to int, field, value []byte, at int64) {
	f, v, t := ds.LPEncode(field), ds.LPEncode(value), ds.LPEncodeInt(at)
	nf, nv := f.Size(), v.Size()
	p := b.Splice(to, 0, nf+nv+t.Size())
	f.Put(p[to:])
	v.Put(p[to+nf:])
	t.Put(p[to+nf+nv:])
	ds.LPFixHeader(p, 3)
}

// span is where a field, its value and its time lie.
type span struct {
	from, to int
	rank     uint64 // the time less one, so that "never" is the greatest
}

func spanAt(p ds.LP, off int) span {
	time := p.After(p.After(off))
	return span{off, p.After(time), uint64(p.Get(time).Int - 1)}
}

// Sort orders the fields by their times, and keeps the order of equal ones. It allocates only if something has to move.
func Sort(p ds.LP) {
	last := span{to: ds.LPHeader}
	for last.to < p.End() {
		next := spanAt(p, last.to)
		if next.rank < last.rank {
			reorder(p)
			return
		}
		last = next
	}
}

func reorder(p ds.LP) {
	old, spans := slices.Clone(p), make([]span, 0, p.Count()/3)
	for off := ds.LPHeader; off < p.End(); off = spans[len(spans)-1].to {
		spans = append(spans, spanAt(p, off))
	}
	slices.SortFunc(spans, func(a, b span) int { return cmp.Or(cmp.Compare(a.rank, b.rank), a.from-b.from) })

	to := ds.LPHeader
	for _, s := range spans {
		to += copy(p[to:], old[s.from:s.to])
	}
}

// Delete removes a field with its value and time.
func Delete(b ds.Buf, field []byte) bool {
	off, _, _ := Find(ds.LP(b.Bytes()), field)
	if off >= 0 {
		ds.LPDelete(b, off, 3)
	}
	return off >= 0
}

// AddTimes turns a listpack of pairs into one of fields that do not expire.
func AddTimes(b ds.Buf) {
	never := ds.LPEncodeInt(0)
	n := ds.LP(b.Bytes()).Count() / 2
	p := ds.LP(b.Splice(ds.LPHeader, 0, n*never.Size()))
	for to, from := ds.LPHeader, ds.LPHeader+n*never.Size(); from < p.End(); {
		end := p.After(p.After(from))
		to += copy(p[to:], p[from:end])
		to += never.Put(p[to:])
		from = end
	}
	ds.LPFixHeader(p, n)
}

// DropTimes is the reverse of AddTimes.
func DropTimes(b ds.Buf) {
	p, to, n := ds.LP(b.Bytes()), ds.LPHeader, 0
	for from := to; from < p.End(); n++ {
		time := p.After(p.After(from))
		to += copy(p[to:], p[from:time])
		from = p.After(time)
	}
	ds.LPFixHeader(b.Splice(to, p.End()-to, 0), -n)
}

// Each visits the fields in their order. The slices are valid during the call.
func Each(p ds.LP, visit func(field, value []byte, at int64)) {
	var field, value [20]byte
	for it := p.Iter(); it.Next(); {
		f := it.Elem()
		it.Next()
		v := it.Elem()
		it.Next()
		visit(f.Text(field[:]), v.Text(value[:]), it.Elem().Int)
	}
}
