package list

import (
	"iter"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/list/quicklist"
)

// What SORT needs of lists.

// Each calls visit for the elements of a list, from the tail if backward is set.
func Each(o *store.Obj, backward bool, visit func(e ds.Elem)) {
	if o.Layout() == linked {
		from := 0
		if backward {
			from = -1
		}
		for it := quicklist.Open(o.Arena(), o.Bytes()).Iter(from, backward); it.Valid(); it.Next() {
			visit(it.Elem())
		}
		return
	}
	p := ds.LP(o.Bytes())
	if backward {
		for off := p.Seek(-1); off >= 0; off = p.Prev(off) {
			visit(p.Get(off))
		}
		return
	}
	for it := p.Iter(); it.Next(); {
		visit(it.Elem())
	}
}

// Store replaces the key in argument i by a list of the elements, which may be views of its old
// value, and replies with their number. Without elements it deletes the key.
func Store(c *command.Ctx, i int, event string, elements iter.Seq[[]byte]) {
	fill := c.Limits().ListSize
	var lp ds.SliceBuf
	ds.LPInit(&lp)
	var hdr [quicklist.HeaderSize]byte
	var q quicklist.List
	layout, n := listpack, 0
	for e := range elements {
		need := int64(len(e) + command.ElementBytes)
		if !c.Claim(need) {
			if layout == linked {
				q.Free()
			}
			return
		}
		n++
		if layout == listpack && !quicklist.NodeFits(fill, len(lp.B)+ds.LPElemSize(e), n) {
			layout = linked
			q = quicklist.Init(ds.Arena{Heap: c.DB.Store().Heap, Shard: c.HeapShard(i)}, hdr[:])
			q.AppendPacked(lp.B, fill)
		}
		if layout == listpack {
			ds.LPAppend(&lp, e)
		} else {
			q.PushTail(e, fill)
		}
		c.Unclaim(need)
	}

	o := c.Obj(1)
	exists := c.FindWrite(i, o)
	if n == 0 {
		if exists {
			c.Delete(o)
			c.Changed(i, "del")
		}
		c.Int(0)
		return
	}
	v := lp.B
	if layout == linked {
		q.Compress(c.Limits().ListCompress)
		v = hdr[:]
	}
	if exists {
		c.Overwriting(i, o, TypeID)
		copy(o.ResetExpire(layout, len(v), 0), v)
	} else {
		copy(c.Create(i, o, layout, len(v)), v)
	}
	c.Changed(i, event)
	c.Dirty += int64(n) - 1
	c.Int(int64(n))
}
