package hash

import (
	"strconv"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/types/collection"
	"github.com/skeindb/skein/internal/types/hash/ttlpack"
)

// Decode implements rdb.Codec.
func (Type) Decode(b *rdb.Builder, v *rdb.Value) error {
	return decode(b, v)
}

// Check implements rdb.Codec.
func (Type) Check(v *rdb.Value) {
	v.CheckElements()
}

// Rewrite implements rdb.Codec.
func (Type) Rewrite(w *rdb.CommandWriter, key []byte, v *rdb.Value) {
	for e := (rdb.Elem{}); v.Next(&e); {
		if e.ExpireAtMs == 0 {
			w.Add("HMSET", key, e.Str, e.Value)
			continue
		}
		w.Put([]byte("HMSET"), key, e.Str, e.Value)
		w.Put(expireCommand(key, &e)...)
	}
}

var _ command.RestorePropagator = Type{}

// PropagateRestore implements command.RestorePropagator.
func (Type) PropagateRestore(c *command.Ctx, key []byte, v *rdb.Value) {
	for e := (rdb.Elem{}); v.Next(&e); {
		c.Propagate([]byte("HSET"), key, e.Str, e.Value)
		if e.ExpireAtMs != 0 {
			c.Propagate(expireCommand(key, &e)...)
		}
	}
}

func expireCommand(key []byte, e *rdb.Elem) [][]byte {
	return [][]byte{[]byte("HPEXPIREAT"), key, strconv.AppendInt(nil, e.ExpireAtMs, 10), []byte("FIELDS"), []byte("1"), e.Str}
}

func decode(b *rdb.Builder, v *rdb.Value) error {
	switch v.Type() {
	case rdb.TypeHashTTLAbs, rdb.TypeHashListpackTTL, rdb.TypeHashTTL, rdb.TypeHashListpackEx, rdb.TypeHashValkey:
		return decodeTimed(b, v)
	}
	l := &b.Limits
	if lp, ok := v.Listpack(); ok {
		n := lp.Count() / 2
		distinct := true
		switch {
		case n == 0:
			return rdb.ErrEmpty
		case n <= l.HashEntries && collection.Longest(lp, 1) <= l.HashValue:
			b.Set(listpack, lp)
			distinct = b.Distinct(lp, n, 2)
		case b.ClaimUnpacked(v, lp):
			distinct = unpack(b, lp)
		}
		if !distinct {
			v.Corrupt("listpack with dup elements: a field twice")
		}
		return nil
	}
	b.Set(listpack, nil)
	ds.LPInit(&b.Packed)
	n := 0
	distinct := true
	for e := (rdb.Elem{}); distinct && b.Next(v, &e); n++ {
		if b.Layout() == listpack && (n >= l.HashEntries || max(len(e.Str), len(e.Value)) > l.HashValue || !collection.Fits(b.Packed.B, &e)) {
			distinct = unpack(b, b.Packed.B)
		}
		if b.Layout() == listpack {
			ds.LPAppendPair(&b.Packed, e.Str, e.Value)
		} else if distinct {
			distinct = ds.OpenTable(b.Arena(), b.Inline()).Set(e.Str, e.Value)
		}
	}
	if b.Layout() == listpack {
		b.Set(b.Layout(), b.Packed.B)
		distinct = b.Distinct(b.Inline(), n, 2)
	}
	switch {
	case !distinct:
		v.Corrupt("a field twice")
	case n == 0:
		return rdb.ErrEmpty
	}
	return nil
}

// decodeTimed is decode for the formats with fields that expire. It builds a big hash, and
// packs it at the end if it turns out small.
func decodeTimed(b *rdb.Builder, v *rdb.Value) error {
	l := &b.Limits
	t := ds.InitTTLTable(b.Arena(), b.Header(hashtableTTL, ds.TTLTableHeader))
	long := 0
	for e := (rdb.Elem{}); b.Next(v, &e); {
		if !t.Set(e.Str, e.Value, e.ExpireAtMs) {
			v.Corrupt("field %q twice", e.Str)
			return nil
		}
		long = max(long, len(e.Str), len(e.Value))
	}
	switch n := t.Len(); {
	case n == 0:
		return rdb.ErrEmpty
	case n > l.HashEntries || long > l.HashValue:
		if t.Expiring() == 0 {
			b.Set(hashtable, b.Inline()[:ds.TableHeader])
		}
		return nil
	}
	ds.LPInit(&b.Packed)
	timed := t.Expiring() > 0
	t.Each(func(field, value []byte, at int64) bool {
		if timed {
			ttlpack.Set(&b.Packed, field, value, at)
		} else {
			ds.LPAppendPair(&b.Packed, field, value)
		}
		return true
	})
	b.Drop()
	b.Set(listpack, b.Packed.B)
	if timed {
		b.Set(listpackTTL, b.Packed.B)
	}
	return nil
}

// unpack moves the pairs of a listpack to a table. It returns false if a field is there twice.
func unpack(b *rdb.Builder, lp ds.LP) bool {
	t := ds.InitTable(b.Arena(), b.Header(hashtable, ds.TableHeader))
	var field, value [20]byte
	for it := lp.Iter(); it.Next(); {
		f := it.Elem()
		it.Next()
		if !t.Set(f.Text(field[:]), it.Elem().Text(value[:])) {
			return false
		}
	}
	return true
}
