package rdb

import (
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
)

// TypeOf returns the type with which the value of o is written. Layouts choose one that every
// server since Redis 7.0 reads, unless no such server can hold the value or opt allows more.
func TypeOf(o *store.Obj, opt store.EncodeOptions) Type {
	return Type(o.Impl().RDBType(o.Bytes(), opt))
}

// AppendBody appends the body that goes with TypeOf. It allocates only to grow dst. The caller
// holds the lock of o's slot, as for all functions in this file.
func AppendBody(dst []byte, o *store.Obj, opt store.EncodeOptions) []byte {
	opt.Key = o.Key()
	return o.Impl().Encode(dst, o.Arena(), o.Bytes(), opt)
}

// AppendDump appends the DUMP payload of the value of o.
func AppendDump(dst []byte, o *store.Obj, compress bool) []byte {
	return AppendDumpFor(dst, o, store.EncodeOptions{Compress: compress})
}

// AppendValkeyDump is AppendDump for a Valkey 9, which accepts a hash with fields that
// expire only in its own form. Other values are the same.
func AppendValkeyDump(dst []byte, o *store.Obj, compress bool) []byte {
	return AppendDumpFor(dst, o, store.EncodeOptions{Compress: compress, Valkey: true})
}

// AppendDumpFor is AppendDump with all options.
func AppendDumpFor(dst []byte, o *store.Obj, opt store.EncodeOptions) []byte {
	start, t := len(dst), TypeOf(o, opt)
	return appendDumpFooter(AppendBody(append(withRoomFor(dst, o, t), t.Byte()), o, opt), start, uint16(t.MinVersion()))
}

// withRoomFor returns dst with room for the payload of a big collection. Its elements are appended one by one, and
// the steps by which dst grows would leave three times its size as garbage. Other values may shrink to nearly nothing.
func withRoomFor(dst []byte, o *store.Obj, t Type) []byte {
	if kind := t.Kind(); kind == KindString || kind == KindModule {
		return dst
	}
	size := o.MemUsed()
	if size < LongString || size <= cap(dst)-len(dst) {
		return dst
	}
	return append(make([]byte, 0, len(dst)+size+size/16), dst...)
}

// RecordOptions are the options for writing keys.
type RecordOptions struct {
	Compress bool   // LZF where it pays
	Second   uint32 // the present second, for how long or often keys were used (store.AccessKind)
	Valkey   bool   // write hashes with fields that expire as Valkey 9 reads them
	Backlens ds.Backlens
}

func (r *RecordOptions) encode() store.EncodeOptions {
	return store.EncodeOptions{Compress: r.Compress, Valkey: r.Valkey, Backlens: r.Backlens}
}

// AppendRecord appends the key that o is on, with its value.
func AppendRecord(dst []byte, o *store.Obj, opts *RecordOptions) []byte {
	return AppendBody(appendKeyOf(dst, o, opts), o, opts.encode())
}

// appendKeyOf appends what comes before the body.
func appendKeyOf(dst []byte, o *store.Obj, opts *RecordOptions) []byte {
	k := Key{Name: o.Key(), ExpireAtMs: o.ExpireAt(), NoEvict: o.NoEvict()}
	k.IdleSec, k.Freq = o.AccessFacts(opts.Second)
	return AppendKey(dst, &k, TypeOf(o, opts.encode()), opts.Compress)
}
