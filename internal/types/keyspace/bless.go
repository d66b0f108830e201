package keyspace

import (
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/types/collection"
)

// BLESS of Redis 8.12 marks keys that are never evicted (store.Obj.NoEvict).

const noEvictWord = "no-evict"

func blessSpec() *command.Spec {
	sub := func(name string, arity int, flags command.Flags, use command.KeyFlags, syntax, summary string, run func(*command.Ctx)) *command.Spec {
		s := &command.Spec{Name: name, Group: command.Generic, Since: "8.12.0", Arity: arity, Complexity: "O(1)", Flags: flags, Syntax: syntax, Summary: summary, Run: run}
		if use != 0 {
			s.Keys = []command.KeySpec{command.KeyAt(2, use)}
		}
		if flags&command.Write != 0 {
			s.Categories = []string{"dangerous"}
		}
		return s
	}
	const write = command.Write | command.Fast | command.KeepsValues

	scan := sub("scan", -4, command.ReadOnly|command.OwnLocks, 0, "cursor NO-EVICT [COUNT count]", "Iterates over the keys that are protected from eviction.", blessScan)
	scan.Complexity, scan.Proxy = "O(1) for each call, O(N) for a whole iteration, N being the number of all keys.", command.ScansKeys
	scan.Tips = []string{"nondeterministic_output", "request_policy:special", "response_policy:special"}
	return &command.Spec{Name: "bless", Group: command.Generic, Since: "8.12.0", Arity: -2, Complexity: "Depends on the subcommand.",
		Summary: "A container for the commands that protect keys from eviction.",
		Subs: []*command.Spec{
			sub("set", 4, write|command.DenyOOM, command.RW, "key NO-EVICT", "Protects a key from eviction.", func(c *command.Ctx) { bless(c, true, "bless") }),
			sub("clear", 4, write, command.RW, "key NO-EVICT", "Ends the protection of a key from eviction.", func(c *command.Ctx) { bless(c, false, "unbless") }),
			sub("get", 3, command.ReadOnly|command.Fast|command.IgnoresValues, command.RO, "key", "Tells whether a key is protected from eviction.", blessGet),
			scan,
			sub("help", 2, command.Loading|command.Stale, 0, "", "Describes the subcommands.", blessHelp),
		}}
}

func bless(c *command.Ctx, on bool, event string) {
	switch o := c.Obj(0); {
	case !command.Word(c.Argv[3], noEvictWord):
		c.Error(command.ErrSyntax)
	case !c.FindWrite(2, o):
		c.Mismatch(command.ErrNoSuchKey)
	case o.NoEvict() == on:
		c.Int(0)
	default:
		o.SetNoEvict(on)
		c.Env.NewerWrites.Raise()
		c.Changed(2, event)
		c.Int(1)
	}
}

func blessGet(c *command.Ctx) {
	switch o := c.Obj(0); {
	case !c.Look(2, o):
		c.Error(command.ErrNoSuchKey)
	case o.NoEvict():
		c.Array(1)
		c.BulkString("NO-EVICT")
	default:
		c.Array(0)
	}
}

func blessScan(c *command.Ctx) {
	cursor, ok := collection.ParseCursor(c.Argv[2])
	if !ok {
		c.Error("ERR invalid cursor")
		return
	}
	a, count := c.ArgsFrom(3), int64(1024)
	if !a.Is(noEvictWord) {
		a.Syntax()
	}
	for a.More() {
		if a.Left() < 2 || !a.Is("count") {
			a.Syntax()
			break
		}
		count = a.Int()
		if count < 1 {
			a.Fail("ERR value is out of range, value must between 1 and 9223372036854775807")
		}
	}
	if a.Done() {
		scanPage(c, cursor, count, filter{slot: hashslot.AnySlot, noEvict: true})
	}
}

func blessHelp(c *command.Ctx) {
	c.Help("SET <key> NO-EVICT",
		"    Protect a key from eviction.",
		"CLEAR <key> NO-EVICT",
		"    End that protection.",
		"GET <key>",
		"    List the protections of a key.",
		"SCAN <cursor> NO-EVICT [COUNT <count>]",
		"    Iterate over the protected keys of the database.")
}
