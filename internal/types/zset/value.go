package zset

import (
	"bytes"
	"strconv"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
	"github.com/skeindb/skein/internal/types/zset/zpack"
)

// A sorted set is a listpack of members and scores until it has more members, or longer
// ones, than zset-max-listpack-entries and -value allow. Then it is a ds.ZSet, which users
// know as skiplist, and stays one however small it becomes, until it is stored again. Ranks
// count from 0, in ascending order.
//
// The functions here take a cursor on a sorted set. None of them deletes an empty set.

func zsetTree(o *store.Obj) ds.ZSet { return ds.OpenZSet(o.Arena(), o.Bytes()) }

func zsetLen(o *store.Obj) int {
	if o.Layout() == listpack {
		return ds.LP(o.Bytes()).Count() / 2
	}
	return zsetTree(o).Len()
}

// zsetCreate makes an empty sorted set at the key in argument i, in the form that suits n
// members of at most longest bytes.
func zsetCreate(c *command.Ctx, i int, o *store.Obj, n, longest int) {
	if l := c.Limits(); n > l.ZSetEntries || longest > l.ZSetValue {
		c.Create(i, o, skiplist, ds.ZSetHeader)
		ds.InitZSet(o.Arena(), o.Bytes())
		return
	}
	c.Create(i, o, listpack, ds.LPEmptySize)
	ds.LPInit(o)
}

// zsetGrow turns a listpack into a tree.
func zsetGrow(o *store.Obj) {
	var hdr [ds.ZSetHeader]byte
	var tmp [20]byte
	z := ds.InitZSet(o.Arena(), hdr[:])
	p := ds.LP(o.Bytes())
	for off := p.First(); off >= 0; {
		scoreOff := p.After(off)
		z.Set(p.Get(off).Text(tmp[:]), zpack.Score(p, scoreOff))
		off = p.Next(scoreOff)
	}
	copy(o.Recode(skiplist, len(hdr)), hdr[:])
}

func zsetScore(o *store.Obj, member []byte) (score float64, ok bool) {
	if o.Layout() != listpack {
		return zsetTree(o).Score(member)
	}
	p := ds.LP(o.Bytes())
	off := p.Find(p.First(), member, 1)
	if off < 0 {
		return 0, false
	}
	return zpack.Score(p, p.After(off)), true
}

func zsetRank(o *store.Obj, member []byte) (rank int, ok bool) {
	if o.Layout() == listpack {
		off, rank, _ := zpack.Find(ds.LP(o.Bytes()), member)
		return rank, off >= 0
	}
	return zsetTree(o).Rank(member)
}

// zsetPut sets the score of member, which may be new, and changes the set to the larger
// form if necessary. changed is true if member existed with another score.
func zsetPut(l *command.Limits, o *store.Obj, member []byte, score float64) (added, changed bool) {
	if o.Layout() == listpack {
		p := ds.LP(o.Bytes())
		if p.Count()/2 < l.ZSetEntries && len(member) <= l.ZSetValue && ds.LPSafeToAdd(p, len(member)) ||
			p.Find(p.First(), member, 1) >= 0 {
			return zpack.Set(o, member, score)
		}
		zsetGrow(o)
	}
	return zsetTree(o).Set(member, score)
}

func zsetRemove(o *store.Obj, member []byte) bool {
	if o.Layout() == listpack {
		return ds.LPDeletePair(o, member)
	}
	return zsetTree(o).Delete(member)
}

// zsetCut removes n members from rank first on. There must be that many.
func zsetCut(o *store.Obj, first, n int) {
	if o.Layout() == listpack {
		ds.LPDelete(o, ds.LP(o.Bytes()).Seek(2*first), 2*n)
		return
	}
	zsetTree(o).DeleteRange(first, n)
}

// zsetCursor is a position in a sorted set of either form, moving up or down. Any change to
// the set makes it invalid.
type zsetCursor struct {
	p    ds.LP // nil for a tree
	off  int
	back bool
	it   ds.ZIter
}

// zsetAt returns a cursor at a rank. It is not valid if there is no such rank.
func zsetAt(o *store.Obj, rank int, back bool) zsetCursor {
	if o.Layout() != listpack {
		return zsetCursor{it: zsetTree(o).ByRank(rank), back: back}
	}
	z := zsetCursor{p: o.Bytes(), off: -1, back: back}
	if rank >= 0 {
		z.off = z.p.Seek(2 * rank)
	}
	return z
}

func (z *zsetCursor) valid() bool {
	if z.p != nil {
		return z.off >= 0
	}
	return z.it.Valid()
}

func (z *zsetCursor) member() ds.Elem {
	if z.p != nil {
		return z.p.Get(z.off)
	}
	return ds.Elem{Str: z.it.Member()}
}

func (z *zsetCursor) score() float64 {
	if z.p != nil {
		return zpack.Score(z.p, z.p.After(z.off))
	}
	return z.it.Score()
}

func (z *zsetCursor) next() {
	switch {
	case z.p == nil && z.back:
		z.it.Prev()
	case z.p == nil:
		z.it.Next()
	case z.back:
		if z.off = z.p.Prev(z.off); z.off >= 0 {
			z.off = z.p.Prev(z.off)
		}
	default:
		z.off = z.p.Next(z.p.After(z.off))
	}
}

// zsetReply replies with n members, ascending from rank first or, if back is set,
// descending from the last of them.
func zsetReply(c *command.Ctx, o *store.Obj, first, n int, back, scores, pairs bool) {
	zsetReplyHeader(c, n, scores, pairs)
	if n == 0 {
		return
	}
	if back {
		first += n - 1
	}
	if o.Layout() == listpack {
		if back {
			for z := zsetAt(o, first, true); n > 0; n-- {
				zsetReplyMember(c, z.member(), z.score(), scores, pairs)
				z.next()
			}
			return
		}
		p := ds.LP(o.Bytes())
		for off := p.Seek(2 * first); n > 0; n-- {
			scoreOff, score := p.After(off), 0.0
			if scores {
				score = zpack.Score(p, scoreOff)
			}
			zsetReplyMember(c, p.Get(off), score, scores, pairs)
			off = p.After(scoreOff)
		}
		return
	}
	var run ds.ZRun
	for it := zsetTree(o).ByRank(first); n > 0 && !c.TooLong; {
		k := it.Read(&run, n, back)
		n -= k
		if !scores {
			for _, member := range run.Member[:k] {
				c.Bulk(member)
			}
			continue
		}
		for i := range k {
			zsetReplyMember(c, ds.Elem{Str: run.Member[i]}, run.Score[i], true, pairs)
		}
	}
}

// zsetReplyHeader begins a reply of n members, each of which zsetReplyMember adds: with its
// score if scores is set, and as an array of the two if pairs is set.
func zsetReplyHeader(c *command.Ctx, n int, scores, pairs bool) {
	if scores && !pairs {
		n *= 2
	}
	c.Array(n)
}

func zsetReplyMember(c *command.Ctx, member ds.Elem, score float64, scores, pairs bool) {
	if scores && pairs {
		c.Array(2)
	}
	collection.ReplyElem(c, member)
	if scores {
		c.Double(score)
	}
}

// zentry is a member of a result. The member is a view of a source or Go memory.
type zentry struct {
	member []byte
	score  float64
}

// zsetResult collects the members of a result.
type zsetResult struct {
	entries []zentry
	longest int
	digits  []byte // texts of members that the source holds as integers
}

func (r *zsetResult) add(e ds.Elem, score float64) {
	text := e.Str
	if e.IsInt {
		at := len(r.digits)
		r.digits = strconv.AppendInt(r.digits, e.Int, 10)
		text = r.digits[at:len(r.digits):len(r.digits)] // it keeps its memory when digits grows
	}
	r.longest = max(r.longest, len(text))
	r.entries = append(r.entries, zentry{text, score})
}

// treeBytes returns the memory to claim before the entries are added to a sorted set.
func (r *zsetResult) treeBytes() int64 {
	need := int64(len(r.entries)) * command.ElementBytes
	for _, e := range r.entries {
		need += int64(len(e.member))
	}
	return need
}

// store makes the result the value of the key in argument i, or deletes that key if the
// result is empty, and replies with the number of members. The new value is built
// separately, as the key may be one of the sources.
func (r *zsetResult) store(c *command.Ctx, i int, event string) {
	l, o := c.Limits(), c.Obj(0)
	var lp ds.SliceBuf
	var hdr [ds.ZSetHeader]byte
	enc, v := listpack, []byte(nil)
	if n := len(r.entries); n == 0 {
		if c.FindWrite(i, o) {
			c.Delete(o)
			c.Changed(i, "del")
		}
		c.Int(0)
		return
	} else if n <= l.ZSetEntries && r.longest <= l.ZSetValue {
		ds.LPInit(&lp)
		for _, e := range r.entries {
			zpack.Insert(&lp, e.member, e.score)
		}
		v = lp.B
	} else {
		need := r.treeBytes()
		if !c.Claim(need) {
			return
		}
		defer c.Unclaim(need)
		z := ds.InitZSet(ds.Arena{Heap: c.DB.Store().Heap, Shard: c.HeapShard(i)}, hdr[:])
		z.Reserve(n)
		for _, e := range r.entries {
			z.Set(e.member, e.score)
		}
		enc, v = skiplist, hdr[:]
	}
	if c.FindWrite(i, o) {
		c.Overwriting(i, o, TypeID)
		copy(o.ResetExpire(enc, len(v), 0), v)
	} else {
		copy(c.Create(i, o, enc, len(v)), v)
	}
	c.Changed(i, event)
	c.Int(int64(len(r.entries)))
}

// storeAsZadds is store, propagated as a deletion and ZADD instead of the command itself.
func (r *zsetResult) storeAsZadds(c *command.Ctx, i int, event string) {
	effects := r.zadds(c, i)
	if r.store(c, i, event); c.Dirty == 0 {
		return
	}
	c.Propagate(c.DelName(), c.Argv[i])
	for _, zadd := range effects {
		c.Propagate(zadd...)
	}
	if o := c.Obj(0); c.Peek(i, o) {
		c.PropagateNoEvict(o)
	}
}

// zaddBatch is how many members are propagated with one ZADD.
const zaddBatch = 1000

// zadds returns commands that add the entries of r to the key in argument i. They are
// propagated instead of the command that found the entries: if that calculates with
// floating point numbers, another server's last digit may differ. Members are copied, since
// the key may be the source.
func (r *zsetResult) zadds(c *command.Ctx, i int) (cmds [][][]byte) {
	if !c.LogOn {
		return nil
	}
	for from := 0; from < len(r.entries); from += zaddBatch {
		args := [][]byte{[]byte("ZADD"), c.Argv[i]}
		for _, e := range r.entries[from:min(from+zaddBatch, len(r.entries))] {
			args = append(args, zpack.AppendScore(nil, e.score), bytes.Clone(e.member))
		}
		cmds = append(cmds, args)
	}
	return cmds
}

// EachMember calls visit for the members in order, from the highest if backward is set.
func EachMember(o *store.Obj, backward bool, visit func(member ds.Elem)) {
	n, first := zsetLen(o), 0
	if backward {
		first = n - 1
	}
	for z := zsetAt(o, first, backward); ; z.next() {
		visit(z.member())
		if n--; n == 0 {
			return
		}
	}
}
