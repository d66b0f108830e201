package datatypes

import (
	"fmt"
	"math"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
)

// copyBytes bounds what copyValue allocates.
func copyBytes(src *store.Obj) int64 {
	n := int64(src.MemSampled(math.MaxInt))
	if src.Type() == store.String {
		return n
	}
	return n + n/4 // a table that is being resized, nodes that are less full
}

// copyValue makes key in db, which must not exist, with a copy of src's value, encoding and
// expiry, and points dst at it. It copies elements one by one only where the encoding keeps
// them outside of the record.
func copyValue(c *command.Ctx, src *store.Obj, db *store.DB, key []byte, dst *store.Obj) {
	v := src.Bytes()
	to := c.CreateIn(db, key, dst, src.Type(), src.Encoding(), len(v), src.ExpireAt())
	from, arena := src.Arena(), dst.Arena()
	switch src.Encoding() {
	case store.Raw, store.Embstr, store.Int, store.Listpack, store.Intset:
		copy(to, v)
	case store.ListpackTTL:
		copy(to, v)
		dst.NoteFieldTime()
	case store.HashtableTTL:
		old, t := ds.OpenTTLTable(from, v), ds.InitTTLTable(arena, to)
		t.Reserve(old.Len())
		old.Each(func(field, value []byte, at int64) bool {
			t.Set(field, value, at)
			return true
		})
		dst.NoteFieldTime()
	case store.Hashtable:
		old, t := ds.OpenTable(from, v), ds.InitTable(arena, to)
		t.Reserve(old.Len())
		old.Each(func(field, value []byte) bool {
			t.Put(field, value)
			return true
		})
	case store.Quicklist:
		fill := c.Env.Limits().ListSize
		q := ds.InitQuicklist(arena, to)
		ds.OpenQuicklist(from, v).Nodes(func(data []byte, plain bool) bool {
			if plain {
				q.AppendPlain(data, fill)
			} else {
				q.AppendPacked(data, fill)
			}
			q.Compress(c.Env.Limits().ListCompress)
			return true
		})
	case store.Skiplist:
		z := ds.InitZSet(arena, to)
		ds.OpenZSet(from, v).Each(func(member []byte, score float64) bool {
			z.Set(member, score)
			return true
		})
	case store.StreamTree:
		ds.OpenStream(from, v).CopyTo(ds.InitStream(arena, to))
	default:
		panic(fmt.Sprintf("datatypes: no copy of encoding %v", src.Encoding()))
	}
}
