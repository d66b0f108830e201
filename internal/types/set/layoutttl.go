package set

import (
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
	"github.com/skeindb/skein/internal/types/expiring"
	"github.com/skeindb/skein/internal/types/expiring/ttlpack"
)

// The layouts of a set with at least one member that expires. Both are written member by member.

// timed has the methods that these layouts share.
type timed struct{}

var _, _ store.ExpiringLayout = listpackTTLLayout{}, tableTTLLayout{}

func (timed) RDBType([]byte, store.EncodeOptions) uint8 { return uint8(rdb.TypeSetTTL) }

func (timed) ReapNames() (command, event string) { return timedMembers.ReapNames() }

func (timed) Reap(o *store.Obj, now int64, limit int, named [][]byte, fn func(member []byte)) (n int, empty bool) {
	return timedMembers.Reap(o, now, limit, named, fn)
}

// listpackTTLLayout is a small one.
type listpackTTLLayout struct {
	expiring.Triplets
	timed
}

func (listpackTTLLayout) Info() store.LayoutInfo {
	return store.LayoutInfo{ID: listpackTTL, Encoding: "listpackex", RDBVersion: rdb.TypeSetTTL.MinVersion()}
}

func (listpackTTLLayout) Digest(d *store.Digest, _ ds.Arena, v []byte) {
	ttlpack.Each(v, func(member, _ []byte, at int64) { digestTimed(d, member, at) })
}

func (l listpackTTLLayout) Encode(dst []byte, a ds.Arena, v []byte, opt store.EncodeOptions) []byte {
	first := ttlpack.FirstTime(v)
	dst = appendTimedHead(dst, first, l.Len(a, v))
	var text [20]byte
	for it := ds.LP(v).Iter(); it.Next(); {
		member := it.Elem().Text(text[:])
		it.Next()
		it.Next()
		dst = appendTimed(dst, member, it.Elem().Int, first, opt)
	}
	return dst
}

func (listpackTTLLayout) Debug(subcommand string, o *store.Obj, _ *store.Limits) string {
	return collection.DebugListpack(subcommand, o.Bytes())
}

// tableTTLLayout is a large one.
type tableTTLLayout struct {
	expiring.Table
	timed
}

func (tableTTLLayout) Info() store.LayoutInfo {
	return store.LayoutInfo{ID: hashtableTTL, Encoding: "hashtable", OwnsMemory: true, StartsWithDict: true, RDBVersion: rdb.TypeSetTTL.MinVersion()}
}

func (tableTTLLayout) Digest(d *store.Digest, a ds.Arena, v []byte) {
	ds.OpenTTLTable(a, v).Each(func(member, _ []byte, at int64) bool {
		digestTimed(d, member, at)
		return true
	})
}

func (tableTTLLayout) Encode(dst []byte, a ds.Arena, v []byte, opt store.EncodeOptions) []byte {
	t := ds.OpenTTLTable(a, v)
	first := t.FirstTime()
	dst = appendTimedHead(dst, first, t.Len())
	t.Each(func(member, _ []byte, at int64) bool {
		dst = appendTimed(dst, member, at, first, opt)
		return true
	})
	return dst
}

func (tableTTLLayout) BeginRead(a ds.Arena, v []byte, opt store.EncodeOptions, out store.PieceWriter) store.Reader {
	t := ds.OpenTTLTable(a, v)
	first := t.FirstTime()
	out.Extend(appendTimedHead(out.Buffer(), first, t.Len()), 0)
	return t.Read(func(member, _ []byte, at int64) {
		out.Extend(appendTimed(out.Buffer(), member, at, first, opt), len(member))
	})
}

func appendTimedHead(dst []byte, firstTime int64, members int) []byte {
	return rdb.AppendLen(rdb.AppendMs(dst, firstTime), uint64(members))
}

func appendTimed(dst, member []byte, at, firstTime int64, opt store.EncodeOptions) []byte {
	return rdb.AppendString(rdb.AppendElementTime(dst, at, firstTime), member, opt.Compress)
}

// digestTimed adds a member, and whether it expires.
func digestTimed(d *store.Digest, member []byte, at int64) {
	if at == 0 {
		d.Add(member)
		return
	}
	var e store.Digest
	e.Mix(member)
	e.Add([]byte("!!sexpire!!"))
	d.Add(e[:])
}
