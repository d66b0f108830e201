package set

import (
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
	"github.com/skeindb/skein/internal/types/expiring/ttlpack"
)

// Decode implements rdb.Codec.
func (Type) Decode(b *rdb.Builder, v *rdb.Value) error {
	if v.Type().HasElementTTLs() {
		return decodeTimed(b, v)
	}
	return decode(b, v)
}

// Check implements rdb.Codec.
func (Type) Check(v *rdb.Value) {
	v.CheckElements()
}

// Rewrite implements rdb.Codec.
func (Type) Rewrite(w *rdb.CommandWriter, key []byte, v *rdb.Value) {
	for e := (rdb.Elem{}); v.Next(&e); {
		w.Add("SADD", key, e.Str)
		if e.ExpireAtMs != 0 {
			w.Put(timedMembers.Command(key, e.Str, e.ExpireAtMs)...)
		}
	}
}

// decode begins with an intset and changes to a listpack and then a table when it must.
func decode(b *rdb.Builder, v *rdb.Value) error {
	l := &b.Limits
	if s, ok := v.Intset(); ok && s.Len() > 0 && s.Len() <= l.SetIntset {
		b.Set(intset, s)
		return nil
	} else if ok {
		return decodeMembers(b, v, func(yield func(member []byte) bool) {
			var text [20]byte
			for i := 0; i < s.Len() && yield((&ds.Elem{Int: s.At(i), IsInt: true}).Append(text[:0])); i++ {
			}
		})
	}
	return decodeMembers(b, v, func(yield func(member []byte) bool) {
		var e rdb.Elem
		for v.Next(&e) && yield(e.Str) {
		}
	})
}

func decodeMembers(b *rdb.Builder, v *rdb.Value, members func(yield func(member []byte) bool)) error {
	l := &b.Limits
	b.Set(intset, nil)
	ds.IntsetInit(&b.Packed)
	n := 0
	members(func(m []byte) bool {
		if !b.Claim(v, len(m)+rdb.ElementBytes) {
			return false
		}
		makeRoom(b, m, n, l)
		added := true
		switch b.Layout() {
		case intset:
			i, _ := ds.ParseInt(m)
			added = ds.IntsetAdd(&b.Packed, i)
		case listpack:
			ds.LPAppend(&b.Packed, m) // duplicates are found at the end
		default:
			added = ds.OpenTable(b.Arena(), b.Inline()).Add(m)
		}
		if !added {
			v.Corrupt("member %q twice", m)
		}
		n++
		return added
	})
	if b.Layout() != hashtable {
		b.Set(b.Layout(), b.Packed.B)
	}
	if b.Layout() == listpack && !b.Distinct(b.Inline(), n, 1) {
		v.Corrupt("a member twice")
	}
	if n == 0 {
		return rdb.ErrEmpty
	}
	return nil
}

// makeRoom gives the set of n members a layout that can take member m.
func makeRoom(b *rdb.Builder, m []byte, n int, l *store.Limits) {
	packs := len(m) <= l.SetValue && n < l.SetEntries && collection.Fits(b.Packed.B, &rdb.Elem{Str: m})
	switch b.Layout() {
	case hashtable:
		return
	case listpack:
		if packs {
			return
		}
		unpack(b)
	case intset:
		_, isInt := ds.ParseInt(m)
		if isInt && n < l.SetIntset {
			return
		}
		ints := ds.Intset(append([]byte(nil), b.Packed.B...))
		ds.LPInit(&b.Packed)
		for i := range ints.Len() {
			ds.LPAppendInt(&b.Packed, ints.At(i))
		}
		b.Set(listpack, nil)
		if isInt && n >= l.SetIntset || !packs {
			unpack(b)
		}
	}
}

// unpack moves the members of the listpack in b.Packed to a table.
func unpack(b *rdb.Builder) {
	t := ds.InitTable(b.Arena(), b.Header(hashtable, ds.TableHeader))
	var text [20]byte
	for it := ds.LP(b.Packed.B).Iter(); it.Next(); {
		t.Add(it.Elem().Text(text[:]))
	}
}

// decodeTimed is decode for the formats with members that expire.
func decodeTimed(b *rdb.Builder, v *rdb.Value) error {
	l := &b.Limits
	b.Set(listpackTTL, nil)
	ds.LPInit(&b.Packed) // in the order of the input, until the end
	var t ds.TTLTable
	n, distinct := 0, true
	for e := (rdb.Elem{}); distinct && b.Next(v, &e); n++ {
		packs := n < l.SetEntries && len(e.Str) <= l.SetValue && collection.Fits(b.Packed.B, &e)
		if b.Layout() == listpackTTL && !packs {
			if !b.Claim(v, len(b.Packed.B)+n*rdb.ElementBytes) {
				return nil // v has the error
			}
			t = ds.InitTTLTable(b.Arena(), b.Header(hashtableTTL, ds.TTLTableHeader))
			ttlpack.Each(b.Packed.B, func(m, _ []byte, at int64) { distinct = t.Set(m, nil, at) && distinct })
		}
		if b.Layout() == listpackTTL {
			ttlpack.Append(&b.Packed, e.Str, nil, e.ExpireAtMs)
		} else {
			distinct = t.Set(e.Str, nil, e.ExpireAtMs) && distinct
		}
	}

	switch {
	case n == 0:
		return rdb.ErrEmpty
	case b.Layout() == listpackTTL:
		ttlpack.Sort(b.Packed.B)
		distinct = b.Distinct(b.Packed.B, n, 3)
		if ttlpack.FirstTime(b.Packed.B) == 0 {
			b.Set(listpack, withoutTimes(b.Packed.B))
		} else {
			b.Set(listpackTTL, b.Packed.B)
		}
	case t.Expiring() == 0:
		b.Set(hashtable, b.Inline()[:ds.TableHeader])
	}
	if !distinct {
		v.Corrupt("a member twice")
	}
	return nil
}
