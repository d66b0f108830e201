package stream

import (
	"bytes"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
)

// The commands that add, read and trim entries. A stream without entries is still a key.

func streamSpecs() []*command.Spec {
	const (
		writeFast = command.Write | command.Fast
		adds      = command.Write | command.DenyOOM | command.Fast
		ranges    = "O(log(N)+M), N being the number of entries, M the number returned; O(1) with a fixed COUNT at either end."
	)
	clock := []string{"nondeterministic_output"}
	return []*command.Spec{
		{Name: "xadd", Group: streamGroup, Since: "5.0.0", Arity: -5, Complexity: "O(1) to add an entry, O(N) to trim N of them.",
			Summary: "Appends an entry to a stream, and creates the stream if it does not exist.",
			Syntax:  "key [NOMKSTREAM@6.2.0] " + refModes + " [idmp@8.6.0: IDMPAUTO pid | IDMP {idmp: pid iid}] [trim: <strategy: MAXLEN | MINID@6.2.0> [operator: equal== | approximately=~] threshold [LIMIT count@6.2.0]] <id-selector: auto-id=* | id> {data: field value}...",
			Flags:   adds, Keys: command.OneKey(command.RW | command.Update), Tips: clock, Run: xadd},
		{Name: "xtrim", Group: streamGroup, Since: "5.0.0", Arity: -4, Complexity: "O(N), N being the number of entries removed.",
			Summary: "Removes the oldest entries of a stream, down to a maximum length or a minimum ID.", Syntax: "key {trim: <strategy: MAXLEN | MINID@6.2.0> [operator: equal== | approximately=~] threshold [LIMIT count@6.2.0] " + refModes + "}",
			Flags: command.Write, Keys: command.OneKey(command.RW | command.Delete), Tips: clock, Run: xtrim},
		{Name: "xdel", Group: streamGroup, Since: "5.0.0", Arity: -3, Complexity: "O(1) for each entry.",
			Summary: "Removes entries from a stream by their IDs.", Syntax: "key id...",
			Flags: writeFast, Keys: command.OneKey(command.RW | command.Delete), Run: xdel},
		{Name: "xlen", Group: streamGroup, Since: "5.0.0", Arity: 2, Complexity: "O(1)",
			Summary: "Returns the number of entries in a stream.", Syntax: "key",
			Flags: command.ReadOnly | command.Fast, Keys: command.OneKey(command.RO), Run: xlen},
		{Name: "xrange", Group: streamGroup, Since: "5.0.0", Arity: -4, Complexity: ranges,
			Summary: "Returns the entries of a stream within a range of IDs.", Syntax: "key start:string end:string [COUNT count]",
			Flags: command.ReadOnly, Keys: command.OneKey(command.RO | command.Access), Run: func(c *command.Ctx) { xrange(c, false) }},
		{Name: "xrevrange", Group: streamGroup, Since: "5.0.0", Arity: -4, Complexity: ranges,
			Summary: "Returns the entries of a stream within a range of IDs, in reverse order.", Syntax: "key end:string start:string [COUNT count]",
			Flags: command.ReadOnly, Keys: command.OneKey(command.RO | command.Access), Run: func(c *command.Ctx) { xrange(c, true) }},
		{Name: "xsetid", Group: streamGroup, Since: "5.0.0", Arity: -3, Complexity: "O(1)",
			Summary: "Sets the last generated ID of a stream. Used internally by replication and the append-only file.", Syntax: "key last-id [ENTRIESADDED entries-added:integer@7.0.0] [MAXDELETEDID max-deleted-id@7.0.0]",
			Flags: adds, Keys: command.OneKey(command.RW | command.Update), Run: xsetid},
	}
}

// streamAt returns the stream that o is on.
func streamAt(o *store.Obj) ds.Stream { return ds.OpenStream(o.Arena(), o.Bytes()) }

// findStream is Find for a stream. It returns false, having replied, if the key holds
// another type.
func findStream(c *command.Ctx, arg int, o *store.Obj) bool {
	c.Find(arg, o)
	return c.Typed(o, TypeID)
}

// writeStream is FindWrite for a stream. It returns false, having replied, if the key holds
// another type.
func writeStream(c *command.Ctx, arg int, o *store.Obj) bool {
	c.FindWrite(arg, o)
	return c.Typed(o, TypeID)
}

// createStream makes the key at arg, which must not exist, an empty stream.
func createStream(c *command.Ctx, arg int, o *store.Obj) {
	hdr := c.Create(arg, o, tree, ds.StreamHeader)
	m, l := ds.InitStream(o.Arena(), hdr).Idempotence(), c.Limits()
	m.SetInfo(ds.IdmpInfo{Duration: uint64(l.StreamIdmpDuration), MaxSize: uint64(l.StreamIdmpSize)})
	if m.Used() {
		usesIdempotence(o)
	}
}

// replyEntry replies with an entry: its id and an array of fields and values.
func replyEntry(c *command.Ctx, it *ds.StreamIter) {
	c.Array(2)
	replyIDAndPairs(c, it)
}

func replyIDAndPairs(c *command.Ctx, it *ds.StreamIter) {
	replyStreamID(c, it.ID())
	c.Array(2 * it.Len())
	for pairs := it.Pairs(); ; {
		field, value, ok := pairs.Next()
		if !ok {
			return
		}
		collection.ReplyElem(c, field)
		collection.ReplyElem(c, value)
	}
}

// replyRange replies with the entries from start to end, at most count of them
// unless count is 0.
func replyRange(c *command.Ctx, s ds.Stream, start, end ds.StreamID, count int64, back bool) {
	mark := c.Defer()
	n := 0
	for it := s.Range(start, end, back); (count == 0 || int64(n) < count) && it.Next(); n++ {
		replyEntry(c, &it)
	}
	c.EndArray(mark, n)
}

// Errors of XADD, XTRIM and XSETID.
const (
	errXaddZero    = "ERR The ID specified in XADD must be greater than 0-0"
	errXaddSmaller = "ERR The ID specified in XADD is equal or smaller than the target stream top item"
	errXaddFull    = "ERR The stream has exhausted the last possible ID, unable to add more items"
	errXaddLarge   = "ERR Elements are too large to be stored"
	errTwoTrims    = "ERR syntax error, MAXLEN and MINID options at the same time are not compatible"
	errMaxlen      = "ERR The MAXLEN argument must be >= 0."
	errLimit       = "ERR The LIMIT argument must be >= 0."
	errLimitAlone  = "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy"
	errLimitExact  = "ERR syntax error, LIMIT cannot be used without the special ~ option"
	errXtrimBare   = "ERR syntax error, XTRIM must be called with MAXLEN or MINID options"
)

// trimArgs are the options that XADD and XTRIM share.
type trimArgs struct {
	ds.StreamTrim
	on    bool
	sign  int // position of "~" or "=", 0 for none
	bound int // position of the threshold
	mode  refMode

	noMake  bool // for XADD: do not make a stream
	id      idSpec
	request request
}

// parseTrim reads the options from argument 2 on; for XADD also the id that follows them.
func parseTrim(c *command.Ctx, a *command.Args, xadd bool) (t trimArgs) {
	limited := false
	for done := false; a.More() && !done; {
		switch {
		case xadd && string(c.Argv[a.Pos()]) == "*":
			t.id = idSpec{kind: idAuto}
			done = true
		case a.Left() > 1 && a.Is("maxlen"):
			t.strategy(c, a)
			n := a.Int()
			if n < 0 {
				a.Fail(errMaxlen)
			}
			t.MaxLen = int(n)
		case a.Left() > 1 && a.Is("minid"):
			t.strategy(c, a)
			t.ByID = true
			t.MinID = strictID(a, 0)
		case a.Left() > 1 && a.Is("limit"):
			n := a.Int()
			if n < 0 {
				a.Fail(errLimit)
			}
			t.Limit, limited = int(n), true
		case t.mode.parse(a):
		case xadd && a.Left() > 1 && a.Is("idmpauto"):
			t.request.parse(a, true)
		case xadd && a.Left() > 2 && a.Is("idmp"):
			t.request.parse(a, false)
		case xadd && a.Is("nomkstream"):
			t.noMake = true
		case xadd:
			if t.id = addID(c, a); t.request.producer != nil && c.Expire != command.ExpireIgnore {
				a.Fail("ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs")
			}
			done = true
		default:
			a.Syntax()
		}
	}
	switch {
	case limited && !t.on:
		a.Fail(errLimitAlone)
	case !xadd && !t.on:
		a.Fail(errXtrimBare)
	case c.Expire == command.ExpireIgnore: // the primary has named exactly what it removed
		t.Limit = 0
	case limited && !t.Approx:
		a.Fail(errLimitExact)
	case !limited && t.Approx:
		t.Limit = trimLimit(c)
	}
	return t
}

// strategy reads MAXLEN's or MINID's optional "=" or "~" and notes where the threshold is.
func (t *trimArgs) strategy(c *command.Ctx, a *command.Args) {
	if t.on {
		a.Fail(errTwoTrims)
		return
	}
	t.on = true
	if a.Left() >= 2 && len(c.Argv[a.Pos()]) == 1 {
		switch c.Argv[a.Pos()][0] {
		case '~':
			t.Approx = true
			fallthrough
		case '=':
			t.sign = a.Pos()
			a.Skip(1)
		}
	}
	t.bound = a.Pos()
}

// trimLimit returns the most entries that one approximate trimming removes if the client
// gives no limit: a hundred nodes, within bounds.
func trimLimit(c *command.Ctx) int {
	n := 100 * c.Limits().StreamEntries
	if n <= 0 {
		return 10000
	}
	return min(n, 1000000)
}

// settle makes the arguments of an approximate trimming exact, so that readers of the log
// remove the same entries.
func (t *trimArgs) settle(c *command.Ctx, s ds.Stream) {
	if !t.Approx {
		return
	}
	c.Argv[t.sign] = []byte("=")
	if !t.ByID {
		c.Argv[t.bound] = appendUint(nil, uint64(s.Len()))
		return
	}
	first := ds.MaxStreamID
	if s.Len() > 0 {
		first = s.First()
	}
	c.Argv[t.bound] = first.Append(nil)
}

// maxStreamEntry is the most bytes that an entry's fields and values may have.
const maxStreamEntry = ds.LPMaxSize

func xadd(c *command.Ctx) {
	a := c.ArgsFrom(2)
	t := parseTrim(c, a, true)
	if !a.Done() {
		return
	}
	idArg := a.Pos()
	if t.id.kind == idAuto {
		idArg++
	}
	pairs := c.Argv[min(idArg, len(c.Argv)):]
	idArg--
	switch {
	case len(pairs) < 2 || len(pairs)%2 != 0:
		c.Error(command.WrongArity(c.Spec.Full))
		return
	case t.id.kind == idExact && t.id.id == ds.StreamID{}:
		c.Error(errXaddZero)
		return
	}
	o := c.Obj(0)
	if !writeStream(c, 1, o) {
		return
	}
	if !o.Exists() && t.noMake {
		c.Null()
		return
	}
	var auto [16]byte
	producer, iid := t.request.producer, t.request.iid
	if producer != nil && iid == nil {
		auto = contentID(pairs)
		iid = auto[:]
	}
	last := ds.StreamID{}
	if o.Exists() {
		last = streamAt(o).Last()
		if producer != nil {
			if first, is := duplicate(c, streamAt(o), producer, iid, t.id); is {
				replyStreamID(c, first)
				recordDuplicate(c, o, &t, first, pairs)
				return
			}
		}
	}
	if last == ds.MaxStreamID {
		c.Mismatch(errXaddFull)
		return
	}
	id, ok := t.id.choose(last, c.Now)
	if !ok {
		c.Mismatch(errXaddSmaller)
		return
	}
	size := 0
	for _, e := range pairs {
		if size += len(e); size > maxStreamEntry {
			c.Error(errXaddLarge)
			return
		}
	}
	if !o.Exists() {
		createStream(c, 1, o)
	}
	s := streamAt(o)
	l := c.Limits()
	s.Append(id, pairs, ds.StreamLimits{Bytes: l.StreamBytes, Entries: l.StreamEntries})
	mark := len(c.Buf)
	var text [41]byte
	c.Writer.Bulk(id.Append(text[:0]))
	c.Changed(1, "xadd")
	if producer != nil {
		remember(c, o, producer, iid, id)
	}
	if t.mode != refUnset {
		t.propagateAdd(c, id, pairs)
		if t.on && trimByMode(c, o, &t) > 0 {
			c.Notify(1, "xtrim")
		}
		return
	}
	if t.id.kind != idExact { // the log gets the id from the reply, a bulk string
		reply := c.Buf[mark : len(c.Buf)-2]
		c.Argv[idArg] = reply[bytes.IndexByte(reply, '\n')+1:]
	}
	if t.on {
		if s.Trim(t.StreamTrim) > 0 {
			c.Notify(1, "xtrim")
		}
		t.settle(c, s)
	}
}

// propagateAdd writes XADD to the log without its trimming. The zero ID stands for "*".
func (t *trimArgs) propagateAdd(c *command.Ctx, id ds.StreamID, pairs [][]byte) {
	if !c.LogOn {
		return
	}
	var room [24][]byte
	var text [41]byte
	argv := append(room[:0], c.Argv[0], c.Argv[1])
	if r := &t.request; r.iid != nil {
		argv = append(argv, []byte("IDMP"), r.producer, r.iid)
	} else if r.producer != nil {
		argv = append(argv, []byte("IDMPAUTO"), r.producer)
	}
	idArg := append(text[:0], '*')
	if id != (ds.StreamID{}) {
		idArg = id.Append(text[:0])
	}
	c.Propagate(append(append(argv, idArg), pairs...)...)
}

func xtrim(c *command.Ctx) {
	a := c.ArgsFrom(2)
	t := parseTrim(c, a, false)
	o := c.Obj(0)
	if !a.Done() || !writeStream(c, 1, o) {
		return
	}
	if !o.Exists() {
		c.Int(0)
		return
	}
	s := streamAt(o)
	var n int
	if t.mode != refUnset {
		n = trimByMode(c, o, &t)
	} else if n = s.Trim(t.StreamTrim); n > 0 {
		t.settle(c, s)
	}
	if n > 0 {
		c.Changed(1, "xtrim")
		c.Dirty += int64(n - 1)
	}
	c.Int(int64(n))
}

func xdel(c *command.Ctx) {
	o := c.Obj(0)
	if !writeStream(c, 1, o) {
		return
	}
	if !o.Exists() {
		c.Int(0)
		return
	}
	if !strictIDs(c, c.Argv[2:]) {
		return
	}
	s := streamAt(o)
	n := int64(0)
	for _, arg := range c.Argv[2:] {
		id, _ := parseID(arg, 0)
		n += command.BoolInt(s.Delete(id))
	}
	if n > 0 {
		c.Changed(1, "xdel")
		c.Dirty += n - 1
	}
	c.Int(n)
}

func xlen(c *command.Ctx) {
	o := c.Obj(0)
	if !findStream(c, 1, o) {
		return
	}
	n := 0
	if o.Exists() {
		n = streamAt(o).Len()
	}
	c.Int(int64(n))
}

// xrange runs XRANGE and XREVRANGE, whose end comes first.
func xrange(c *command.Ctx, back bool) {
	from, to := 2, 3
	if back {
		from, to = 3, 2
	}
	start, end, ok := interval(c, from, to)
	if !ok {
		return
	}
	count := int64(-1)
	a := c.ArgsFrom(4)
	for a.More() {
		if a.Left() > 1 && a.Is("count") {
			count = max(a.Int(), 0)
		} else {
			a.Syntax()
		}
	}
	o := c.Obj(0)
	if !a.Done() || !findStream(c, 1, o) {
		return
	}
	switch {
	case !o.Exists():
		c.Array(0)
	case count == 0:
		c.NullArray()
	default:
		replyRange(c, streamAt(o), start, end, max(count, 0), back)
	}
}

func xsetid(c *command.Ctx) {
	a := c.ArgsFrom(2)
	id := strictID(a, 0)
	added := int64(-1)
	var deleted ds.StreamID
	for a.More() {
		switch {
		case a.Left() > 1 && a.Is("entriesadded"):
			if added = a.Int(); added < 0 {
				a.Fail("ERR entries_added must be positive")
			}
		case a.Left() > 1 && a.Is("maxdeletedid"):
			if deleted = strictID(a, 0); id.Less(deleted) {
				a.Fail("ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id")
			}
		default:
			a.Syntax()
		}
	}
	o := c.Obj(0)
	if !a.Done() {
		return
	}
	if !c.FindWrite(1, o) {
		c.Mismatch(command.ErrNoSuchKey)
		return
	}
	if !c.Typed(o, TypeID) {
		return
	}
	s := streamAt(o)
	switch {
	case id.Less(s.MaxDeleted()) && c.Expire != command.ExpireIgnore: // a primary of version 7.0 may have allowed it
		c.Mismatch("ERR The ID specified in XSETID is smaller than current max_deleted_entry_id")
		return
	case s.Len() > 0 && id.Less(s.LastLive()):
		c.Mismatch("ERR The ID specified in XSETID is smaller than the target stream top item")
		return
	case s.Len() > 0 && added >= 0 && added < int64(s.Len()):
		c.Mismatch("ERR The entries_added specified in XSETID is smaller than the target stream length")
		return
	}
	s.SetLast(id)
	if added >= 0 {
		s.SetAdded(uint64(added))
	}
	if deleted != (ds.StreamID{}) {
		s.SetMaxDeleted(deleted)
	}
	c.ChangedUnwatched(1, "xsetid")
	c.OK()
}
