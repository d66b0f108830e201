// Package ft has the FT.* commands on search indexes: their arguments, their replies, and the steps that make a cluster
// answer as one server.
//
// Read ft.go, define.go (commands that change definitions), ask.go (the path of every query), and then search.go,
// aggregate.go, cursor.go and info.go.
package ft

import (
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/glob"
	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/search/indexdefs"
	"github.com/skeindb/skein/internal/search/indexing"
	"github.com/skeindb/skein/internal/search/schema"
	"github.com/skeindb/skein/internal/search/shard"
	"github.com/skeindb/skein/internal/types/suggest"
)

// Search is the search feature of one node. It is safe for concurrent use.
type Search struct {
	Catalog *indexing.Catalog

	cluster Cluster // nil outside a cluster
	e       *engine.Engine
	config  *config.Config
	shard   *shard.Shard
	cursors cursors

	queryBytes atomic.Int64 // of all running queries
}

// New returns the Search of an engine.
func New(e *engine.Engine, cfg *config.Config) *Search {
	s := &Search{Catalog: indexing.New(e), e: e, config: cfg, cursors: cursors{heap: e.Store.Heap, transient: &e.Env.Transient}}
	s.shard = shard.New(s.Catalog)
	return s
}

// Tick deletes the cursors that have been idle for too long.
func (s *Search) Tick() { s.cursors.expire(s.e.Clock.Now()) }

// Built reports whether the node has indexes, and all of them are built.
func (s *Search) Built() bool {
	all := s.Catalog.Indexes()
	return len(all) > 0 && !slices.ContainsFunc(all, func(x *indexing.Index) bool { return !x.Built() })
}

const (
	reads    = command.ReadOnly | command.OwnLocks | command.OnDatabase
	writes   = command.Write | command.OwnLocks | command.OnDatabase
	forPeers = command.Peers | command.Internal
)

func newSpec(name string, arity int, flags command.Flags, run func(*command.Ctx) error, syntax, summary string) *command.Spec {
	return &command.Spec{Name: name, Group: suggest.Group, Since: "8.0.0", Arity: arity, Flags: flags, Syntax: syntax, Summary: summary,
		Complexity: "O(N), N being the size of the definitions or of the documents concerned.",
		Run: func(c *command.Ctx) {
			if err := run(c); err != nil && indexdefs.Conflict(err) {
				c.Mismatch(err.Error())
			} else if err != nil && c.Spec.Search != nil {
				c.SearchError(err.Error())
			} else if err != nil {
				c.PassError(err.Error())
			}
		}}
}

func container(name, summary string, subs ...*command.Spec) *command.Spec {
	help := newSpec("help", 2, command.Session|command.Loading|command.Stale, func(c *command.Ctx) error {
		var lines []string
		for _, sub := range subs {
			lines = append(lines, strings.ToUpper(sub.Name)+" "+sub.Usage(), "    "+sub.Summary)
		}
		c.Help(lines...)
		return nil
	}, "", "Describes the subcommands.")
	return &command.Spec{Name: name, Group: suggest.Group, Since: "8.0.0", Arity: -2, Complexity: "Depends on subcommand.", Summary: summary, Subs: append(subs, help)}
}

// Specs returns the commands.
func (s *Search) Specs() []*command.Spec {
	const onCursor = command.ReadOnly | command.OnDatabase
	setConfig := newSpec("set", 4, command.Admin|command.Session|command.NoScript, s.setConfig, "option value", "Sets a search directive.")
	setConfig.Run, setConfig.Proxy = command.Defining(command.Audited(command.AllArgs, setConfig.Run)), command.WaitsForNodes
	specs := []*command.Spec{
		s.querySpec("ft.search", -3, s.parseSearch, noSuchIndex, "index query [option...]", "Returns the documents that match a query."),
		s.querySpec("ft.aggregate", -3, s.parseAggregate, noSuchIndex, "index query [step...]", "Groups, transforms and sorts the documents that match a query."),
		s.querySpec("ft.hybrid", -7, s.parseHybrid, noSuchIndex, "index SEARCH query VSIM field vector [option...]", "Combines a text query and a vector query."),
		s.querySpec("ft.tagvals", 3, parseTagValues, unknownIndex, "index field", "Returns the distinct values of a TAG field."),
		s.querySpec("ft.info", 2, s.parseInfo, unknownIndex, "index", "Returns the definition and the statistics of an index."),
		newSpec("ft.explain", -3, reads, s.explain((*command.Ctx).BulkString), "index query [option...]", "Shows how a query is understood."),
		newSpec("ft.explaincli", -3, reads, s.explain(replyLines), "index query [option...]", "Shows how a query is understood, as a list of lines."),
		newSpec("ft._list", 1, reads, s.list, "", "Returns the names of the database's indexes."),
		newSpec("ft.aliaslist", 2, reads, s.listAliases, "index", "Returns the aliases of an index."),
		newSpec("ft.syndump", 2, reads, s.listSynonyms, "index", "Returns the synonyms of an index."),
		container("ft.cursor", "Commands on the cursors of FT.AGGREGATE.",
			newSpec("read", -4, reads, s.readCursor, "index cursor:integer [COUNT count:integer]", "Returns the next rows of a cursor.").Proxied(command.UsesCursor),
			newSpec("del", 4, onCursor, s.deleteCursor, "index cursor:integer", "Deletes a cursor.").Proxied(command.UsesCursor)),
		container("ft.config", "The search directives under their older names.",
			newSpec("get", 3, command.Admin|command.Session|command.NoScript, s.getConfig, "option", "Returns search directives."),
			setConfig),
		newSpec(indexdefs.DumpCommand, -1, forPeers|command.Admin|command.AllDBs|command.Session|command.Stale, s.dump, "[digest]", "Returns the definitions of all indexes, for nodes and tools."),
		newSpec(indexdefs.MergeCommand, -2, forPeers|command.Write|command.Global, s.merge, "definitions [discarded [partial]]", "Carries definitions of indexes between nodes."),
		newSpec(deleteCommand, 3, forPeers|command.Write|command.OwnLocks|command.OnlyDeletes, s.deleteForPeer, "id cursor:integer", "Used between nodes for FT.DROPINDEX DD."),
	}
	for _, cmd := range indexdefs.Commands() {
		flags := writes | command.DenyOOM
		if cmd.Deletes {
			flags = writes | command.OnlyDeletes
		}
		if cmd.Replayed {
			flags |= command.Internal
		}
		spec := newSpec(cmd.Name, cmd.Arity, flags, func(c *command.Ctx) error { return s.define(c, &cmd) }, cmd.Syntax, cmd.Summary)
		if cmd.KeepsDocuments != nil {
			spec.Categories = append(spec.Categories, "dangerous")
			spec.Harmless = cmd.KeepsDocuments
		}
		specs = append(specs, spec)
	}
	return append(specs, unsupported("ft.profile", command.ReadOnly), unsupported("ft.spellcheck", command.ReadOnly),
		unsupported("ft.dictadd", command.Write), unsupported("ft.dictdel", command.Write), unsupported("ft.dictdump", command.ReadOnly))
}

// unsupported returns a command that is refused by name. It has the flags that it has in Redis.
func unsupported(name string, flags command.Flags) *command.Spec {
	refuse := func(*command.Ctx) error { return schema.Unsupported(strings.ToUpper(name)) }
	return newSpec(name, -2, flags, refuse, "argument...", "Is not supported, and returns an error.")
}

func (s *Search) getConfig(c *command.Ctx) error {
	options := s.config.SearchOptions()
	maps.DeleteFunc(options, func(name string, _ *config.Directive) bool { return !glob.Match(c.Arg(2), []byte(name), true) })
	if c.RESP3() {
		c.Map(len(options))
	} else {
		c.Array(len(options))
	}
	for _, name := range slices.Sorted(maps.Keys(options)) {
		if !c.RESP3() {
			c.Array(2)
		}
		c.Simple(name)
		c.BulkString(s.config.Get(options[name].Name)[0].Value)
	}
	return nil
}

func (s *Search) setConfig(c *command.Ctx) error {
	d := s.config.SearchOptions()[strings.ToUpper(string(c.Arg(2)))]
	if d == nil {
		return schema.Error("Invalid option")
	} else if err := s.config.Set([]string{d.Name, string(c.Arg(3))}, false); err != nil {
		return err
	}
	c.Defined(command.SettingKind, d.Name, d.Value(), false)
	c.OK()
	return nil
}

// Collect implements stats.Source.
func (s *Search) Collect(set *stats.Set) {
	if !set.Begin(stats.Stats) {
		return
	}
	var bytes, building, failures int64
	for _, x := range s.Catalog.Indexes() {
		bytes, building, failures = bytes+x.Info().Bytes, building+command.BoolInt(!x.Built()), failures+int64(x.Failures().Count)
	}
	set.Gauge("search_number_of_indexes", stats.Int(len(s.Catalog.Definitions().Visible())), "Search indexes in all databases.")
	set.Gauge("search_indexes_building", stats.Int(building), "Search indexes that are indexing existing keys, or linking their vectors.")
	set.Gauge("search_indexing_failures", stats.Int(failures), "Documents that the present search indexes have left out because of a bad value.")
	set.Gauge("search_used_memory_indexes", stats.Int(bytes), "Bytes that search indexes take.")
}
