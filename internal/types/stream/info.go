package stream

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
)

// XINFO. A stream has the fields that Redis 8.6 and 8.8 have added only while it uses their features,
// because clients such as go-redis 9.7 fail on fields that they do not know.

func streamInfoSpecs() []*command.Spec {
	keys := []command.KeySpec{command.KeyAt(2, command.RO|command.Access)}
	clock := []string{"nondeterministic_output"}
	return []*command.Spec{
		{Name: "xinfo", Group: streamGroup, Since: "5.0.0", Arity: -2, Categories: []string{"-stream"}, Complexity: "Depends on the subcommand.",
			Summary: "Returns information about a stream, its consumer groups or their consumers.",
			Subs: []*command.Spec{
				{Name: "stream", Group: streamGroup, Since: "5.0.0", Arity: -3, Complexity: "O(1), or O(N) for N entries and groups with FULL.",
					Summary: "Returns a stream's length, IDs, and first and last entry. FULL lists its entries, consumer groups and consumers.", Syntax: "key [full-block: FULL [COUNT count]]",
					Flags: command.ReadOnly, Keys: keys, Run: xinfoStream},
				{Name: "groups", Group: streamGroup, Since: "5.0.0", Arity: 3, Complexity: "O(1)",
					Summary: "Lists the consumer groups of a stream, with their pending counts and lag.", Syntax: "key", Flags: command.ReadOnly, Keys: keys, Run: xinfoGroups},
				{Name: "consumers", Group: streamGroup, Since: "5.0.0", Arity: 4, Complexity: "O(1)",
					Summary: "Lists the consumers in a consumer group, with their pending counts and idle times.", Syntax: "key group",
					Flags: command.ReadOnly, Keys: keys, Tips: clock, Run: xinfoConsumers},
				{Name: "help", Group: streamGroup, Since: "5.0.0", Arity: 2, Complexity: "O(1)",
					Summary: "Returns help text for the XINFO subcommands.", Flags: command.Loading | command.Stale, Run: xinfoHelp},
			}},
	}
}

// infoKey points o at the stream in argument 2. It returns false, having replied, if there
// is none.
func infoKey(c *command.Ctx, o *store.Obj) bool {
	if !c.Find(2, o) {
		c.Mismatch(command.ErrNoSuchKey)
		return false
	}
	return c.Typed(o, TypeID)
}

func xinfoStream(c *command.Ctx) {
	o := c.Obj(0)
	if !infoKey(c, o) {
		return
	}
	full, count := false, int64(10)
	a := c.ArgsFrom(3)
	switch n := a.Left(); {
	case n == 0:
	case n == 1 && a.Is("full"):
		full = true
	case n == 3 && command.Word(c.Argv[4], "count") && a.Is("full"):
		full = true
		a.Skip(1)
		if count = a.Int(); count < 0 {
			count = 10
		}
	default:
		c.SubSyntax()
		return
	}
	if !a.Done() {
		return
	}
	s := streamAt(o)
	t := s.Totals()
	fields := 10
	if full {
		fields = 9
	}
	extended := o.Layout() != tree
	if extended {
		fields += 6
	}
	c.Map(fields)
	c.BulkString("length")
	c.Int(int64(t.Length))
	c.BulkString("radix-tree-keys")
	c.Int(int64(s.NodeCount()))
	c.BulkString("radix-tree-nodes")
	c.Int(int64(s.NodeCount() + 1))
	infoID(c, "last-generated-id", t.Last)
	infoID(c, "max-deleted-entry-id", t.MaxDeleted)
	c.BulkString("entries-added")
	c.Int(int64(t.Added))
	infoID(c, "recorded-first-entry-id", t.First)
	if extended {
		infoIdempotence(c, s.Idempotence())
	}
	if full {
		c.BulkString("entries")
		replyRange(c, s, ds.StreamID{}, ds.MaxStreamID, count, false)
		c.BulkString("groups")
		c.Array(s.Groups())
		for i := range s.Groups() {
			infoGroupFull(c, s, s.GroupAt(i), count, extended)
		}
		return
	}
	c.BulkString("groups")
	c.Int(int64(s.Groups()))
	for _, back := range []bool{false, true} {
		name := "first-entry"
		if back {
			name = "last-entry"
		}
		c.BulkString(name)
		if it := s.Range(ds.StreamID{}, ds.MaxStreamID, back); it.Next() {
			replyEntry(c, &it)
		} else {
			c.Null()
		}
	}
}

func infoID(c *command.Ctx, name string, id ds.StreamID) {
	c.BulkString(name)
	replyStreamID(c, id)
}

// infoProgress replies with the number of entries that a group has read, and of those it
// has not.
func infoProgress(c *command.Ctx, s ds.Stream, g ds.StreamGroup) {
	t := s.Totals()
	read := g.EntriesRead()
	c.BulkString("entries-read")
	if read == ds.EntriesReadUnknown {
		c.Null()
	} else {
		c.Int(read)
	}
	if read == ds.EntriesReadUnknown || t.Tombstones(g.Last()) {
		read = t.EntriesReadAt(g.Last())
	}
	c.BulkString("lag")
	switch {
	case t.Added == 0, t.Length == 0 && !c.Env.Valkey:
		c.Int(0)
	case !c.Env.Valkey && g.Last().Less(t.First) && t.MaxDeleted.Less(t.First): // all entries are unread
		c.Int(int64(t.Length))
	case read == ds.EntriesReadUnknown:
		c.Null()
	case int64(t.Added)-read > int64(t.Length) && !c.Env.Valkey: // what was trimmed cannot be read
		c.Int(int64(t.Length))
	default:
		c.Int(max(int64(t.Added)-read, 0)) // ENTRIESREAD may have named any number
	}
}

func infoGroupFull(c *command.Ctx, s ds.Stream, g ds.StreamGroup, count int64, extended bool) {
	c.Map(7 + int(command.BoolInt(extended)))
	c.BulkString("name")
	c.Bulk(g.Name())
	infoID(c, "last-delivered-id", g.Last())
	infoProgress(c, s, g)
	c.BulkString("pel-count")
	c.Int(int64(g.Pending()))
	if extended {
		c.BulkString("nacked-count")
		c.Int(int64(g.Released()))
	}
	c.BulkString("pending")
	infoPending(c, g.PendingFrom(ds.StreamID{}), count, true)
	c.BulkString("consumers")
	c.Array(g.Consumers())
	for i := range g.Consumers() {
		user := g.ConsumerAt(i)
		c.Map(5)
		c.BulkString("name")
		c.Bulk(user.Name())
		c.BulkString("seen-time")
		c.Int(user.Seen())
		c.BulkString("active-time")
		c.Int(user.Active())
		c.BulkString("pel-count")
		c.Int(int64(user.Pending()))
		c.BulkString("pending")
		infoPending(c, user.PendingFrom(ds.StreamID{}), count, false)
	}
}

func infoPending(c *command.Ctx, it ds.PendingIter, count int64, owner bool) {
	mark := c.Defer()
	n := int64(0)
	for ; it.Valid() && (count == 0 || n < count); it.Next() {
		p := it.Pending()
		c.Array(3 + int(command.BoolInt(owner)))
		replyStreamID(c, p.ID)
		if owner {
			c.Bulk(ownerName(p))
		}
		c.Int(p.Delivered())
		c.Int(int64(p.Deliveries()))
		n++
	}
	c.EndArray(mark, int(n))
}

func xinfoGroups(c *command.Ctx) {
	o := c.Obj(0)
	if !infoKey(c, o) {
		return
	}
	s := streamAt(o)
	c.Array(s.Groups())
	for i := range s.Groups() {
		g := s.GroupAt(i)
		c.Map(6)
		c.BulkString("name")
		c.Bulk(g.Name())
		c.BulkString("consumers")
		c.Int(int64(g.Consumers()))
		c.BulkString("pending")
		c.Int(int64(g.Pending()))
		infoID(c, "last-delivered-id", g.Last())
		infoProgress(c, s, g)
	}
}

func xinfoConsumers(c *command.Ctx) {
	o := c.Obj(0)
	if !infoKey(c, o) {
		return
	}
	g, ok := streamAt(o).Group(c.Argv[3])
	if !ok {
		c.Mismatch(errNoGroup(c.Argv[2], c.Argv[3]))
		return
	}
	c.Array(g.Consumers())
	for i := range g.Consumers() {
		user := g.ConsumerAt(i)
		c.Map(4)
		c.BulkString("name")
		c.Bulk(user.Name())
		c.BulkString("pending")
		c.Int(int64(user.Pending()))
		c.BulkString("idle")
		c.Int(max(c.Now-user.Seen(), 0))
		c.BulkString("inactive")
		if user.Active() < 0 {
			c.Int(-1)
		} else {
			c.Int(max(c.Now-user.Active(), 0))
		}
	}
}

func xinfoHelp(c *command.Ctx) {
	c.Help(
		"CONSUMERS <key> <groupname>",
		"    List the consumers of a group.",
		"GROUPS <key>",
		"    List the groups of a stream.",
		"STREAM <key> [FULL [COUNT <count>]]",
		"    Show information about a stream.")
}
