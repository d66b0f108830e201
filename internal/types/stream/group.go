package stream

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
)

// XGROUP and XACK.

func streamGroupSpecs() []*command.Spec {
	at := func(f command.KeyFlags) []command.KeySpec { return []command.KeySpec{command.KeyAt(2, f)} }
	return []*command.Spec{
		{Name: "xgroup", Group: streamGroup, Since: "5.0.0", Arity: -2, Categories: []string{"-stream"}, Complexity: "Depends on the subcommand.",
			Summary: "Manages the consumer groups of a stream.",
			Subs: []*command.Spec{
				{Name: "create", Group: streamGroup, Since: "5.0.0", Arity: -5, Complexity: "O(1)",
					Summary: "Creates a consumer group for a stream.", Syntax: "key group <id-selector: id | new-id=$> [MKSTREAM] [ENTRIESREAD entriesread/entries-read]",
					Flags: command.Write | command.DenyOOM, Keys: at(command.RW | command.Insert), Run: xgroupCreate},
				{Name: "setid", Group: streamGroup, Since: "5.0.0", Arity: -5, Complexity: "O(1)",
					Summary: "Sets the last delivered ID of a consumer group, after which it continues to read.", Syntax: "key group <id-selector: id | new-id=$> [ENTRIESREAD entriesread/entries-read]",
					Flags: command.Write, Keys: at(command.RW | command.Update), Run: xgroupSetID},
				{Name: "destroy", Group: streamGroup, Since: "5.0.0", Arity: 4,
					Complexity: "O(N), N being the number of pending entries of the group.",
					Summary:    "Deletes a consumer group, with its consumers and its list of pending entries.", Syntax: "key group",
					Flags: command.Write, Keys: at(command.RW | command.Delete), Run: xgroupDestroy},
				{Name: "createconsumer", Group: streamGroup, Since: "6.2.0", Arity: 5, Complexity: "O(1)",
					Summary: "Creates a consumer in a consumer group.", Syntax: "key group consumer",
					Flags: command.Write | command.DenyOOM, Keys: at(command.RW | command.Insert), Run: xgroupCreateConsumer},
				{Name: "delconsumer", Group: streamGroup, Since: "5.0.0", Arity: 5, Complexity: "O(1)",
					Summary: "Deletes a consumer from a consumer group. Its unacknowledged entries are no longer pending.", Syntax: "key group consumer",
					Flags: command.Write, Keys: at(command.RW | command.Delete), Run: xgroupDelConsumer},
				{Name: "help", Group: streamGroup, Since: "5.0.0", Arity: 2, Complexity: "O(1)",
					Summary: "Returns help text for the XGROUP subcommands.", Flags: command.Loading | command.Stale, Run: xgroupHelp},
			}},
		{Name: "xack", Group: streamGroup, Since: "5.0.0", Arity: -4, Complexity: "O(1) for each id.",
			Summary: "Acknowledges pending entries of a consumer group, and returns how many were acknowledged.", Syntax: "key group id...",
			Flags: command.Write | command.Fast, Keys: command.OneKey(command.RW | command.Update), Run: xack},
	}
}

const errXgroupKey = "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM " +
	"option to create an empty stream automatically."

func errNoGroup(key, group []byte) string {
	return "NOGROUP No such consumer group '" + string(group) + "' for key name '" + string(key) + "'"
}

func errNoKeyOrGroup(key, group []byte) string {
	return "NOGROUP No such key '" + string(key) + "' or consumer group '" + string(group) + "'"
}

// groupOptions reads what follows the id in CREATE and SETID.
func groupOptions(c *command.Ctx, create bool) (mkstream bool, entriesRead int64, ok bool) {
	entriesRead = ds.EntriesReadUnknown
	a := c.ArgsFrom(5)
	for a.More() {
		switch {
		case create && a.Is("mkstream"):
			mkstream = true
		case a.Left() > 1 && a.Is("entriesread"):
			if entriesRead = a.Int(); entriesRead < ds.EntriesReadUnknown {
				a.Fail("ERR value for ENTRIESREAD must be positive or -1")
			}
		default:
			c.SubSyntax()
			return false, 0, false
		}
	}
	return mkstream, entriesRead, a.Done()
}

// boundRead returns the value of ENTRIESREAD that counts. Redis allows no more than were added.
func boundRead(c *command.Ctx, o *store.Obj, read int64) int64 {
	if added := streamAt(o).Added(); read > 0 && uint64(read) > added && !c.Env.Valkey {
		c.Argv[len(c.Argv)-1-readFromEnd(c.Argv)] = appendUint(nil, added) // for the log
		return int64(added)
	}
	return read
}

// readFromEnd returns how many arguments follow the last value of ENTRIESREAD.
func readFromEnd(argv [][]byte) (n int) {
	for command.Word(argv[len(argv)-1-n], "mkstream") {
		n++
	}
	return n
}

// groupID reads the id in CREATE and SETID; o may be on no key.
func groupID(c *command.Ctx, o *store.Obj, ends bool) (id ds.StreamID, ok bool) {
	if string(c.Argv[4]) == "$" {
		if o.Exists() {
			id = streamAt(o).Last()
		}
		return id, true
	}
	if ends && (string(c.Argv[4]) == "-" || string(c.Argv[4]) == "+") {
		if c.Argv[4][0] == '+' {
			id = ds.MaxStreamID
		}
		return id, true
	}
	if id, ok = parseID(c.Argv[4], 0); !ok {
		c.Error(errStreamID)
	}
	return id, ok
}

// groupKey points o at the stream in argument 2. It returns false, having replied, if there
// is none or the key holds another type.
func groupKey(c *command.Ctx, o *store.Obj) bool {
	if !c.FindWrite(2, o) {
		c.Mismatch(errXgroupKey)
		return false
	}
	return c.Typed(o, TypeID)
}

// groupNamed does the work of groupKey and returns the group in argument 3.
func groupNamed(c *command.Ctx, o *store.Obj) (g ds.StreamGroup, ok bool) {
	if !groupKey(c, o) {
		return g, false
	}
	if g, ok = streamAt(o).Group(c.Argv[3]); !ok {
		c.Mismatch(errNoGroup(c.Argv[2], c.Argv[3]))
	}
	return g, ok
}

func xgroupCreate(c *command.Ctx) {
	mkstream, read, ok := groupOptions(c, true)
	if !ok {
		return
	}
	o := c.Obj(0)
	c.FindWrite(2, o)
	if !c.Typed(o, TypeID) {
		return
	}
	if !o.Exists() && !mkstream {
		c.Mismatch(errXgroupKey)
		return
	}
	id, ok := groupID(c, o, false)
	if !ok {
		return
	}
	made := !o.Exists()
	if made {
		createStream(c, 2, o)
	}
	if _, ok := streamAt(o).CreateGroup(c.Argv[3], id, boundRead(c, o, read)); !ok {
		c.Mismatch("BUSYGROUP Consumer Group name already exists")
		return
	}
	if made {
		c.Changed(2, "xgroup-create")
	} else {
		c.ChangedUnwatched(2, "xgroup-create")
	}
	c.OK()
}

func xgroupSetID(c *command.Ctx) {
	_, read, ok := groupOptions(c, false)
	if !ok {
		return
	}
	o := c.Obj(0)
	g, ok := groupNamed(c, o)
	if !ok {
		return
	}
	id, ok := groupID(c, o, true)
	if !ok {
		return
	}
	g.SetLast(id)
	g.SetEntriesRead(boundRead(c, o, read))
	c.ChangedUnwatched(2, "xgroup-setid")
	c.OK()
}

func xgroupDestroy(c *command.Ctx) {
	o := c.Obj(0)
	if !groupKey(c, o) {
		return
	}
	ok := streamAt(o).DestroyGroup(c.Argv[3])
	if ok {
		c.ChangedUnwatched(2, "xgroup-destroy")
		releasedMayBeGone(o)
	}
	c.Int(command.BoolInt(ok))
}

func xgroupCreateConsumer(c *command.Ctx) {
	g, ok := groupNamed(c, c.Obj(0))
	if !ok {
		return
	}
	if _, ok = g.CreateConsumer(c.Argv[4], c.Now); ok {
		c.ChangedUnwatched(2, "xgroup-createconsumer")
	}
	c.Int(command.BoolInt(ok))
}

func xgroupDelConsumer(c *command.Ctx) {
	g, ok := groupNamed(c, c.Obj(0))
	if !ok {
		return
	}
	pending, ok := g.DeleteConsumer(c.Argv[4])
	if ok {
		c.ChangedUnwatched(2, "xgroup-delconsumer")
	}
	c.Int(int64(pending))
}

func xgroupHelp(c *command.Ctx) {
	c.Help(
		"CREATE <key> <groupname> <id|$> [option]",
		"    Create a group that starts after the given ID. Options are:",
		"    * MKSTREAM",
		"      Create the stream if it does not exist.",
		"    * ENTRIESREAD entries_read",
		"      Set how many entries the group has read (internal use).",
		"CREATECONSUMER <key> <groupname> <consumer>",
		"    Create a consumer in the group.",
		"DELCONSUMER <key> <groupname> <consumer>",
		"    Remove a consumer from the group.",
		"DESTROY <key> <groupname>",
		"    Remove the group.",
		"SETID <key> <groupname> <id|$> [ENTRIESREAD entries_read]",
		"    Set the last delivered ID of the group.")
}

func xack(c *command.Ctx) {
	o := c.Obj(0)
	if c.FindReadWrite(1, o); !c.Typed(o, TypeID) {
		return
	}
	var g ds.StreamGroup
	ok := false
	if o.Exists() {
		g, ok = streamAt(o).Group(c.Argv[2])
	}
	if !ok {
		c.Int(0)
		return
	}
	if !strictIDs(c, c.Argv[3:]) {
		return
	}
	n := int64(0)
	for _, arg := range c.Argv[3:] {
		id, _ := parseID(arg, 0)
		n += command.BoolInt(g.Ack(id))
	}
	if n > 0 {
		c.ChangedUnwatched(1, "")
		releasedMayBeGone(o)
		c.Dirty += n - 1
	}
	c.Int(n)
}
