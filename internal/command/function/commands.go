package function

import (
	"bytes"
	"errors"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/base/glob"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/rdb"
)

const errNotFound = "ERR Function not found"

// Specs returns the package's commands.
func (l *Libraries) Specs() []*command.Spec {
	const (
		change = command.Write | command.NoScript | command.Global
		look   = command.NoScript | command.Session
	)
	all := []string{"request_policy:all_shards", "response_policy:all_succeeded"}
	scripting := []string{"scripting"}
	return append(l.evalSpecs(), []*command.Spec{
		{Name: "function", Group: command.Scripting, Since: "7.0.0", Arity: -2, Complexity: "Depends on the subcommand.",
			Summary: "A container for function commands.", Categories: []string{"-scripting"}, Subs: []*command.Spec{
				{Name: "load", Group: command.Scripting, Since: "7.0.0", Arity: -3, Proxy: command.ChangesFunctions, Complexity: "O(N) with the length of the code",
					Summary: "Loads a function library.", Syntax: "[REPLACE] function-code", Flags: change | command.DenyOOM, Categories: scripting, Tips: all, Run: command.Defining(command.Audited(withFirstLine, l.load))},
				{Name: "delete", Group: command.Scripting, Since: "7.0.0", Arity: 3, Proxy: command.ChangesFunctions, Complexity: "O(1)",
					Summary: "Deletes a library.", Syntax: "library-name", Flags: change, Categories: scripting, Tips: all, Run: command.Defining(command.Audited(command.AllArgs, l.delete))},
				{Name: "flush", Group: command.Scripting, Since: "7.0.0", Arity: -2, Proxy: command.OnAllShards, Complexity: "O(1)",
					Summary: "Deletes all libraries.", Syntax: "[flush-type: ASYNC | SYNC]", Flags: change, Categories: scripting, Tips: all, Run: command.Defining(command.Audited(command.AllArgs, l.flush))},
				{Name: "restore", Group: command.Scripting, Since: "7.0.0", Arity: -3, Proxy: command.ChangesFunctions, Complexity: "O(N) with the length of the payload",
					Summary: "Restores libraries from a FUNCTION DUMP payload.", Syntax: "serialized-value [policy: FLUSH | APPEND | REPLACE]",
					Flags: change | command.DenyOOM | command.RestoresFunctions, Categories: scripting, Tips: all, Run: command.Defining(command.Audited(command.FirstArgs(2), l.restore))},
				{Name: "dump", Group: command.Scripting, Since: "7.0.0", Arity: 2, Complexity: "O(N) with the length of the code",
					Summary: "Returns all libraries in one payload.", Flags: look | command.ShowsData, Categories: scripting, Run: l.dump},
				{Name: "list", Group: command.Scripting, Since: "7.0.0", Arity: -2, Complexity: "O(N) with the libraries",
					Summary: "Lists the libraries and their functions.", Syntax: "[LIBRARYNAME library-name-pattern] [WITHCODE]",
					Flags: look | command.ShowsData, Categories: scripting, Tips: []string{"nondeterministic_output_order"}, Run: l.list},
				{Name: "stats", Group: command.Scripting, Since: "7.0.0", Arity: 2, Proxy: command.BesideScripts, Complexity: "O(1)",
					Summary: "Returns how many libraries and functions there are.", Flags: look | command.AllowBusy | command.ShowsData, Categories: scripting,
					Tips: []string{"nondeterministic_output", "request_policy:all_shards", "response_policy:special"}, Run: l.stats},
				{Name: "kill", Group: command.Scripting, Since: "7.0.0", Arity: 2, Proxy: command.OnAnyNode, Complexity: "O(1)",
					Summary: "Stops a running function.", Flags: look | command.AllowBusy, Categories: scripting,
					Tips: []string{"request_policy:all_shards", "response_policy:one_succeeded"},
					Run:  func(c *command.Ctx) { l.killed(c, true) }},
				{Name: "help", Group: command.Scripting, Since: "7.0.0", Arity: 2, Complexity: "O(1)",
					Summary: "Describes the subcommands.", Flags: command.Session | command.Loading | command.Stale, Categories: scripting, Run: help},
			}},
		l.scriptSpec(),
		{Name: "fcall", Group: command.Scripting, Since: "7.0.0", Arity: -3, Complexity: "Depends on the function.",
			Summary: "Runs a function.", Syntax: "function numkeys [key...] [arg...]",
			Flags: scriptFlags | command.MayReplicate | command.ShowsData, Categories: scripting, Keys: scriptKeys(command.RW | command.Access | command.Update), Program: l.find, Run: l.fcall},
		{Name: "fcall_ro", Group: command.Scripting, Since: "7.0.0", Arity: -3, Complexity: "Depends on the function.",
			Summary: "Runs a read-only function.", Syntax: "function numkeys [key...] [arg...]",
			Flags: scriptFlags | command.ReadOnly, Categories: scripting, Keys: scriptKeys(command.RO | command.Access), Program: l.find, Run: l.fcall},
	}...)
}

func (l *Libraries) load(c *command.Ctx) {
	args := c.ArgsFrom(2)
	replace := args.Left() > 1 && args.Is("replace")
	if args.Left() > 1 {
		c.Error("ERR Unknown option given: " + strings.TrimRight(string(clip(args.Next())), "\r\n"))
		return
	}
	early := false
	lib, err := parse(args.Next())
	if err == nil && !strings.EqualFold(lib.Engine, "lua") {
		err = errors.New("Engine '" + lib.Engine + "' not found")
	}
	if err == nil {
		err = l.prepare(lib, loadTimeOf(c))
	}
	if err == nil {
		early = !replace && l.loadedEarly(c, lib)
		err = l.add([]*Library{lib}, replace || early)
	}
	if err != nil {
		replyError(c, err)
		return
	}
	if early {
		c.Propagate(c.Arg(0), c.Arg(1), []byte("REPLACE"), lib.Source)
	}
	l.loaded(c, early, lib)
	c.Dirty++
	c.BulkString(lib.Name)
}

func clip(b []byte) []byte { return b[:min(len(b), 128)] }

func (l *Libraries) delete(c *command.Ctx) {
	name := string(c.Arg(2))
	if err := l.remove(name); err == nil {
		c.Dirty++
		l.changed(c, name, nil)
	} else if l.deletedEarly(c, name) {
		l.repeated(name)
	} else {
		replyError(c, err)
		return
	}
	c.OK()
}

func (l *Libraries) flush(c *command.Ctx) {
	args := c.ArgsFrom(2)
	switch {
	case args.Left() > 1:
		c.SubSyntax()
		return
	case args.Left() == 1 && !args.Is("sync") && !args.Is("async"):
		c.Error("ERR FUNCTION FLUSH only supports SYNC|ASYNC option")
		return
	}
	l.clear(c)
	c.Dirty++ // replicas may have libraries that this node does not
	c.OK()
}

func (l *Libraries) restore(c *command.Ctx) {
	args := c.ArgsFrom(3)
	replace, flush, early := false, false, false
	switch {
	case args.Left() > 1:
		c.SubSyntax()
		return
	case args.Left() == 0, args.Is("append"):
	case args.Is("replace"):
		replace = true
	case args.Is("flush"):
		flush = true
	default:
		c.Error("ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.")
		return
	}
	if c.Limits().AnyDumpVersion {
		c.Argv[2] = rdb.WithKnownVersion(c.Argv[2])
	}
	var libs []*Library
	err := rdb.EachFunction(c.Arg(2), func(source []byte) error {
		lib, err := parse(source)
		if err == nil {
			err = l.prepare(lib, loadTimeOf(c))
		}
		libs = append(libs, lib)
		return err
	})
	var bad *rdb.FormatError
	switch {
	case errors.Is(err, rdb.ErrDumpVersion):
		err = errors.New(rdb.UnknownDumpVersion)
	case errors.Is(err, rdb.ErrDumpFooter):
		err = rdb.ErrDumpFooter
	case errors.As(err, &bad):
		err = errors.New("failed loading functions from the payload: " + err.Error())
	case err == nil && flush:
		if err = new(Libraries).add(libs, false); err == nil { // all are checked before the others are removed
			l.clear(c)
			err = l.add(libs, false)
		}
	case err == nil:
		early = !replace && l.loadedEarly(c, libs...)
		err = l.add(libs, replace || early)
	}
	var exists existsError
	if errors.As(err, &exists) {
		c.Mismatch("ERR Library " + string(exists) + " already exists")
		return
	}
	if err != nil {
		replyError(c, err)
		return
	}
	c.Argv[2] = rdb.PortableFunctions(c.Arg(2)) // for the log
	if early {
		c.Propagate(c.Arg(0), c.Arg(1), c.Arg(2), []byte("REPLACE"))
	}
	l.loaded(c, early, libs...)
	c.Dirty++
	c.OK()
}

func (l *Libraries) dump(c *command.Ctx) {
	var p []byte
	for _, lib := range l.All() {
		p = rdb.AppendFunction(p, lib.Source, true)
	}
	c.Bulk(rdb.AppendDumpFooter(p, 0))
}

func (l *Libraries) list(c *command.Ctx) {
	var pattern []byte
	code := false
	for args := c.ArgsFrom(2); args.More(); {
		switch {
		case !code && args.Is("withcode"):
			code = true
		case pattern == nil && args.Is("libraryname"):
			if !args.More() {
				c.Error("ERR library name argument was not given")
				return
			}
			pattern = args.Next()
		default:
			c.Error("ERR Unknown argument " + string(clip(args.Next())))
			return
		}
	}
	libs := l.All()
	if pattern != nil {
		libs = slices.DeleteFunc(libs, func(lib *Library) bool { return !glob.Match(pattern, []byte(lib.Name), true) })
	}
	c.Array(len(libs))
	for _, lib := range libs {
		n := 3
		if code {
			n++
		}
		c.Map(n)
		c.BulkString("library_name")
		c.BulkString(lib.Name)
		c.BulkString("engine")
		c.BulkString(strings.ToUpper(lib.Engine))
		c.BulkString("functions")
		c.Array(len(lib.Functions))
		for _, f := range lib.Functions {
			c.Map(3)
			c.BulkString("name")
			c.BulkString(f.Name)
			c.BulkString("description")
			if f.Description == nil {
				c.Null()
			} else {
				c.BulkString(*f.Description)
			}
			c.BulkString("flags")
			c.Set(len(f.Flags))
			for _, flag := range f.Flags {
				c.Simple(flag)
			}
		}
		if code {
			c.BulkString("library_code")
			c.Bulk(lib.Source)
		}
	}
}

func (l *Libraries) stats(c *command.Ctx) {
	libraries, functions, _ := l.Totals()
	c.Map(2)
	c.BulkString("running_script")
	l.runningFunction(c)
	c.BulkString("engines")
	c.Map(1)
	c.BulkString("LUA")
	c.Map(2)
	c.BulkString("libraries_count")
	c.Int(int64(libraries))
	c.BulkString("functions_count")
	c.Int(int64(functions))
}

// runningFunction replies with what FUNCTION KILL would end.
func (l *Libraries) runningFunction(c *command.Ctx) {
	var name string
	var argv [][]byte
	var began int64
	if c.Scripted || !l.askOldest(true, func(r *runner) {
		name, began = r.name, r.began.Load()
		for _, a := range r.argv0 {
			argv = append(argv, bytes.Clone(a))
		}
	}) {
		c.Null()
		return
	}
	c.Map(3)
	c.BulkString("name")
	c.BulkString(name)
	c.BulkString("command")
	c.Array(len(argv))
	for _, a := range argv {
		c.Bulk(a)
	}
	c.BulkString("duration_ms")
	c.Int(max(engine.SessionOf(c).Elapsed()-began, 0))
}

func help(c *command.Ctx) {
	c.Help("LOAD [REPLACE] <code>",
		"    Load a function library.",
		"DELETE <library>",
		"    Delete a library.",
		"LIST [LIBRARYNAME <pattern>] [WITHCODE]",
		"    List the libraries and their functions.",
		"STATS",
		"    Return the numbers of libraries and functions.",
		"KILL",
		"    End the function that has run longest, if it has written nothing.",
		"FLUSH [ASYNC|SYNC]",
		"    Delete all libraries.",
		"DUMP",
		"    Return all libraries as one serialized payload.",
		"RESTORE <payload> [FLUSH|APPEND|REPLACE]",
		"    Restore libraries from a payload. FLUSH deletes all libraries first, APPEND (default) fails if a name is taken, and REPLACE overwrites.")
}

// replyError replies with why the libraries could not be changed.
func replyError(c *command.Ctx, err error) {
	if errors.Is(err, errNone) || errors.As(err, new(existsError)) || errors.As(err, new(*ConflictError)) {
		c.Mismatch("ERR " + err.Error())
	} else {
		c.Error("ERR " + err.Error())
	}
}

// withFirstLine is the command.Shown of FUNCTION LOAD. The first line of the code names the library, and the rest may have secrets.
func withFirstLine(argv [][]byte) [][]byte {
	last := len(argv) - 1
	line, _, _ := bytes.Cut(argv[last], []byte("\n"))
	return append(argv[:last:last], line)
}
