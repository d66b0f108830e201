package admin

import "github.com/skeindb/skein/internal/command"

const (
	operator = command.Session | command.Admin | command.NoScript | command.Loading | command.Stale
	anyone   = command.Session | command.Loading | command.Stale
)

func (a *admin) specs() []*command.Spec {
	server := command.Server
	allNodes := []string{"request_policy:all_nodes", "response_policy:all_succeeded"}
	random := []string{"nondeterministic_output"}
	return []*command.Spec{
		{Name: "config", Group: server, Since: "2.0.0", Arity: -2, Complexity: "Depends on the subcommand.", Flags: command.Session,
			Summary: "Commands about the node's configuration.",
			Subs: []*command.Spec{
				{Name: "get", Group: server, Since: "2.0.0", Arity: -3, Proxy: command.AtAnyPrimary, Complexity: "O(N), N being the number of directives.",
					Summary: "Returns the values of directives.", Syntax: "parameter...", Flags: operator | command.AllowPaused, Run: a.configGet},
				{Name: "set", Group: server, Since: "2.0.0", Arity: -4, Proxy: command.ChangesSettings, Complexity: "O(N), N being the number of directives given.",
					Summary: "Sets directives at run time. If one value is refused, none is changed.", Syntax: "{data: parameter value}...",
					Flags: operator | command.SetsConfig, Tips: allNodes, Run: command.Defining(command.Audited(withoutSecrets, a.configSet))},
				{Name: "rewrite", Group: server, Since: "2.8.0", Arity: 2, Proxy: command.SavesFiles, Complexity: "O(1)",
					Summary: "Writes the current values into the configuration file.", Flags: operator, Tips: allNodes, Run: a.configRewrite},
				{Name: "resetstat", Group: server, Since: "2.0.0", Arity: 2, Complexity: "O(1)",
					Summary: "Sets the counters of INFO to zero.", Flags: operator, Tips: allNodes, Run: a.configResetStat},
				{Name: "help", Group: server, Since: "5.0.0", Arity: 2, Complexity: "O(1)",
					Summary: "Describes the subcommands.", Flags: anyone, Run: configHelp},
			}},
		{Name: "debug", Group: server, Since: "1.0.0", Arity: -2, Proxy: command.AtClient, Complexity: "Depends on the subcommand.",
			Summary: "Commands for debugging and testing the server.", Syntax: "",
			Flags: operator&^command.Session | command.OwnLocks | command.Internal | command.AllowPaused, LocksLateIf: debugLocksLate, Run: a.debug},
		{Name: "time", Group: server, Since: "2.6.0", Arity: 1, Proxy: command.Anywhere, Complexity: "O(1)", Summary: "Returns the node's time.",
			Flags: anyone | command.Fast, Tips: random, Run: a.time},
		{Name: "shutdown", Group: server, Since: "1.0.0", Arity: -1, Proxy: command.AtClient,
			Complexity: "O(N) with the keys when the data set is saved, otherwise O(1).", Summary: "Stops the node, saving the data set first if so configured.",
			Syntax: "[abort-selector: {save-selector-block: [save-selector: NOSAVE | SAVE] [NOW@7.0.0] [FORCE@7.0.0] [SAFE@9.0.0] [FAILOVER@9.0.0]} | ABORT@7.0.0]", Flags: operator | command.NoMulti | command.AllowBusy, Run: a.shutdown},
		{Name: "lolwut", Group: server, Since: "5.0.0", Arity: -1, Proxy: command.Anywhere, Complexity: "O(1)", Summary: "Shows a drawing and the version.",
			Syntax: "[VERSION version:integer]", Flags: command.Session | command.ReadOnly | command.Fast | command.ShowsNoData, Run: a.lolwut},
		{Name: "module", Group: server, Since: "4.0.0", Arity: -2, Complexity: "Depends on the subcommand.", Flags: command.Session,
			Summary: "Commands about modules.",
			Subs: []*command.Spec{
				{Name: "list", Group: server, Since: "4.0.0", Arity: 2, Complexity: "O(N), N being the number of modules.",
					Summary: "Lists the modules of Redis whose commands are built in.", Flags: command.Session | command.Admin | command.NoScript,
					Tips: []string{"nondeterministic_output_order"}, Run: command.ListModules},
				{Name: "load", Group: server, Since: "4.0.0", Arity: -3, Complexity: "O(1)", Summary: "Loads a module. Not supported.", Syntax: "path [arg...]",
					Flags: command.Session | command.Admin | command.NoScript | command.NoAsyncLoading, Run: a.moduleLoad},
				{Name: "loadex", Group: server, Since: "7.0.0", Arity: -3, Complexity: "O(1)", Summary: "Loads a module with settings. Not supported.",
					Syntax: "path [CONFIG {configs: name value}+...] [ARGS args...]",
					Flags:  command.Session | command.Admin | command.NoScript | command.NoAsyncLoading, Run: a.moduleLoad},
				{Name: "unload", Group: server, Since: "4.0.0", Arity: 3, Complexity: "O(1)", Summary: "Unloads a module. Not supported.", Syntax: "name",
					Flags: command.Session | command.Admin | command.NoScript | command.NoAsyncLoading, Run: a.moduleUnload},
				{Name: "help", Group: server, Since: "5.0.0", Arity: 2, Complexity: "O(1)",
					Summary: "Describes the subcommands.", Flags: anyone, Run: moduleHelp},
			}},
	}
}

// debugLocksLate implements command.Spec.LocksLateIf.
func debugLocksLate(argv [][]byte) bool {
	return len(argv) > 1 && command.HasWord(argv[:2], 1, "sleep", "reload", "loadaof", "change-repl-id")
}
