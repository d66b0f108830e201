package hash

import (
	"cmp"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
	"github.com/skeindb/skein/internal/types/hash/ttlpack"
)

// The layouts of a hash with at least one field that expires.

// listpackTTLLayout is a small one: field, value, time ... in one listpack, earliest first.
type listpackTTLLayout struct {
	store.Inline
	expiring
}

func (listpackTTLLayout) Info() store.LayoutInfo {
	return store.LayoutInfo{ID: listpackTTL, Encoding: "listpackex"}
}

func (listpackTTLLayout) Len(_ ds.Arena, v []byte) int { return ds.LP(v).Count() / 3 }

func (listpackTTLLayout) Digest(d *store.Digest, _ ds.Arena, v []byte) {
	eachTriplet(v, func(field, value []byte, at int64) { digestField(d, field, value, at) })
}

func (listpackTTLLayout) RDBType(v []byte, opt store.EncodeOptions) uint8 {
	if opt.Valkey || ds.LP(v).HasBorderline() {
		return packedTTLLayout{}.RDBType(v, opt)
	}
	return uint8(rdb.TypeHashListpackEx)
}

func (listpackTTLLayout) Encode(dst []byte, a ds.Arena, v []byte, opt store.EncodeOptions) []byte {
	if opt.Valkey || ds.LP(v).HasBorderline() {
		return packedTTLLayout{}.Encode(dst, a, v, opt)
	}
	return rdb.AppendString(rdb.AppendMs(dst, ttlpack.FirstTime(v)), v, opt.Compress)
}

func (listpackTTLLayout) NextExpiry(_ ds.Arena, v []byte) int64 { return ttlpack.FirstTime(ds.LP(v)) }

func eachTriplet(lp ds.LP, visit func(field, value []byte, at int64)) {
	var field, value [20]byte
	for it := lp.Iter(); it.Next(); {
		f := it.Elem()
		it.Next()
		v := it.Elem()
		it.Next()
		visit(f.Text(field[:]), v.Text(value[:]), it.Elem().Int)
	}
}

// tableTTLLayout is a large one: a ds.TTLTable.
type tableTTLLayout struct {
	collection.Table
	expiring
}

func (tableTTLLayout) Info() store.LayoutInfo {
	return store.LayoutInfo{ID: hashtableTTL, Encoding: "hashtable", OwnsMemory: true, StartsWithDict: true}
}

func (tableTTLLayout) MemUsage(a ds.Arena, v []byte, samples int) int {
	return ds.OpenTTLTable(a, v).MemSampled(samples)
}

func (tableTTLLayout) Free(a ds.Arena, v []byte) { ds.OpenTTLTable(a, v).Free() }

func (tableTTLLayout) Copy(to ds.Arena, dst []byte, a ds.Arena, v []byte, _ *store.Limits) {
	old, t := ds.OpenTTLTable(a, v), ds.InitTTLTable(to, dst)
	t.Reserve(old.Len())
	old.Each(func(field, value []byte, at int64) bool {
		t.Set(field, value, at)
		return true
	})
}

func (tableTTLLayout) Relocate(a ds.Arena, v []byte, m *ds.Mover) bool {
	return ds.OpenTTLTable(a, v).Relocate(m)
}

func (tableTTLLayout) Digest(d *store.Digest, a ds.Arena, v []byte) {
	ds.OpenTTLTable(a, v).Each(func(field, value []byte, at int64) bool {
		digestField(d, field, value, at)
		return true
	})
}

func (tableTTLLayout) RDBType(_ []byte, opt store.EncodeOptions) uint8 {
	if opt.Valkey {
		return uint8(rdb.TypeHashValkey)
	}
	return uint8(rdb.TypeHashTTL)
}

func (tableTTLLayout) Encode(dst []byte, a ds.Arena, v []byte, opt store.EncodeOptions) []byte {
	t := ds.OpenTTLTable(a, v)
	dst = appendTimedHead(dst, t.FirstTime(), t.Len(), opt)
	base := t.FirstTime()
	t.Each(func(field, value []byte, at int64) bool {
		dst = appendTimedField(dst, field, value, at, base, opt)
		return true
	})
	return dst
}

func (tableTTLLayout) BeginRead(a ds.Arena, v []byte, opt store.EncodeOptions, out store.PieceWriter) store.Reader {
	t := ds.OpenTTLTable(a, v)
	out.Extend(appendTimedHead(out.Buffer(), t.FirstTime(), t.Len(), opt), 0)
	base := t.FirstTime()
	return t.Read(func(field, value []byte, at int64) {
		out.Extend(appendTimedField(out.Buffer(), field, value, at, base, opt), len(field)+len(value))
	})
}

func (tableTTLLayout) NextExpiry(a ds.Arena, v []byte) int64 {
	return ds.OpenTTLTable(a, v).FirstTime()
}

// appendTimedHead appends what comes before the fields: for Redis when the first one expires, and
// then their number.
func appendTimedHead(dst []byte, firstTime int64, fields int, opt store.EncodeOptions) []byte {
	if !opt.Valkey {
		dst = rdb.AppendMs(dst, firstTime)
	}
	return rdb.AppendLen(dst, uint64(fields))
}

// appendTimedField appends a field that expires at at, or never if that is 0. Redis has the time
// before the field, counted from base, when the first field expires. Valkey has it after the value.
func appendTimedField(dst, field, value []byte, at, base int64, opt store.EncodeOptions) []byte {
	if opt.Valkey {
		return rdb.AppendMs(appendPair(dst, field, value, opt), cmp.Or(at, rdb.ValkeyNever))
	}
	if at != 0 {
		at += 1 - base
	}
	return appendPair(rdb.AppendLen(dst, uint64(at)), field, value, opt)
}

// expiring has the methods of store.ExpiringLayout that these layouts share.
type expiring struct{}

var _, _ store.ExpiringLayout = listpackTTLLayout{}, tableTTLLayout{}

func (expiring) ReapNames() (command, event string) { return "HDEL", "hexpired" }

func (expiring) Reap(o *store.Obj, now int64, limit int, named [][]byte, fn func(field []byte)) (n int, empty bool) {
	due := func() bool {
		at := o.FieldTime()
		return at != 0 && at <= now
	}
	var text [20]byte
	for ; n < limit && due(); n++ {
		if isTriplets(o.Layout()) {
			p := ds.LP(o.Bytes())
			if e := p.Get(p.First()); e.IsInt {
				fn(e.Append(text[:0]))
			} else {
				fn(e.Str)
			}
			ds.LPDelete(o, p.First(), 3)
			countFields(o, -1)
			continue
		}
		t := ds.OpenTTLTable(o.Arena(), o.Bytes())
		field := append([]byte(nil), t.First()...)
		fn(field)
		t.Delete(field)
	}
	for i := 0; i < len(named) && due(); i++ {
		if field := named[i]; reapField(o, now, field) {
			fn(field)
			n++
		}
	}
	if n == 0 {
		return 0, false
	}
	if isTriplets(o.Layout()) {
		empty = ds.LP(o.Bytes()).First() < 0
	} else {
		empty = ds.OpenTTLTable(o.Arena(), o.Bytes()).Len() == 0
	}
	if !empty {
		settleFields(o)
		fitFields(o)
	}
	return n, empty
}

// reapField deletes a field if it has expired. field must not be a view of the hash.
func reapField(o *store.Obj, now int64, field []byte) bool {
	if isTriplets(o.Layout()) {
		p := ds.LP(o.Bytes())
		_, _, time := ttlpack.Find(p, field)
		return time >= 0 && p.Get(time).Int != 0 && p.Get(time).Int <= now && hashDelete(o, field)
	}
	t := ds.OpenTTLTable(o.Arena(), o.Bytes())
	_, at, _ := t.Get(field)
	return at != 0 && at <= now && t.Delete(field)
}

// fitFields gives back the spare room of a small hash whose fields expire or did. Such a hash
// shrinks by itself, and may never be written to again.
func fitFields(o *store.Obj) {
	if id := o.Layout(); id != hashtable && id != hashtableTTL {
		o.Shrink()
	}
}
