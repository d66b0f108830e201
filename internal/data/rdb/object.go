package rdb

import (
	"fmt"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
)

// TypeOf returns the type with which the value of o is written. It is the packed form
// that the value has in memory if version 10 of the format knows it, else the plain one.
// So every server since Redis 7.0 can read it, except for a hash with fields that expire,
// which no server before 7.4 can hold.
func TypeOf(o *store.Obj) Type {
	switch o.Type() {
	case store.String:
		return TypeString
	case store.List:
		return TypeListQuicklist2
	case store.Set:
		if o.Encoding() == store.Intset {
			return TypeSetIntset
		}
		return TypeSet // a listpack would need version 11
	case store.ZSet:
		if o.Encoding() == store.Listpack {
			return TypeZSetListpack
		}
		return TypeZSet
	case store.Hash_:
		switch o.Encoding() {
		case store.Listpack:
			return TypeHashListpack
		case store.ListpackTTL: // needs version 12, as does the next one
			return TypeHashListpackEx
		case store.HashtableTTL:
			return TypeHashTTL
		}
		return TypeHash
	case store.Stream:
		return TypeStream2
	}
	panic(fmt.Sprintf("rdb: cannot write a value of type %v", o.Type()))
}

// typeIn is TypeOf, in Valkey's dialect if valkey is set.
func typeIn(o *store.Obj, valkey bool) Type {
	if valkey && o.Encoding().FieldsExpire() {
		return TypeHashValkey
	}
	return TypeOf(o)
}

// AppendValue appends the type byte and the body of o's value, as at the start of a DUMP
// payload. The caller holds the lock of o's slot.
func AppendValue(dst []byte, o *store.Obj, compress bool) []byte {
	return AppendBody(append(dst, byte(TypeOf(o))), o, compress)
}

// AppendDump appends the DUMP payload of the value of o.
func AppendDump(dst []byte, o *store.Obj, compress bool) []byte {
	start := len(dst)
	return AppendDumpFooter(AppendValue(dst, o, compress), start)
}

// AppendValkeyDump is AppendDump for a Valkey 9, which accepts a hash with fields that
// expire only in its own form. Other values are the same.
func AppendValkeyDump(dst []byte, o *store.Obj, compress bool) []byte {
	if !o.Encoding().FieldsExpire() {
		return AppendDump(dst, o, compress)
	}
	start := len(dst)
	dst = appendValkeyHash(append(dst, TypeHashValkey.Byte()), o, compress)
	return appendDumpFooter(dst, start, ValkeyVersion)
}

// AppendDumpAsValkey is AppendValkeyDump for readers of version 11 at least, so that a stream keeps
// when its consumers were last active.
func AppendDumpAsValkey(dst []byte, o *store.Obj, compress bool) []byte {
	if o.Type() != store.Stream {
		return AppendValkeyDump(dst, o, compress)
	}
	start := len(dst)
	dst = AppendStream(append(dst, byte(TypeStream3)), ds.OpenStream(o.Arena(), o.Bytes()), TypeStream3, compress)
	return AppendDumpFooter(dst, start)
}

// AppendBody appends the body that goes with TypeOf(o). It allocates only to grow dst.
func AppendBody(dst []byte, o *store.Obj, compress bool) []byte {
	inline := o.Bytes()
	switch o.Encoding() {
	case store.Intset:
		return AppendString(dst, inline, compress)
	case store.Listpack:
		return appendListpack(dst, inline, o.Type(), compress)
	case store.Quicklist:
		q := ds.OpenQuicklist(o.Arena(), inline)
		dst = AppendLen(dst, uint64(q.NodeCount()))
		q.Nodes(func(data []byte, plain bool) bool {
			dst = appendListNode(dst, data, plain, compress)
			return true
		})
		return dst
	case store.Hashtable:
		t := ds.OpenTable(o.Arena(), inline)
		pairs := o.Type() == store.Hash_
		dst = AppendLen(dst, uint64(t.Len()))
		t.Each(func(field, value []byte) bool {
			dst = AppendString(dst, field, compress)
			if pairs {
				dst = AppendString(dst, value, compress)
			}
			return true
		})
		return dst
	case store.Skiplist:
		// From the highest score down, as other servers do, since this is fastest for a
		// reader that inserts at the front of its order.
		z := ds.OpenZSet(o.Arena(), inline)
		dst = AppendLen(dst, uint64(z.Len()))
		for it := z.ByRank(z.Len() - 1); it.Valid(); it.Prev() {
			dst = AppendString(dst, it.Member(), compress)
			dst = AppendDouble(dst, it.Score())
		}
		return dst
	case store.ListpackTTL:
		return AppendString(AppendMs(dst, o.FieldTime()), inline, compress)
	case store.HashtableTTL:
		t := ds.OpenTTLTable(o.Arena(), inline)
		base := t.FirstTime()
		dst = AppendLen(AppendMs(dst, base), uint64(t.Len()))
		t.Each(func(field, value []byte, at int64) bool {
			dst = appendTimedPair(dst, field, value, at, base, compress)
			return true
		})
		return dst
	case store.StreamTree:
		return AppendStream(dst, ds.OpenStream(o.Arena(), inline), TypeStream2, compress)
	}
	return AppendString(dst, inline, compress) // raw, embstr, int: all hold the text
}

func appendListNode(dst, data []byte, plain, compress bool) []byte {
	container := byte(nodePacked)
	if plain {
		container = nodeSingle
	}
	return AppendString(append(dst, container), data, compress)
}

// appendTimedPair appends a field of a hash whose next field to expire does so at base.
func appendTimedPair(dst, field, value []byte, at, base int64, compress bool) []byte {
	if at != 0 {
		at += 1 - base
	}
	dst = AppendString(AppendLen(dst, uint64(at)), field, compress)
	return AppendString(dst, value, compress)
}

// appendValkeyHash appends the body of TypeHashValkey: len(n), then each field.
func appendValkeyHash(dst []byte, o *store.Obj, compress bool) []byte {
	if o.Encoding() == store.HashtableTTL {
		t := ds.OpenTTLTable(o.Arena(), o.Bytes())
		dst = AppendLen(dst, uint64(t.Len()))
		t.Each(func(field, value []byte, at int64) bool {
			dst = appendValkeyField(dst, field, value, at, compress)
			return true
		})
		return dst
	}
	lp := ds.LP(o.Bytes())
	dst = AppendLen(dst, uint64(lp.Count()/3))
	var field, value [20]byte
	for it := lp.Iter(); it.Next(); {
		f := it.Elem()
		it.Next()
		v := it.Elem()
		it.Next()
		at := it.Elem()
		dst = appendValkeyField(dst, elemText(&f, field[:0]), elemText(&v, value[:0]), at.Int, compress)
	}
	return dst
}

// appendValkeyField appends str(field) str(value) i64(at), -1 for never.
func appendValkeyField(dst, field, value []byte, at int64, compress bool) []byte {
	if at == 0 {
		at = valkeyNever
	}
	return AppendMs(AppendString(AppendString(dst, field, compress), value, compress), at)
}

// appendListpack appends a small collection.
func appendListpack(dst []byte, lp ds.LP, t store.Type, compress bool) []byte {
	switch t {
	case store.List:
		return AppendString(append(dst, 1, nodePacked), lp, compress)
	case store.Set:
		dst = AppendLen(dst, uint64(lp.Count()))
		for it := lp.Iter(); it.Next(); {
			if e := it.Elem(); e.IsInt {
				dst = AppendInt(dst, e.Int)
			} else {
				dst = AppendString(dst, e.Str, compress)
			}
		}
		return dst
	}
	return AppendString(dst, lp, compress)
}

// RecordOptions are the options for writing keys.
type RecordOptions struct {
	Compress bool   // LZF where it pays
	Second   uint32 // the present second, for how long or often keys were used (store.AccessKind)
	Valkey   bool   // write hashes with fields that expire as Valkey 9 reads them
}

// AppendRecord appends the key that o is on, with its value. The caller holds the lock of
// o's slot.
func AppendRecord(dst []byte, o *store.Obj, opts *RecordOptions) []byte {
	dst = appendKeyOf(dst, o, opts)
	if typeIn(o, opts.Valkey) == TypeHashValkey {
		return appendValkeyHash(dst, o, opts.Compress)
	}
	return AppendBody(dst, o, opts.Compress)
}

// appendKeyOf appends what comes before the body.
func appendKeyOf(dst []byte, o *store.Obj, opts *RecordOptions) []byte {
	k := Key{Name: o.Key(), ExpireAtMs: o.ExpireAt()}
	k.IdleSec, k.Freq = o.AccessFacts(opts.Second)
	return AppendKey(dst, &k, typeIn(o, opts.Valkey), opts.Compress)
}
