package command

import (
	"cmp"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/base/glob"
)

// IntrospectSpecs returns the specs of COMMAND and its subcommands. These describe the
// table that they find in Ctx.Env.
func IntrospectSpecs() []*Spec {
	const f = Session | Loading | Stale
	anyOrder := []string{"nondeterministic_output_order"}
	sub := func(name, since string, arity int, syntax, complexity, summary string, tips []string, run func(*Ctx)) *Spec {
		return &Spec{Name: name, Group: Server, Since: since, Arity: arity, Syntax: syntax, Complexity: complexity, Summary: summary,
			Flags: f, Categories: []string{"connection"}, Tips: tips, Run: run}
	}
	return []*Spec{{Name: "command", Group: Server, Since: "2.8.13", Arity: -1, Proxy: Anywhere, Complexity: "O(N), N being the number of commands.",
		Summary: "Describes every command.", Flags: f, Categories: []string{"connection"}, Tips: anyOrder, Run: commandAll,
		Subs: []*Spec{
			sub("count", "2.8.13", 2, "", "O(1)", "Returns the number of commands.", nil, func(c *Ctx) { c.Int(int64(len(c.Env.Table.list))) }),
			sub("docs", "7.0.0", -2, "[command-name...]", "O(N), N being the number of commands asked for.",
				"Returns the documentation of commands.", anyOrder, commandDocs),
			sub("getkeys", "2.8.13", -3, "command [arg...]", "O(N), N being the number of arguments.",
				"Finds the keys in a command with its arguments.", nil, commandGetKeys),
			sub("getkeysandflags", "7.0.0", -3, "command [arg...]", "O(N), N being the number of arguments.",
				"Finds the keys in a command with its arguments, and how each is accessed.", nil, commandGetKeys),
			sub("info", "2.8.13", -2, "[command-name...]", "O(N), N being the number of commands asked for.",
				"Describes some commands.", anyOrder, commandInfo),
			sub("list", "7.0.0", -2, "[FILTERBY <filterby: MODULE module-name | ACLCAT category | PATTERN pattern>]", "O(N), N being the number of commands.",
				"Lists the names of the commands.", anyOrder, commandList),
			sub("help", "5.0.0", 2, "", "O(1)", "Describes the subcommands.", nil, commandHelp),
		}}}
}

func commandAll(c *Ctx) {
	if len(c.Argv) > 1 { // an unknown subcommand of a container
		c.Error("ERR unknown subcommand '" + string(c.Arg(1)[:min(len(c.Arg(1)), 128)]) + "'. Try COMMAND HELP.")
		return
	}
	c.Array(len(c.Env.Table.list))
	for _, s := range c.Env.Table.list {
		writeInfo(c, s)
	}
}

func commandInfo(c *Ctx) {
	if len(c.Argv) == 2 {
		c.Array(len(c.Env.Table.list))
		for _, s := range c.Env.Table.list {
			writeInfo(c, s)
		}
		return
	}
	c.Array(len(c.Argv) - 2)
	for _, name := range c.Argv[2:] {
		if s := c.Env.Table.Called(string(name)); s != nil {
			writeInfo(c, s)
		} else {
			c.Null()
		}
	}
}

// writeInfo replies with one element of the reply to COMMAND.
func writeInfo(c *Ctx, s *Spec) {
	kept := &c.Env.Table.described[s.ID][BoolInt(c.RESP3())][BoolInt(c.Env.Valkey)]
	if entry := kept.Load(); entry != nil {
		if c.Fits(len(*entry)) {
			c.Raw(*entry)
		}
		return
	}
	from := len(c.Buf)
	describeSpec(c, s)
	if !c.TooLong { // or parts are missing
		kept.Store(new(append([]byte(nil), c.Buf[from:]...)))
	}
}

func describeSpec(c *Ctx, s *Spec) {
	c.Array(10)
	c.BulkString(s.Full)
	c.Int(int64(s.Arity))
	writeStatusSet(c, s.Flags.Names(), "")
	first, last, step := s.InfoRange()
	c.Int(int64(first))
	c.Int(int64(last))
	c.Int(int64(step))
	writeStatusSet(c, s.ACLCategories(), "@")
	c.Set(len(s.Tips))
	for _, t := range s.Tips {
		c.BulkString(t)
	}
	c.Set(len(s.Keys))
	for i := range s.Keys {
		writeKeySpec(c, &s.Keys[i])
	}
	if len(s.Subs) == 0 && !c.Env.Valkey {
		c.Set(0)
		return
	}
	c.Array(len(s.Subs))
	for _, sub := range s.Subs {
		describeSpec(c, sub)
	}
}

func writeStatusSet(c *Ctx, names []string, prefix string) {
	c.Set(len(names))
	for _, n := range names {
		c.Simple(prefix + n)
	}
}

func writeKeySpec(c *Ctx, k *KeySpec) {
	c.Map(3)
	c.BulkString("flags")
	writeStatusSet(c, k.Flags.Names(), "")
	pairs := func(kind string, facts ...any) {
		c.Map(2)
		c.BulkString("type")
		c.BulkString(kind)
		c.BulkString("spec")
		c.Map(len(facts) / 2)
		for i := 0; i < len(facts); i += 2 {
			c.BulkString(facts[i].(string))
			switch v := facts[i+1].(type) {
			case int:
				c.Int(int64(v))
			case string:
				c.BulkString(v)
			}
		}
	}
	c.BulkString("begin_search")
	switch {
	case k.Unknown:
		pairs("unknown")
	case k.Keyword != "":
		pairs("keyword", "keyword", k.Keyword, "startfrom", k.StartFrom)
	default:
		pairs("index", "index", k.Index)
	}
	c.BulkString("find_keys")
	switch {
	case k.Unknown:
		pairs("unknown")
	case k.KeyNum:
		pairs("keynum", "keynumidx", k.NumIdx, "firstkey", k.First, "keystep", k.Step)
	default:
		pairs("range", "lastkey", k.Last, "keystep", k.Step, "limit", k.Limit)
	}
}

func commandDocs(c *Ctx) {
	var list []*Spec
	if len(c.Argv) == 2 {
		list = c.Env.Table.list
	}
	for _, name := range c.Argv[2:] {
		if s := c.Env.Table.Called(string(name)); s != nil {
			list = append(list, s)
		}
	}
	writeDocs(c, list)
}

func writeDocs(c *Ctx, list []*Spec) {
	c.Map(len(list))
	for _, s := range list {
		c.BulkString(s.Full)
		writeDoc(c, s)
	}
}

func writeDoc(c *Ctx, s *Spec) {
	args := s.Arguments()
	m, n := c.Defer(), 4
	for _, p := range [...][2]string{{"summary", s.Summary}, {"since", s.Since}, {"group", s.Group.Name}, {"complexity", s.Complexity}} {
		c.BulkString(p[0])
		c.BulkString(p[1])
	}
	since, instead, deprecated := strings.Cut(s.Deprecated, " ")
	switch {
	case deprecated:
		n += 3
		c.BulkString("doc_flags")
		writeStatusSet(c, []string{"deprecated"}, "")
		c.BulkString("deprecated_since")
		c.BulkString(since)
		c.BulkString("replaced_by")
		c.BulkString(instead)
	case s.Flags&Internal != 0:
		n++
		c.BulkString("doc_flags")
		writeStatusSet(c, []string{"syscmd"}, "")
	}
	if len(args) > 0 {
		n++
		c.BulkString("arguments")
		writeArguments(c, args)
	}
	if len(s.Subs) > 0 {
		n++
		c.BulkString("subcommands")
		writeDocs(c, s.Subs)
	}
	c.EndMap(m, n)
}

func writeArguments(c *Ctx, args []Argument) {
	c.Array(len(args))
	for i := range args {
		a := &args[i]
		m, n := c.Defer(), 2
		text := func(name, value string) {
			n++
			c.BulkString(name)
			c.BulkString(value)
		}
		c.BulkString("name")
		c.BulkString(a.Name)
		c.BulkString("type")
		c.BulkString(a.Type)
		if len(a.Args) == 0 {
			text("display_text", a.Shown)
		}
		if a.KeySpec >= 0 {
			n++
			c.BulkString("key_spec_index")
			c.Int(int64(a.KeySpec))
		}
		if a.Token != "" || a.Type == "pure-token" {
			text("token", a.Token)
		}
		if a.Since != "" {
			text("since", a.Since)
		}
		var flags []string
		if a.Optional {
			flags = append(flags, "optional")
		}
		if a.Multiple {
			flags = append(flags, "multiple")
		}
		if a.MultipleToken {
			flags = append(flags, "multiple_token")
		}
		if len(flags) > 0 {
			n++
			c.BulkString("flags")
			writeStatusSet(c, flags, "")
		}
		if len(a.Args) > 0 {
			n++
			c.BulkString("arguments")
			writeArguments(c, a.Args)
		}
		c.EndMap(m, n)
	}
}

func commandList(c *Ctx) {
	match := func(*Spec) bool { return true }
	if len(c.Argv) > 2 {
		if len(c.Argv) != 5 || !Word(c.Arg(2), "filterby") {
			c.Error(ErrSyntax)
			return
		}
		arg := c.Arg(4)
		switch {
		case Word(c.Arg(3), "module"):
			match = func(s *Spec) bool {
				if s.Group.Module == nil {
					return false
				}
				name, _ := s.Group.Module.In(c.Env)
				return name == string(arg)
			}
		case Word(c.Arg(3), "aclcat"):
			match = func(s *Spec) bool {
				return slices.ContainsFunc(s.ACLCategories(), func(cat string) bool { return Word(arg, cat) })
			}
		case Word(c.Arg(3), "pattern"):
			match = func(s *Spec) bool { return glob.Match(arg, []byte(s.Full), true) }
		default:
			c.Error(ErrSyntax)
			return
		}
	}
	m, n := c.Defer(), 0
	for _, s := range c.Env.Table.all {
		top := s
		if s.Parent != nil {
			top = s.Parent
		}
		if _, ok := c.Env.Table.NameFor(top.Name); !ok {
			continue
		}
		if match(s) {
			c.BulkString(s.Full)
			n++
		}
	}
	c.EndArray(m, n)
}

// commandGetKeys runs GETKEYS and GETKEYSANDFLAGS.
func commandGetKeys(c *Ctx) {
	argv := c.Argv[2:]
	s := c.Env.Table.Lookup(argv)
	switch {
	case s == nil:
		c.Error("ERR Invalid command specified")
		return
	case len(s.Keys) == 0 && s.ExtraKeys == nil && s.FindKeys == nil, len(s.Keys) > 0 && s.Keys[0].Flags&NotKey != 0:
		c.Error("ERR The command has no key arguments")
		return
	case !s.ArityOK(len(argv)):
		c.Error("ERR Invalid number of arguments specified for command")
		return
	}
	m, n := c.Defer(), 0
	ok := s.EachKey(argv, func(arg int, f KeyFlags) {
		n++
		if c.Spec.Name == "getkeys" {
			c.Bulk(argv[arg])
			return
		}
		c.Array(2)
		c.Bulk(argv[arg])
		writeStatusSet(c, PreciseFlags(s, argv, f).Names(), "")
	})
	switch {
	case (!ok || n == 0) && s.Flags&NoMandatoryKeys != 0:
		c.Rewind(m)
		c.Array(0)
		return
	case !ok || n == 0:
		c.Rewind(m)
		c.Error("ERR Invalid arguments specified for command")
		return
	}
	c.EndArray(m, n)
}

// PreciseFlags returns what a command with these arguments does to a key, where its
// specification covers several uses.
func PreciseFlags(s *Spec, argv [][]byte, f KeyFlags) KeyFlags {
	if f&VariableFlags == 0 {
		return f
	}
	if s.KeyUse != nil {
		f = cmp.Or(s.KeyUse(argv), f)
	}
	return f &^ VariableFlags
}

func commandHelp(c *Ctx) {
	c.Help("(no subcommand)",
		"    Describe every command.",
		"COUNT",
		"    Return the number of commands.",
		"DOCS [<command-name> ...]",
		"    Return the documentation of some commands, or of all.",
		"GETKEYS <full-command>",
		"    Return the keys in a command.",
		"GETKEYSANDFLAGS <full-command>",
		"    Return the keys in a command, and how each is used.",
		"INFO [<command-name> ...]",
		"    Describe some commands, or all.",
		"LIST [FILTERBY <MODULE <module>|ACLCAT <category>|PATTERN <pattern>>]",
		"    List the names of the commands.")
}
