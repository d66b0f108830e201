package list

import (
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/types/list/quicklist"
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
		w.Add("RPUSH", key, e.Str)
	}
}

// decode takes over packed nodes unchanged if they are within the limit.
func decode(b *rdb.Builder, v *rdb.Value) error {
	fill := b.Limits.ListSize
	if lp, ok := v.Listpack(); ok {
		switch n := lp.Count(); {
		case n == 0:
			return rdb.ErrEmpty
		case quicklist.NodeFits(fill, len(lp), n):
			b.Set(listpack, lp)
			return nil
		case !b.Claim(v, 2*len(lp)):
			return nil
		}
		q := beginQuicklist(b)
		q.PushAll(lp, fill)
		q.Compress(b.Limits.ListCompress)
		return nil
	}
	q := beginQuicklist(b)
	if v.Type() == rdb.TypeListQuicklist2 {
		for {
			data, single, ok := v.Node()
			switch {
			case !ok || !b.Claim(v, len(data)+len(data)/4):
				return packSmall(b, v, q)
			case single:
				q.PushTail(data, fill)
			case quicklist.NodeFits(fill, len(data), ds.LP(data).Count()):
				q.AppendPacked(data, fill)
			default:
				q.PushAll(data, fill)
			}
			q.Compress(b.Limits.ListCompress) // as it grows: it may not fit otherwise
		}
	}
	var e rdb.Elem
	for b.Next(v, &e) {
		q.PushTail(e.Str, fill)
		q.Compress(b.Limits.ListCompress)
	}
	return packSmall(b, v, q)
}

func beginQuicklist(b *rdb.Builder) quicklist.List {
	return quicklist.Init(b.Arena(), b.Header(linked, quicklist.HeaderSize))
}

// packSmall turns a list of one small node into a listpack.
func packSmall(b *rdb.Builder, v *rdb.Value, q quicklist.List) error {
	if v.Err() != nil {
		return v.Err()
	}
	if q.Len() == 0 {
		return rdb.ErrEmpty
	}
	lp, ok := q.Single()
	if !ok || !quicklist.NodeFits(b.Limits.ListSize, len(lp), ds.LP(lp).Count()) {
		return nil
	}
	b.Packed.B = append(b.Packed.B[:0], lp...)
	b.Drop()
	b.Set(listpack, b.Packed.B)
	return nil
}
