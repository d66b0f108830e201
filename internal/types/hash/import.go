package hash

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/skeindb/skein/internal/command"
)

// HIMPORT of Redis 8.10 writes hashes whose field names a connection has sent once. They are stored like any other hash.

func importSpecs() []*command.Spec {
	const perField = "O(N), N being the number of fields."
	allShards := []string{"request_policy:all_shards"}
	subs := []*command.Spec{
		{Name: "prepare", Arity: -4, Complexity: perField, Syntax: "fieldset-name field...", Flags: command.DenyOOM, Tips: allShards, Run: importPrepare,
			Summary: "Gives a name to a list of fields, for this connection."},
		{Name: "set", Arity: -5, Complexity: perField, Syntax: "key fieldset-name value...", Flags: command.Write | command.DenyOOM, Run: importSet,
			Keys: []command.KeySpec{command.KeyAt(2, command.OW|command.Update)}, Summary: "Creates or replaces a hash with the values for a prepared list of fields."},
		{Name: "discard", Arity: 3, Complexity: "O(1)", Syntax: "fieldset-name", Tips: allShards, Run: importDiscard, Summary: "Forgets a prepared list of fields."},
		{Name: "discardall", Arity: 2, Complexity: "O(1)", Tips: allShards, Run: importDiscardAll, Summary: "Forgets all prepared lists of fields."},
		{Name: "help", Arity: 2, Complexity: "O(1)", Flags: command.Loading | command.Stale, Run: importHelp, Summary: "Describes the subcommands."},
	}
	for _, s := range subs {
		s.Group, s.Since = hashGroup, "8.10.0"
	}
	return []*command.Spec{{Name: "himport", Group: hashGroup, Since: "8.10.0", Arity: -2, Proxy: command.NeedsSession, Complexity: "Depends on the subcommand.",
		Summary: "Commands that write many hashes with the same fields.", Subs: subs}}
}

// maxFieldsetBytes bounds the fieldsets of a connection, which do not count as used memory.
const maxFieldsetBytes = 4 << 20

func fieldsetsOf(c *command.Ctx) *command.Fieldsets {
	if c.Fieldsets == nil {
		c.Fieldsets = &command.Fieldsets{Named: map[string]command.Fieldset{}}
	}
	return c.Fieldsets
}

func importPrepare(c *command.Ctx) {
	const overhead = 48
	all, set := fieldsetsOf(c), command.Fieldset{}
	for _, arg := range c.Argv[2:] {
		set.Bytes += len(arg) + overhead
	}
	total := all.Bytes - all.Named[string(c.Arg(2))].Bytes + set.Bytes
	if total > maxFieldsetBytes {
		c.Error("ERR the fieldsets of this connection would take more than 4 MB; remove some with HIMPORT DISCARD")
		return
	}
	for i, name := range c.Argv[3:] {
		set.Fields = append(set.Fields, command.PreparedField{Name: bytes.Clone(name), Position: i})
	}
	slices.SortFunc(set.Fields, func(a, b command.PreparedField) int {
		return cmp.Or(len(a.Name)-len(b.Name), bytes.Compare(a.Name, b.Name))
	})
	for i, f := range set.Fields[1:] {
		if bytes.Equal(f.Name, set.Fields[i].Name) {
			c.Error("ERR duplicate field name in fieldset")
			return
		}
	}
	all.Named[string(c.Arg(2))], all.Bytes = set, total
	c.OK()
}

// importSet is propagated as DEL and HSET, because replicas do not have the fieldset.
func importSet(c *command.Ctx) {
	o, values := c.Obj(0), c.Argv[4:]
	c.FindWrite(2, o)
	set, prepared := fieldsetsOf(c).Named[string(c.Arg(3))]
	switch {
	case !c.Typed(o, TypeID):
		return
	case !prepared:
		c.Error("ERR no such fieldset")
		return
	case len(values) != len(set.Fields):
		c.Error("ERR value count does not match fieldset field count")
		return
	case !c.Claim(int64(set.Bytes)):
		return
	}
	defer c.Unclaim(int64(set.Bytes))
	pairs := make([][]byte, 0, 2*len(values))
	for _, f := range set.Fields {
		pairs = append(pairs, f.Name, values[f.Position])
	}
	noEvict := o.Exists() && o.NoEvict()
	if o.Exists() {
		c.Delete(o)
		c.Propagate(c.DelName(), c.Arg(2))
	}
	createWith(c, 2, o, pairs)
	o.SetNoEvict(noEvict)
	c.Changed(2, "hset")
	c.NameFields(pairs, 2)
	c.PropagateWith(pairs, []byte("HSET"), c.Arg(2))
	c.PropagateNoEvict(o)
	c.OK()
}

func importDiscard(c *command.Ctx) {
	all := fieldsetsOf(c)
	set, prepared := all.Named[string(c.Arg(2))]
	all.Bytes -= set.Bytes
	delete(all.Named, string(c.Arg(2)))
	c.Int(command.BoolInt(prepared))
}

func importDiscardAll(c *command.Ctx) {
	c.Int(int64(len(fieldsetsOf(c).Named)))
	c.Fieldsets = nil
}

func importHelp(c *command.Ctx) {
	c.Help("PREPARE <fieldset-name> <field> [<field> ...]", "    Give a name to a list of fields, for this connection.",
		"SET <key> <fieldset-name> <value> [<value> ...]", "    Create or replace a hash with the values for these fields.",
		"DISCARD <fieldset-name>", "    Forget a list of fields.",
		"DISCARDALL", "    Forget all lists of fields.")
}
