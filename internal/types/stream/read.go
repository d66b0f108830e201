package stream

import (
	"bytes"
	"strconv"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
)

// XREAD and XREADGROUP. A blocked call is run again when one of its streams has changed; by
// then "$" has been replaced by the id that it stood for. XREADGROUP waits for its group.
// So it is also run again, and fails, when the key is gone or holds something else, while
// XREAD keeps waiting.

func streamReadSpecs() []*command.Spec {
	streams := func(start int) []command.KeySpec {
		return []command.KeySpec{{Flags: command.RO | command.Access, Keyword: "STREAMS", StartFrom: start, Last: -1, Step: 1, Limit: 2}}
	}
	return []*command.Spec{
		{Name: "xread", Group: streamGroup, Since: "5.0.0", Arity: -4, TimeoutArg: command.AfterBlock,
			Complexity: "O(N) for each stream, N being the number of entries returned.",
			Summary:    "Returns the entries after the given IDs from one or more streams. Can block until an entry arrives.",
			Syntax:     "[COUNT count] [MAXCOUNT maxcount:integer] [MAXSIZE maxsize:integer] [BLOCK milliseconds] STREAMS {streams: key... id...}",
			Flags:      command.ReadOnly | command.Blocking, Keys: streams(1), Run: xread},
		{Name: "xreadgroup", Group: streamGroup, Since: "5.0.0", Arity: -7, TimeoutArg: command.AfterBlock,
			Complexity: "O(M) for each stream, M being the number of entries returned; O(N) if N clients wait for the same stream.",
			Summary:    "Returns new or pending entries for a consumer in a consumer group. Can block until an entry arrives.",
			Syntax:     "GROUP {group-block: group consumer} [COUNT count] [MAXCOUNT maxcount:integer] [MAXSIZE maxsize:integer] [BLOCK milliseconds] [CLAIM min-idle-time:integer] [NOACK] STREAMS {streams: key... id...}",
			Flags:      command.Write | command.Blocking, Keys: streams(4), Run: xread},
	}
}

// readArgs are the arguments of XREAD or XREADGROUP.
type readArgs struct {
	group   bool
	name    []byte // of the group
	user    []byte // the consumer
	noAck   bool
	count   int64
	block   int64 // milliseconds, -1: do not wait
	claim   int64 // first deliver entries that have been idle for so many milliseconds; -1: do not
	keys    int   // position of the first key
	streams int   // number of keys

	// The limits of the whole reply, 0 for none. It has at least one entry, and its last one may pass maxBytes.
	maxEntries, maxBytes int64
	entries              int64 // of the streams that have been served
	replyStart           int

	claimableAt int64 // when the next pending entry will have been idle for long enough; 0: none is known
}

func parseRead(c *command.Ctx) (r readArgs, ok bool) {
	r.group = c.Spec.Name == "xreadgroup"
	r.block, r.claim = -1, -1
	a := c.ArgsFrom(1)
	for a.More() && r.streams == 0 {
		switch {
		case a.Left() > 1 && a.Is("block"):
			if r.block = a.IntOr("ERR timeout is not an integer or out of range"); r.block < 0 {
				a.Fail(command.ErrTimeoutNeg)
			}
		case a.Left() > 1 && a.Is("count"):
			r.count = max(a.Int(), 0)
		case a.Left() > 1 && a.Is("maxcount"):
			if r.maxEntries = a.Int(); r.maxEntries < 1 {
				a.Fail("ERR MAXCOUNT must be a positive integer")
			}
		case a.Left() > 1 && a.Is("maxsize"):
			if r.maxBytes = a.Int(); r.maxBytes < 1 {
				a.Fail("ERR MAXSIZE must be a positive integer")
			}
		case a.Left() > 1 && a.Is("streams"):
			if a.Left()%2 != 0 {
				choices := c.Env.Say("an ID, '+', or '$'", "an ID or '$'")
				if r.group {
					choices = "an ID or '>'"
				}
				a.Fail("ERR Unbalanced '" + c.Spec.Name + "' list of streams: for each stream key " + choices + " must be specified.")
			}
			r.keys, r.streams = a.Pos(), a.Left()/2
		case a.Left() > 2 && a.Is("group"):
			if !r.group {
				a.Fail("ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead.")
			}
			r.name, r.user = a.Next(), a.Next()
		case a.Left() > 1 && a.Is("claim"):
			if !r.group {
				a.Fail("ERR The CLAIM option is only supported by XREADGROUP. You called XREAD instead.")
			}
			if r.claim = a.IntOr("ERR min-idle-time is not an integer or out of range"); r.claim < 0 {
				a.Fail("ERR min-idle-time must be a positive integer")
			}
		case a.Is("noack"):
			if !r.group {
				a.Fail("ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.")
			}
			r.noAck = true
		default:
			a.Syntax()
		}
	}
	if r.streams == 0 {
		a.Syntax()
	}
	if r.group && r.name == nil {
		a.Fail("ERR Missing GROUP option for XREADGROUP")
	}
	if r.maxEntries > 0 && r.maxEntries < r.count {
		a.Fail("ERR MAXCOUNT must be greater than or equal to COUNT")
	}
	r.replyStart = c.Len()
	return r, a.Done()
}

// wants reports whether a stream that has n entries in the reply may add another.
func (r *readArgs) wants(c *command.Ctx, n int64) bool {
	return n == 0 || (r.count == 0 || n < r.count) && !r.full(c, r.entries+n)
}

func (r *readArgs) full(c *command.Ctx, entries int64) bool {
	return r.maxEntries > 0 && entries >= r.maxEntries || r.maxBytes > 0 && entries > 0 && int64(c.Len()-r.replyStart) >= r.maxBytes
}

// source is one stream of a call.
type streamSource struct {
	key, id int // positions
	from    ds.StreamID
	fresh   bool           // XREADGROUP: ">"
	group   ds.StreamGroup // XREADGROUP
}

func (r *readArgs) source(i int) streamSource {
	return streamSource{key: r.keys + i, id: r.keys + r.streams + i}
}

// xread runs XREAD and XREADGROUP. It checks all streams before it replies with any of
// them.
func xread(c *command.Ctx) {
	r, ok := parseRead(c)
	if !ok {
		return
	}
	o := c.Obj(0)
	var src streamSource
	for i := range r.streams {
		src = r.source(i)
		if !r.lookup(c, &src, o, c.Peek) || !r.start(c, &src, o) {
			return
		}
	}
	mark := c.Defer()
	n := 0
	for i := range r.streams {
		if r.streams > 1 || !r.group { // else o and src are still those of the only stream
			src = r.source(i)
			r.lookup(c, &src, o, c.Find)
			r.start(c, &src, o)
		}
		if o.Exists() && o.Type() == TypeID && !r.full(c, r.entries) && r.serve(c, &src, o) {
			n++
		}
	}
	switch {
	case n > 0 && c.RESP3():
		c.EndMap(mark, n)
	case n > 0:
		c.EndArray(mark, n)
	case r.block < 0:
		c.NullArray()
	default:
		var keys [8]int
		at := keys[:0]
		for i := range r.streams {
			at = append(at, r.keys+i)
		}
		if !c.Block(r.block, true, at...) {
			c.NullArray()
		} else if r.group {
			c.Blocked.Gone, c.Blocked.Group = true, string(r.name)
			if r.claim >= 0 {
				c.Blocked.RetryAtMs = r.retryAt(c.Now)
			} else if r.streams == 1 && !c.Retry {
				c.Blocked.Idle = nothingNew(r.name)
			}
		}
	}
}

// retryAt returns when a blocked XREADGROUP with CLAIM looks for idle entries again. Other consumers
// create pending entries without waking it, so it also looks at least once a second.
func (r *readArgs) retryAt(now int64) int64 {
	at := now + min(max(r.claim, 100), 1000)
	if r.claimableAt != 0 {
		at = min(at, r.claimableAt)
	}
	return at
}

// nothingNew returns the function that reports whether a group has been given everything in
// its stream. If many consumers wait, only one gets the next entry, and the others need not
// run.
func nothingNew(group []byte) func(o *store.Obj) bool {
	name := bytes.Clone(group)
	return func(o *store.Obj) bool {
		if o.Type() != TypeID {
			return false
		}
		s := streamAt(o)
		g, ok := s.Group(name)
		return ok && s.Last().Compare(g.Last()) <= 0
	}
}

// lookup points o at the source's key. It returns false, having replied, if that ends the
// command.
func (r *readArgs) lookup(c *command.Ctx, src *streamSource, o *store.Obj, find func(int, *store.Obj) bool) bool {
	if r.group {
		if !c.FindWrite(src.key, o) && !c.Retry {
			c.Find(src.key, o) // counts the miss
		}
	} else {
		find(src.key, o)
		if c.Retry && o.Exists() && o.Type() != TypeID {
			*o = store.Obj{}
		}
	}
	if !c.Typed(o, TypeID) {
		return false
	}
	if r.group {
		if o.Exists() {
			g, ok := streamAt(o).Group(r.name)
			if src.group = g; ok {
				return true
			}
		}
		c.Mismatch("NOGROUP No such key '" + string(c.Argv[src.key]) + "' or consumer group '" + string(r.name) +
			"' in XREADGROUP with GROUP option")
		return false
	}
	return true
}

// start reads the source's id. It returns false, having replied, if it is not an id.
func (r *readArgs) start(c *command.Ctx, src *streamSource, o *store.Obj) (ok bool) {
	switch id := string(c.Argv[src.id]); {
	case id == "$" && r.group:
		c.Error("ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by " +
			"specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set.")
		return false
	case id == "$":
		if o.Exists() {
			src.from = streamAt(o).Last()
		}
		c.Argv[src.id] = src.from.Append(nil)
	case id == "+" && !r.group: // the last existing entry
		if o.Exists() {
			if s := streamAt(o); s.Len() > 0 {
				src.from, _ = s.LastLive().Prev()
			} else {
				src.from = s.Last()
			}
		}
		c.Argv[src.id] = src.from.Append(nil)
	case id == ">" && !r.group:
		c.Error("ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.")
		return false
	case id == ">":
		src.fresh = true
	default:
		if src.from, ok = parseID(c.Argv[src.id], 0); !ok {
			c.Error(errStreamID)
			return false
		}
	}
	return true
}

// serve replies with the source's entries, and reports whether there are any.
func (r *readArgs) serve(c *command.Ctx, src *streamSource, o *store.Obj) bool {
	s := streamAt(o)
	if r.group {
		served := r.serveGroup(c, src, s, src.group)
		releasedMayBeGone(o)
		return served
	}
	start, ok := src.from.Next()
	if !ok || s.Len() == 0 || s.LastLive().Less(start) {
		return false
	}
	r.header(c, src)
	mark, n := c.Defer(), int64(0)
	for it := s.Range(start, ds.MaxStreamID, false); r.wants(c, n) && it.Next(); n++ {
		replyEntry(c, &it)
	}
	c.EndArray(mark, int(n))
	r.entries += n
	return true
}

func (r *readArgs) header(c *command.Ctx, src *streamSource) {
	if !c.RESP3() {
		c.Array(2)
	}
	c.Bulk(c.Argv[src.key])
}

// serveGroup is serve for a consumer, which is created by its first call.
func (r *readArgs) serveGroup(c *command.Ctx, src *streamSource, s ds.Stream, g ds.StreamGroup) bool {
	c.NoPropagate()
	user, made := userOf(c, src.key, g, r.user)
	user.SetSeen(c.Now)
	start, more := g.Last().Next()
	more = more && s.Len() > 0 && !s.LastLive().Less(start)
	if made && (!src.fresh || !more || r.noAck) { // otherwise XCLAIM names the consumer
		c.Propagate([]byte("XGROUP"), []byte("CREATECONSUMER"), c.Argv[src.key], r.name, r.user)
	}
	if !src.fresh {
		r.header(c, src)
		r.history(c, src, s, user)
		return true
	}
	if !more && r.claim < 0 {
		return false
	}
	before := c.Defer()
	r.header(c, src)
	mark, n := c.Defer(), int64(0)
	if r.claim >= 0 {
		n = r.claimIdle(c, src, s, user)
	}
	claimed := n
	if more && r.wants(c, n) {
		n = r.deliver(c, src, s, user, start, n)
	}
	if n == 0 {
		c.Rewind(before)
		return false
	}
	c.EndArray(mark, int(n))
	r.entries += n
	if claimed > 0 || !r.noAck {
		user.SetActive(c.Now)
	}
	return true
}

// claimIdle gives the consumer the entries that have been idle for long enough, longest first, and
// replies with them. It returns their number.
func (r *readArgs) claimIdle(c *command.Ctx, src *streamSource, s ds.Stream, user ds.StreamConsumer) (n int64) {
	g := src.group
	for at := (ds.IdleCursor{}); r.wants(c, n); {
		p, ok := g.NextIdle(&at)
		if !ok {
			break
		}
		if !idleFor(c, p, r.claim) {
			if due := p.Delivered() + r.claim; due > c.Now && (r.claimableAt == 0 || due < r.claimableAt) {
				r.claimableAt = due
			}
			break
		}
		e := s.Range(p.ID, p.ID, false)
		if !e.Next() {
			continue
		}
		replyClaimable(c, &e, max(c.Now-p.Delivered(), 0), p.Deliveries())
		p.Deliver(user, c.Now)
		p.Redelivered()
		propagateClaim(c, src.key, r.name, g, p)
		c.Dirty++
		n++
	}
	return n
}

// replyClaimable replies with an entry as XREADGROUP with CLAIM does.
func replyClaimable(c *command.Ctx, it *ds.StreamIter, idleMs int64, deliveries uint64) {
	c.Array(4)
	replyIDAndPairs(c, it)
	c.Int(idleMs)
	c.Int(int64(deliveries))
}

// history replies with the consumer's pending entries after src.from. A deleted entry has
// null instead of its fields.
func (r *readArgs) history(c *command.Ctx, src *streamSource, s ds.Stream, user ds.StreamConsumer) {
	mark := c.Defer()
	n := int64(0)
	start, ok := src.from.Next()
	if ok {
		for it := user.PendingFrom(start); it.Valid() && r.wants(c, n); it.Next() {
			p := it.Pending()
			e := s.Range(p.ID, p.ID, false)
			if !e.Next() {
				c.Array(2)
				replyStreamID(c, p.ID)
				c.NullArray()
			} else {
				p.Deliver(user, c.Now)
				p.Redelivered()
				replyEntry(c, &e)
			}
			n++
		}
	}
	c.EndArray(mark, int(n))
	r.entries += n
}

// deliver replies with entries from start on that the group has not delivered yet, and
// makes them pending. The reply has n entries already; deliver returns how many it has then.
func (r *readArgs) deliver(c *command.Ctx, src *streamSource, s ds.Stream, user ds.StreamConsumer, start ds.StreamID, n int64) int64 {
	g, totals := src.group, s.Totals()
	for it := s.Range(start, ds.MaxStreamID, false); r.wants(c, n) && it.Next(); n++ {
		id := it.ID()
		// The count goes on from the last entry unless others have gone in between.
		if read := g.EntriesRead(); read != ds.EntriesReadUnknown && !totals.Tombstones(g.Last()) && !g.Last().Less(totals.First) {
			g.SetEntriesRead(read + 1)
		} else if totals.Added > 0 {
			g.SetEntriesRead(totals.EntriesReadAt(id))
		}
		g.SetLast(id)
		if r.claim >= 0 {
			replyClaimable(c, &it, 0, 0)
		} else {
			replyEntry(c, &it)
		}
		if r.noAck {
			continue
		}
		p, ok := g.FindPending(id)
		if ok { // the group's last id was set back
			p.Deliver(user, c.Now)
			p.SetDeliveries(1)
		} else {
			p = g.AddPending(id, user, c.Now, 1)
		}
		propagateClaim(c, src.key, r.name, g, p)
		if c.DB.Store().Heap.Exhausted() { // no room for more pending entries; the next call goes on
			n++
			break
		}
	}
	propagateGroupID(c, src.key, r.name, g)
	c.Dirty++
	return n
}

// propagateClaim writes the state of a pending entry to the log. If the stream entry no
// longer exists, readers of the log then drop the pending one.
func propagateClaim(c *command.Ctx, key int, group []byte, g ds.StreamGroup, p ds.StreamPending) {
	if !c.LogOn {
		c.NoPropagate()
		return
	}
	c.Propagate([]byte("XCLAIM"), c.Argv[key], group, p.Consumer().Name(), []byte("0"), p.ID.Append(nil),
		[]byte("TIME"), strconv.AppendInt(nil, p.Delivered(), 10), []byte("RETRYCOUNT"), appendUint(nil, p.Deliveries()),
		[]byte("FORCE"), []byte("JUSTID"), []byte("LASTID"), g.Last().Append(nil))
}

// propagateGroupID writes to the log how far a group has read.
func propagateGroupID(c *command.Ctx, key int, group []byte, g ds.StreamGroup) {
	if !c.LogOn {
		c.NoPropagate()
		return
	}
	c.Propagate([]byte("XGROUP"), []byte("SETID"), c.Argv[key], group, g.Last().Append(nil),
		[]byte("ENTRIESREAD"), strconv.AppendInt(nil, g.EntriesRead(), 10))
}

// consumerOf returns a group's consumer with the given name. It creates the consumer if
// there is none.
func consumerOf(c *command.Ctx, key int, g ds.StreamGroup, group, name []byte) ds.StreamConsumer {
	user, made := userOf(c, key, g, name)
	if made {
		c.Propagate([]byte("XGROUP"), []byte("CREATECONSUMER"), c.Argv[key], group, name)
	}
	return user
}

// userOf is consumerOf without the entry in the log. If made is true the caller must see to
// that, unless the log has a claimed entry that names the consumer.
func userOf(c *command.Ctx, key int, g ds.StreamGroup, name []byte) (user ds.StreamConsumer, made bool) {
	if user, ok := g.Consumer(name); ok {
		return user, false
	}
	user, _ = g.CreateConsumer(name, c.Now)
	c.ChangedUnwatched(key, "xgroup-createconsumer")
	return user, true
}
