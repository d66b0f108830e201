package zset

import (
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/types/collection"
	"github.com/skeindb/skein/internal/types/zset/zpack"
)

// Decode implements rdb.Codec.
func (Type) Decode(b *rdb.Builder, v *rdb.Value) error {
	return decode(b, v)
}

// Check implements rdb.Codec.
func (Type) Check(v *rdb.Value) {
	if lp, ok := v.Listpack(); !ok {
		v.CheckElements()
	} else if err := zpack.Validate(lp, true); err != nil {
		v.Corrupt("%v", err)
	}
}

// Rewrite implements rdb.Codec.
func (Type) Rewrite(w *rdb.CommandWriter, key []byte, v *rdb.Value) {
	for e := (rdb.Elem{}); v.Next(&e); {
		w.Add("ZADD", key, resp.AppendDouble(nil, e.Score), e.Str)
	}
}

// decode takes over a small packed sorted set if it is in order. It builds any other as a
// big one, and packs it at the end if it turns out small.
func decode(b *rdb.Builder, v *rdb.Value) error {
	l := &b.Limits
	if lp, ok := v.Listpack(); ok {
		n := lp.Count() / 2
		if n == 0 {
			return rdb.ErrEmpty
		}
		if err := zpack.Validate(lp, true); err != nil {
			v.Corrupt("%v", err)
			return nil
		}
		if n <= l.ZSetEntries && collection.Longest(lp, 2) <= l.ZSetValue {
			b.Set(listpack, lp)
			if !b.Distinct(lp, n, 2) {
				v.Corrupt("a member twice")
			}
			return nil
		}
		if !b.ClaimUnpacked(v, lp) {
			return nil
		}
		var text [20]byte
		z := beginSkiplist(b)
		for it := lp.Iter(); it.Next(); {
			e := it.Elem()
			it.Next()
			x := it.Elem()
			score, _ := x.Float()
			if added, _ := z.Set(e.Text(text[:0]), score); !added {
				v.Corrupt("a member twice")
				return nil
			}
		}
		return nil
	}
	z := beginSkiplist(b)
	longest := 0
	for e := (rdb.Elem{}); b.Next(v, &e); {
		if added, _ := z.Set(e.Str, e.Score); !added {
			v.Corrupt("member %q twice", e.Str)
			return nil
		}
		longest = max(longest, len(e.Str))
	}
	switch n := z.Len(); {
	case n == 0:
		return rdb.ErrEmpty
	case n > l.ZSetEntries || longest > l.ZSetValue:
		return nil
	}
	ds.LPInit(&b.Packed)
	z.Each(func(member []byte, score float64) bool {
		var text [32]byte
		ds.LPAppendPair(&b.Packed, member, zpack.AppendScore(text[:0], score))
		return true
	})
	b.Drop()
	b.Set(listpack, b.Packed.B)
	return nil
}

func beginSkiplist(b *rdb.Builder) ds.ZSet {
	return ds.InitZSet(b.Arena(), b.Header(skiplist, ds.ZSetHeader))
}
