package server

import (
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/cluster/commands/sentinel"
	"github.com/skeindb/skein/internal/command"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/testkit/testdocs"
)

// docsPackage is this package as "go test" names it.
const docsPackage = "./internal/server"

// TestDocsAgree compares the tables in docs with those the program is made of;
// -update writes them.
func TestDocsAgree(t *testing.T) {
	cfg := config.New()
	if err := cfg.Assign("dir", t.TempDir()); err != nil {
		t.Fatal(err)
	}
	s, err := New(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer s.store.Close()
	testdocs.Compare(t, docsPackage, "../../docs/reference/commands.md", commandsDoc(t, s))
	testdocs.Compare(t, docsPackage, "../../docs/reference/directives.md", directivesDoc(t, cfg))
}

// ownCommands are the commands that neither Redis nor Valkey has.
var ownCommands = []string{"acl|sync", "cluster|acceptdata", "cluster|acceptid", "cluster|events", "cluster|standby", "cluster|voters", "latency|hotkeys",
	"cluster|caller", "cluster|copies", "cluster|definitions", "cluster|deliver", "cluster|exchange", "cluster|forward", "cluster|refusecopies",
	"cluster|searchshard", "cluster|unshard", "ft._deletedocs", "ft._dump", "ft._merge", "memory|unmovable", "pindb"}

const skeinOnly = " **Skein only.**"

func commandsDoc(t *testing.T, s *Server) string {
	own := map[*command.Spec]bool{}
	for _, name := range ownCommands {
		c := s.engine.Table.ByName(name)
		if c == nil {
			t.Fatalf("ownCommands has %s, which is not a command", name)
		}
		own[c] = true
	}
	rows := map[string][]string{} // by group
	add := func(group, syntax, description string) {
		cell := strings.NewReplacer("|", `\|`, "\n", " ").Replace
		rows[group] = append(rows[group], fmt.Sprintf("| `%s` | %s |\n", cell(strings.TrimSpace(syntax)), cell(strings.ReplaceAll(description, "<", `\<`))))
	}
	for _, top := range append(slices.Clone(s.engine.Table.Commands()), sentinel.Spec(nil, s.Config)) {
		specs, words := top.Subs, 2
		if len(specs) == 0 || top.Run != nil {
			specs = append(slices.Clone(specs), top)
		}
		for _, c := range specs {
			name := top.Name + " " + c.Name
			if c == top {
				name, words = c.Name, 1
			}
			if c.Usage() == "" && max(c.Arity, -c.Arity) > words && !own[c] && c.Flags&command.Internal == 0 {
				t.Errorf("%s takes arguments, but has no syntax", name)
			}
			syntax, description := strings.ToUpper(name)+" "+c.Usage(), c.Summary
			if own[c] {
				description += skeinOnly
			}
			add(top.Group.Name, syntax, description)
		}
	}
	var contents []string
	var tables strings.Builder
	for _, group := range slices.Sorted(maps.Keys(rows)) {
		slices.SortFunc(rows[group], func(a, b string) int {
			return strings.Compare(strings.ReplaceAll(a, "`", " "), strings.ReplaceAll(b, "`", " "))
		})
		contents = append(contents, fmt.Sprintf("[%s](#%[1]s)", group))
		fmt.Fprintf(&tables, "\n## %s\n\n| Command | Description |\n|---|---|\n%s", group, strings.Join(rows[group], ""))
	}
	return "# Commands\n\nThis page lists all commands, with their syntax.\n\n" +
		"Commands work as in Redis or Valkey, apart from the differences in [Compatibility](compatibility.md). Those that neither has are\n" +
		"marked **Skein only**. A command that is not listed here gets `ERR unknown command`, and only cluster nodes have `SENTINEL`.\n\n" +
		"In the syntax, `[x]` is optional, `<x | y>` is a choice, and `...` repeats what precedes it. In [`skein cli`](cli.md), `help set` or\n" +
		"`help @list` shows the same. [Search](search.md) and [search queries](search-queries.md) have the options of the `FT.*` commands, and\n" +
		"`DEBUG HELP` lists the subcommands of `DEBUG`. Some commands that only nodes and tools send are shown without their arguments.\n" + testdocs.Notice(docsPackage) + "\nGroups: " + strings.Join(contents, ", ") + ".\n" + tables.String()
}

// sharedRows is the body of a table in which names with the same description share a row.
type sharedRows []sharedRow

type sharedRow struct {
	names       []string
	description string
}

func (rows *sharedRows) add(description string, names ...string) {
	if i := slices.IndexFunc(*rows, func(r sharedRow) bool { return r.description == description }); i >= 0 {
		(*rows)[i].names = append((*rows)[i].names, names...)
		return
	}
	*rows = append(*rows, sharedRow{names, description})
}

func (rows sharedRows) String() string {
	var b strings.Builder
	for _, r := range rows {
		fmt.Fprintf(&b, "| `%s` | %s |\n", strings.Join(r.names, "`, `"), r.description)
	}
	return b.String()
}

// directivesOf returns the names that CONFIG GET has returned at a server without modules, when it
// was asked for * and for each of Skein's directives.
func directivesOf(t *testing.T, server string) []string {
	text, err := os.ReadFile("testdata/directives-" + server + ".list")
	if err != nil {
		t.Fatal(err)
	}
	return strings.Fields(string(text))
}

func directivesDoc(t *testing.T, c *config.Config) string {
	redis, valkey := directivesOf(t, "redis-8.8"), directivesOf(t, "valkey-9.1")
	var b strings.Builder
	b.WriteString("# Directives\n\n" +
		"This page lists all configuration directives, with their defaults.\n\n" +
		"A directive can be given in the configuration file (`maxmemory 2gb`), on the command line (`--maxmemory 2gb`) and, unless it is\n" +
		"marked *startup only*, with `CONFIG SET`. Names after the first in a row are aliases.\n\n" +
		"`CONFIG SET` at the proxy port [changes all nodes](definitions.md), unless the directive is marked *belongs to one node*.\n\n" +
		"The marks **Skein only**, *not in Redis* and *not in Valkey* show which directives Redis 8.8 or Valkey 9.1 lack. Those servers also lack the\n" +
		"directives of the built-in modules, unless the matching module is loaded. They do not start with a directive that they lack,\n" +
		"so remove such directives before you [go back](../guides/migrate.md#the-way-back).\n\n" +
		"Unless other values are listed in parentheses, a switch takes `yes` or `no`, a number is 0 or more, and any other directive takes text.\n" +
		"A size is a number of bytes with an optional unit: kb, mb and gb are powers of 1024, and k, m and g powers of 1000.\n\n" +
		"A file may also have the lines `include FILE`, `user NAME RULE...` and `rename-command OLD NEW`, which work as in Redis,\n" +
		"and [`from-env`](server.md#starting-and-stopping).\n" + testdocs.Notice(docsPackage))
	section := ""
	var noEffect sharedRows
	for _, d := range c.Directives() {
		names := append([]string{d.Name}, d.Aliases...)
		if d.Has(config.NoEffect) {
			noEffect.add(d.Description, names...)
			continue
		}
		if d.Section != section {
			section = d.Section
			fmt.Fprintf(&b, "\n## %s\n\n| Directive | Description | Default (values) |\n|---|---|---|\n", section)
		}
		description, def := d.Description, "`"+d.Default()+"`"
		switch n, err := strconv.ParseInt(d.Default(), 10, 64); {
		case d.Name == "dir":
			def = "the working directory"
		case d.Default() == "":
			def = "empty"
		case err == nil && strings.HasPrefix(d.Values(), "size"):
			def = "`" + config.FormatMemory(n) + "`"
		}
		if !slices.Contains([]string{"yes, no", "0 or more", "text"}, d.Values()) {
			def += " (" + strings.TrimSuffix(d.Values(), ", 0 or more") + ")"
		}
		switch inRedis, inValkey := slices.Contains(redis, d.Name), slices.Contains(valkey, d.Name); {
		case section == "Built-in modules":
		case d.Name == "cluster-bus-port-protected-mode": // newer than the list of Redis
			description += " *Not in Valkey, or in Redis 8.8.0.*"
		case !inRedis && !inValkey:
			description += skeinOnly
		case !inRedis:
			description += " *Not in Redis.*"
		case !inValkey:
			description += " *Not in Valkey.*"
		}
		if d.Has(config.Immutable) {
			description += " *Startup only.*"
		} else if d.Has(config.Protected) {
			description += " `CONFIG SET` needs `enable-protected-configs`."
		}
		if d.Has(config.PerNode) {
			description += " *Belongs to one node.*"
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s |\n", strings.Join(names, "`, `"), description, def)
	}
	fmt.Fprintf(&b, "\n## Directives without effect\n\nThese directives of Redis and Valkey are checked and kept, so that existing files load.\n\n"+
		"| Directives | Why they have no effect |\n|---|---|\n%s", noEffect)
	return b.String()
}
