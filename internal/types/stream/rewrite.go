package stream

import (
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
)

func rewriteID(id rdb.StreamID) []byte { return fmt.Appendf(nil, "%d-%d", id.Ms, id.Seq) }

// rewrite writes a stream that has been checked while it was read.
//
// A pending entry outlives the stream entry that it refers to, but XCLAIM can only recreate it
// for an entry that exists. The same holds for idempotent IDs. So each of these gets a placeholder,
// which is removed at the end.
func rewrite(w *rdb.CommandWriter, key []byte, st *rdb.Stream) {
	st = withinLimits(st)
	var waiting, gone []rdb.StreamID // pending IDs that are yet to come; those that got a placeholder
	for i := range st.Groups {
		for _, p := range st.Groups[i].Pending {
			if canExist(st, p.ID) {
				waiting = append(waiting, p.ID)
			}
		}
	}
	for _, r := range st.Requests {
		if canExist(st, r.Entry) {
			waiting = append(waiting, r.Entry)
		}
	}
	slices.SortFunc(waiting, rdb.StreamID.Compare)
	waiting = slices.Compact(waiting)
	placeholdersUpTo := func(live rdb.StreamID, exists bool) {
		for ; len(waiting) > 0 && !live.Less(waiting[0]); waiting = waiting[1:] {
			if id := waiting[0]; id != live || !exists {
				gone = append(gone, id)
				w.Put([]byte("XADD"), key, rewriteID(id), []byte("x"), []byte("y"))
			}
		}
	}
	var first rdb.StreamID // of the live entries
	for i := range st.Nodes {
		liveEntries(&st.Nodes[i], func(id rdb.StreamID, fields [][]byte) {
			if first == (rdb.StreamID{}) {
				first = id
			}
			placeholdersUpTo(id, true)
			w.Put(append([][]byte{[]byte("XADD"), key, rewriteID(id)}, fields...)...)
		})
	}
	placeholdersUpTo(st.Last, false)
	if st.Length == 0 && len(gone) == 0 { // create it, and remove the entry again
		w.Put([]byte("XADD"), key, []byte("MAXLEN"), []byte("0"), []byte("0-1"), []byte("x"), []byte("y"))
	}
	setID := func(added uint64) {
		w.Put([]byte("XSETID"), key, rewriteID(st.Last), []byte("ENTRIESADDED"), strconv.AppendUint(nil, added, 10), []byte("MAXDELETEDID"), rewriteID(st.MaxDeleted))
	}
	setID(max(st.Added, uint64(st.Length)+uint64(len(gone))))
	rewriteGroups(w, key, st)
	rewriteIdempotence(w, key, st)
	if len(gone) == 0 {
		return
	}
	// Placeholders at the head are trimmed: XDEL would set the greatest deleted ID of a stream
	// that has none, and XSETID cannot clear that.
	if st.Length == 0 {
		w.Put([]byte("XTRIM"), key, []byte("MAXLEN"), []byte("0"))
	} else {
		w.Put([]byte("XTRIM"), key, []byte("MINID"), rewriteID(first))
		for _, id := range gone {
			if first.Less(id) {
				w.Put([]byte("XDEL"), key, rewriteID(id))
			}
		}
	}
	setID(st.Added)
}

// withinLimits returns st with totals that XSETID accepts. Redis 7.0 lets the last ID go below the
// greatest deleted one, and a payload may hold any number of added entries.
func withinLimits(st *rdb.Stream) *rdb.Stream {
	within := *st
	if st.Last.Less(st.MaxDeleted) {
		within.MaxDeleted = st.Last
	}
	within.Added = min(max(st.Added, st.Length), math.MaxInt64)
	return &within
}

// canExist reports whether the stream can have an entry with this ID. After XSETID has lowered the last
// ID, pending entries and idempotent IDs may lie beyond it; no commands can recreate those.
func canExist(st *rdb.Stream, id rdb.StreamID) bool {
	return !st.Last.Less(id) && id != (rdb.StreamID{})
}

// rewriteGroups writes the consumer groups of a stream.
func rewriteGroups(w *rdb.CommandWriter, key []byte, st *rdb.Stream) {
	for i := range st.Groups {
		g := &st.Groups[i]
		w.Put([]byte("XGROUP"), []byte("CREATE"), key, g.Name, rewriteID(g.Last), []byte("ENTRIESREAD"), strconv.AppendInt(nil, g.EntriesRead, 10))
		owns := make([]bool, len(g.Consumers))
		for _, p := range g.Pending {
			if p.Consumer == rdb.NoConsumer {
				continue
			}
			owns[p.Consumer] = true
			w.Put([]byte("XCLAIM"), key, g.Name, g.Consumers[p.Consumer].Name, []byte("0"), rewriteID(p.ID), []byte("TIME"), strconv.AppendInt(nil, p.DeliveredMs, 10),
				[]byte("RETRYCOUNT"), appendUint(nil, min(p.Deliveries, math.MaxInt64)), []byte("JUSTID"), []byte("FORCE"))
		}
		for _, k := range g.Released {
			p := &g.Pending[k]
			w.Put([]byte("XNACK"), key, g.Name, []byte("FAIL"), []byte("IDS"), []byte("1"), rewriteID(p.ID),
				[]byte("RETRYCOUNT"), appendUint(nil, min(p.Deliveries, math.MaxInt64)), []byte("FORCE"))
		}
		for j := range g.Consumers {
			if !owns[j] {
				w.Put([]byte("XGROUP"), []byte("CREATECONSUMER"), key, g.Name, g.Consumers[j].Name)
			}
		}
	}
}

// rewriteIdempotence writes the idempotent IDs of a stream, and its settings for them.
func rewriteIdempotence(w *rdb.CommandWriter, key []byte, st *rdb.Stream) {
	if st.Idmp != ds.DefaultIdmp {
		w.Put([]byte("XCFGSET"), key, []byte("IDMP-DURATION"), appendUint(nil, st.Idmp.Duration), []byte("IDMP-MAXSIZE"), appendUint(nil, st.Idmp.MaxSize))
	}
	for _, r := range st.Requests {
		if canExist(st, r.Entry) {
			w.Put([]byte("XIDMPRECORD"), key, r.Producer, r.IID, rewriteID(r.Entry))
		}
	}
}

// liveEntries calls fn with each live entry of a node; fields and values alternate.
func liveEntries(n *rdb.StreamNode, fn func(id rdb.StreamID, fields [][]byte)) {
	it := n.Listpack.Iter()
	next := func() ds.Elem {
		it.Next()
		return it.Elem()
	}
	number := func() int64 {
		v, _ := next().AsInt()
		return v
	}
	text := func() []byte { return next().Append(nil) }
	number() // live
	number() // deleted
	master := make([][]byte, number())
	for i := range master {
		master[i] = text()
	}
	number() // the end of the head
	const deleted, sameFields = 1, 2
	for it.Next() {
		flags, _ := it.Elem().AsInt()
		id := rdb.StreamID{Ms: n.Key.Ms + uint64(number()), Seq: n.Key.Seq + uint64(number())}
		var fields [][]byte
		if flags&sameFields != 0 {
			for _, f := range master {
				fields = append(fields, f, text())
			}
		} else {
			for range 2 * number() {
				fields = append(fields, text())
			}
		}
		number() // number of elements, for walking back
		if flags&deleted != 0 {
			continue
		}
		fn(id, fields)
	}
}
