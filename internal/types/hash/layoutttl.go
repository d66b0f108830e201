package hash

import (
	"cmp"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/expiring"
	"github.com/skeindb/skein/internal/types/expiring/ttlpack"
)

// The layouts of a hash with at least one field that expires.

// listpackTTLLayout is a small one: field, value, time ... in one listpack, earliest first.
type listpackTTLLayout struct {
	expiring.Triplets
	reaping
}

func (listpackTTLLayout) Info() store.LayoutInfo {
	return store.LayoutInfo{ID: listpackTTL, Encoding: "listpackex"}
}

func (listpackTTLLayout) Digest(d *store.Digest, _ ds.Arena, v []byte) {
	ttlpack.Each(v, func(field, value []byte, at int64) { digestField(d, field, value, at) })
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

// tableTTLLayout is a large one: a ds.TTLTable.
type tableTTLLayout struct {
	expiring.Table
	reaping
}

func (tableTTLLayout) Info() store.LayoutInfo {
	return store.LayoutInfo{ID: hashtableTTL, Encoding: "hashtable", OwnsMemory: true, StartsWithDict: true}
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
	return appendPair(rdb.AppendElementTime(dst, at, base), field, value, opt)
}

// reaping has the methods of store.ExpiringLayout that these layouts share.
type reaping struct{}

var _, _ store.ExpiringLayout = listpackTTLLayout{}, tableTTLLayout{}

func (reaping) ReapNames() (command, event string) { return timedFields.ReapNames() }

func (reaping) Reap(o *store.Obj, now int64, limit int, named [][]byte, fn func(field []byte)) (n int, empty bool) {
	return timedFields.Reap(o, now, limit, named, fn)
}

// fitFields gives back the spare room of a small hash whose fields expire or did. Such a hash
// shrinks by itself, and may never be written to again.
func fitFields(o *store.Obj) {
	if id := o.Layout(); id != hashtable && id != hashtableTTL {
		o.Shrink()
	}
}
