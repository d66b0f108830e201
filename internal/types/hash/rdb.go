package hash

import (
	"slices"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/fieldnames"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
	"github.com/skeindb/skein/internal/types/expiring/ttlpack"
	"github.com/skeindb/skein/internal/types/hash/row"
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
		w.Put(timedFields.Command(key, e.Str, e.ExpireAtMs)...)
	}
}

var _ command.RestorePropagator = Type{}

// PropagateRestore implements command.RestorePropagator.
func (Type) PropagateRestore(c *command.Ctx, key []byte, v *rdb.Value) {
	for e := (rdb.Elem{}); v.Next(&e); {
		c.Propagate([]byte("HSET"), key, e.Str, e.Value)
		if e.ExpireAtMs != 0 {
			c.Propagate(timedFields.Command(key, e.Str, e.ExpireAtMs)...)
		}
	}
}

func decode(b *rdb.Builder, v *rdb.Value) error {
	switch v.Type() {
	case rdb.TypeHashTTLAbs, rdb.TypeHashListpackTTL, rdb.TypeHashTTL, rdb.TypeHashListpackEx, rdb.TypeHashValkey:
		return decodeTimed(b, v)
	}
	lp, ok := v.Listpack()
	switch {
	case !ok:
		return decodePairs(b, v)
	case lp.Count() < 2:
		return rdb.ErrEmpty
	case !buildListpack(b, v, lp):
		v.Corrupt("listpack with dup elements: a field twice")
	}
	return nil
}

// decodePairs is decode for a hash that comes field by field.
func decodePairs(b *rdb.Builder, v *rdb.Value) error {
	const maxBlockBytes = ds.LPEmptySize + maxPackedBytes + maxSortedFields*row.MaxListpackOverhead
	l := &b.Limits
	b.Set(listpack, nil)
	ds.LPInit(&b.Packed)
	n, maxFields := 0, maxSortedFields
	distinct, long := true, false
	for e := (rdb.Elem{}); distinct && b.Next(v, &e); n++ {
		if n == 0 && !isRecordName(e.Str) {
			maxFields = MaxPackedFields
		}
		if b.Layout() == listpack {
			long = long || max(len(e.Str), len(e.Value)) > l.HashValue
			large := n >= maxFields || len(b.Packed.B)+len(e.Str)+len(e.Value) > maxBlockBytes
			if n >= l.HashEntries || (long && large) || isLongMapEntry(e.Str, e.Value, l.HashValue) || !collection.Fits(b.Packed.B, &e) {
				distinct = unpack(b, b.Packed.B)
			}
		}
		if b.Layout() == listpack {
			ds.LPAppendPair(&b.Packed, e.Str, e.Value)
		} else if distinct {
			distinct = ds.OpenTable(b.Arena(), b.Inline()).Set(e.Str, e.Value)
		}
	}

	switch {
	case n == 0:
		return rdb.ErrEmpty
	case b.Layout() == listpack && long:
		distinct = buildAsTable(b, v, b.Packed.B)
	case b.Layout() == listpack:
		distinct = buildListpack(b, v, b.Packed.B)
	}
	if !distinct {
		v.Corrupt("a field twice")
	}
	return nil
}

// buildListpack builds the hash of a listpack of pairs. Like the next functions, it returns false if a field is there twice.
func buildListpack(b *rdb.Builder, v *rdb.Value, lp ds.LP) (distinct bool) {
	l, n := &b.Limits, lp.Count()/2
	if mayShare(lp) {
		d := row.NewDraft(false)
		defer d.Release()
		longest := d.LoadListpack(lp)
		if max(longest, int(slices.Max(d.Names.Lens))) <= l.HashValue && layoutFor(d, true, l.HashEntries) == shared {
			return buildShared(b, v, shared, d, lp)
		}
	}
	if n > l.HashEntries || collection.Longest(lp, 1) > l.HashValue {
		return buildAsTable(b, v, lp)
	}
	b.Set(listpack, lp)
	return b.Distinct(lp, n, 2)
}

// buildAsTable builds a hash for which Redis uses a table.
func buildAsTable(b *rdb.Builder, v *rdb.Value, lp ds.LP) (distinct bool) {
	n := lp.Count() / 2
	if n <= maxSortedFields && mayShare(lp) {
		d := row.NewDraft(true)
		defer d.Release()
		d.LoadListpack(lp)
		if layoutFor(d, true, b.Limits.HashEntries) == sharedSorted {
			return buildShared(b, v, sharedSorted, d, lp)
		}
	}
	if n <= b.Limits.HashEntries && fitsPacked(n, len(lp)-ds.LPEmptySize-n*row.MaxListpackOverhead) {
		buildPacked(b, packed, lp, n)
		return b.Distinct(lp, n, 2)
	}
	return !b.ClaimUnpacked(v, lp) || unpack(b, lp)
}

// buildShared builds a hash from d, the draft of lp. Names that the store has already are known to be distinct.
func buildShared(b *rdb.Builder, v *rdb.Value, id store.LayoutID, d *row.Draft, lp ds.LP) (distinct bool) {
	if !b.Claim(v, len(lp)) {
		return true // v has the error
	}
	ref := namesOf(b).Acquire(b.Arena(), d.Names, func() bool { return b.Distinct(lp, d.Len(), 2) })
	if ref == 0 {
		return false
	}
	d.Encode(b.Header(id, d.Size()), ref)
	namesOf(b).AddSaved(b.Arena(), saving(id, d.Len(), len(d.Names.Text)))
	return true
}

func buildPacked(b *rdb.Builder, id store.LayoutID, lp ds.LP, fields int) {
	copy(b.Header(id, len(lp)), lp)
	namesOf(b).AddSaved(b.Arena(), saving(id, fields, 0))
}

func namesOf(b *rdb.Builder) *fieldnames.Table { return b.Types().Layout(shared).(sharedLayout).names }

// decodeTimed is decode for the formats with fields that expire.
func decodeTimed(b *rdb.Builder, v *rdb.Value) error {
	l := &b.Limits
	b.Set(listpackTTL, nil)
	ds.LPInit(&b.Packed) // in the order of the input, until the end
	var t ds.TTLTable
	n, long, distinct := 0, false, true
	for e := (rdb.Elem{}); distinct && b.Next(v, &e); {
		n++
		long = long || max(len(e.Str), len(e.Value)) > l.HashValue
		size := len(b.Packed.B) + len(e.Str) + len(e.Value)
		if b.Layout() == listpackTTL && (n > l.HashEntries || (long && !fitsPacked(n, size)) || !collection.Fits(b.Packed.B, &e)) {
			if !b.Claim(v, size+n*rdb.ElementBytes) {
				return nil // v has the error
			}
			t = ds.InitTTLTable(b.Arena(), b.Header(hashtableTTL, ds.TTLTableHeader))
			ttlpack.Each(b.Packed.B, func(field, value []byte, at int64) { distinct = t.Set(field, value, at) && distinct })
		}
		if b.Layout() == listpackTTL {
			ttlpack.Append(&b.Packed, e.Str, e.Value, e.ExpireAtMs)
		} else {
			distinct = t.Set(e.Str, e.Value, e.ExpireAtMs) && distinct
		}
	}

	switch {
	case n == 0:
		return rdb.ErrEmpty
	case b.Layout() == listpackTTL:
		distinct = buildTimed(b, v, n, long)
	case t.Expiring() == 0:
		b.Set(hashtable, b.Inline()[:ds.TableHeader])
	}
	if !distinct {
		v.Corrupt("a field twice")
	}
	return nil
}

// buildTimed builds the hash of the n fields with times in b.Packed. long says that Redis would use a table.
func buildTimed(b *rdb.Builder, v *rdb.Value, n int, long bool) (distinct bool) {
	ttlpack.Sort(b.Packed.B)
	switch {
	case ttlpack.FirstTime(b.Packed.B) == 0:
		ttlpack.DropTimes(&b.Packed)
		return buildListpack(b, v, b.Packed.B)
	case long:
		buildPacked(b, packedTTL, b.Packed.B, n)
	default:
		b.Set(listpackTTL, b.Packed.B)
	}
	return b.Distinct(b.Packed.B, n, 3)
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
