package observe

import "github.com/skeindb/skein/internal/command"

// Specs returns the declarations of the package's commands.
func (ob *Observer) Specs() []*command.Spec {
	server := command.Server
	const (
		anyone   = command.Session | command.Loading | command.Stale
		operator = anyone | command.Admin
		logs     = "<type: SLOW | LARGE-REQUEST | LARGE-REPLY>"
	)
	allNodes := []string{"nondeterministic_output", "request_policy:all_nodes", "response_policy:special"}
	allShards := []string{"nondeterministic_output", "request_policy:all_shards", "response_policy:special"}
	reset := []string{"request_policy:all_nodes", "response_policy:all_succeeded"}
	latency := func(name, since string, arity int, syntax, complexity, summary string, tips []string, run func(*command.Ctx)) *command.Spec {
		return &command.Spec{Name: name, Group: server, Since: since, Arity: arity, Syntax: syntax, Complexity: complexity, Summary: summary,
			Flags: operator | command.NoScript, Tips: tips, Run: run}
	}
	oneNode := []string{"request_policy:special"}
	hotkeys := func(name string, arity int, syntax, summary string, tips []string, run func(*command.Ctx)) *command.Spec {
		return &command.Spec{Name: name, Group: server, Since: "8.6.0", Arity: arity, Syntax: syntax, Complexity: "O(1)", Summary: summary,
			Flags: command.Session | command.Admin | command.NoScript, Tips: tips, Run: run}
	}
	help := func(since string, run func(*command.Ctx)) *command.Spec {
		return &command.Spec{Name: "help", Group: server, Since: since, Arity: 2, Complexity: "O(1)", Summary: "Describes the subcommands.",
			Flags: anyone, Run: run}
	}
	return []*command.Spec{
		{Name: "info", Group: server, Since: "1.0.0", Arity: -1, Proxy: command.DescribesServer, Complexity: "O(1)", Summary: "Returns information and statistics about the server.",
			Syntax: "[section...]", Flags: anyone&^command.Session | command.OwnLocks | command.AllowPaused, Categories: []string{"dangerous"},
			Tips: []string{"nondeterministic_output", "request_policy:all_shards", "response_policy:special"}, Run: ob.info},
		{Name: "slowlog", Group: server, Since: "2.2.12", Arity: -2, Complexity: "Depends on the subcommand.", Flags: command.Session,
			Summary: "Commands about the slow log.",
			Subs: []*command.Spec{
				{Name: "get", Group: server, Since: "2.2.12", Arity: -2, Complexity: "O(N), N being the number of entries returned.",
					Summary: "Returns entries of the slow log.", Syntax: "[count]", Flags: operator,
					Tips: []string{"request_policy:all_nodes", "nondeterministic_output"}, Run: ob.slowlogGet},
				{Name: "len", Group: server, Since: "2.2.12", Arity: 2, Complexity: "O(1)", Summary: "Counts the entries of the slow log.",
					Flags: operator, Tips: []string{"request_policy:all_nodes", "response_policy:agg_sum", "nondeterministic_output"},
					Run: func(c *command.Ctx) { c.Int(int64(ob.Slow.Len())) }},
				{Name: "reset", Group: server, Since: "2.2.12", Arity: 2, Complexity: "O(N), N being the number of entries.",
					Summary: "Empties the slow log.", Flags: operator, Tips: reset, Run: func(c *command.Ctx) { ob.Slow.Reset(); c.OK() }},
				help("6.2.0", slowlogHelp),
			}},
		{Name: "commandlog", Group: server, Since: "8.1.0", Arity: -2, Complexity: "Depends on the subcommand.", Flags: command.Session,
			Summary: "Commands about the logs of slow commands, large requests and large replies.",
			Subs: []*command.Spec{
				{Name: "get", Group: server, Since: "8.1.0", Arity: 4, Complexity: "O(N), N being the number of entries returned.",
					Summary: "Returns entries of a log.", Syntax: "count " + logs, Flags: operator,
					Tips: []string{"request_policy:all_nodes", "nondeterministic_output"}, Run: ob.withLog(commandlogGet)},
				{Name: "len", Group: server, Since: "8.1.0", Arity: 3, Complexity: "O(1)", Summary: "Counts the entries of a log.", Syntax: logs,
					Flags: operator, Tips: []string{"request_policy:all_nodes", "response_policy:agg_sum", "nondeterministic_output"},
					Run: ob.withLog(func(c *command.Ctx, log *SlowLog) { c.Int(int64(log.Len())) })},
				{Name: "reset", Group: server, Since: "8.1.0", Arity: 3, Complexity: "O(N), N being the number of entries.", Summary: "Empties a log.",
					Syntax: logs, Flags: operator, Tips: reset, Run: ob.withLog(func(c *command.Ctx, log *SlowLog) { log.Reset(); c.OK() })},
				help("8.1.0", commandlogHelp),
			}},
		{Name: "latency", Group: server, Since: "2.8.13", Arity: -2, Complexity: "Depends on the subcommand.", Flags: command.Session,
			Summary: "Commands about latency monitoring.",
			Subs: []*command.Spec{
				latency("doctor", "2.8.13", 2, "", "O(1)", "Returns a readable analysis of the latency samples.", allNodes, ob.latencyDoctor),
				latency("graph", "2.8.13", 3, "event", "O(1)", "Draws the samples of an event.", allNodes, ob.latencyGraph),
				latency("histogram", "7.0.0", -2, "[command...]", "O(N), N being the number of commands.",
					"Returns how long the calls of commands took.", allNodes, ob.latencyHistogram),
				latency("history", "2.8.13", 3, "event", "O(1)", "Returns the samples of an event.", allNodes, ob.latencyHistory),
				latency("hotkeys", "7.2.4", -2, "[count]", "O(1)", "Returns the keys and slots that get the most commands, from a sample.", allNodes, ob.latencyHotkeys),
				latency("latest", "2.8.13", 2, "", "O(1)", "Returns the last sample of every event.", allNodes, ob.latencyLatest),
				latency("reset", "2.8.13", -2, "[event...]", "O(1)", "Deletes the latency samples of some or all events.", []string{"request_policy:all_nodes", "response_policy:agg_sum"}, ob.latencyReset),
				help("2.8.13", latencyHelp),
			}},
		{Name: "hotkeys", Group: server, Since: "8.6.0", Arity: -2, Complexity: "Depends on the subcommand.", Flags: command.Session,
			Summary: "Commands that find the keys with the most CPU time or network traffic.",
			Subs: []*command.Spec{
				hotkeys("start", -2, "METRICS {metrics: count [CPU] [NET]} [COUNT k:integer] [DURATION seconds] [SAMPLE ratio:integer] [SLOTS {slots: count slot...}]",
					"Starts to measure the cost of each key.", oneNode, ob.hot.start),
				hotkeys("stop", 2, "", "Stops measuring, and keeps the results.", oneNode, ob.hot.stop),
				hotkeys("get", 2, "", "Returns the keys with the highest cost.",
					[]string{"nondeterministic_output", "request_policy:special", "response_policy:special"}, ob.hot.get),
				hotkeys("reset", 2, "", "Discards the results.", oneNode, ob.hot.reset),
				help("8.6.1", hotkeysHelp),
			}},
		{Name: "memory", Group: server, Since: "4.0.0", Arity: -2, Complexity: "Depends on the subcommand.", Flags: command.Session,
			Summary: "Commands about memory.",
			Subs: []*command.Spec{
				{Name: "doctor", Group: server, Since: "4.0.0", Arity: 2, Complexity: "O(1)", Summary: "Reports possible memory problems.",
					Flags: command.Session, Tips: allShards, Run: ob.memoryDoctor},
				{Name: "malloc-stats", Group: server, Since: "4.0.0", Arity: 2, Complexity: "O(1)", Summary: "Returns the allocator's statistics.",
					Flags: command.Session | command.Loading, Tips: allShards, Run: ob.memoryMallocStats},
				{Name: "purge", Group: server, Since: "4.0.0", Arity: 2, Complexity: "O(1)", Summary: "Returns free memory to the operating system.",
					Flags: command.Session | command.Loading, Tips: []string{"request_policy:all_shards", "response_policy:all_succeeded"}, Run: ob.memoryPurge},
				{Name: "stats", Group: server, Since: "4.0.0", Arity: 2, Complexity: "O(1)", Summary: "Returns a breakdown of the memory use.",
					Flags: command.OwnLocks, Tips: allShards, Run: ob.memoryStats},
				{Name: "unmovable", Group: server, Since: "8.8.0", Arity: 3, Complexity: "O(1); O(N) for collections of N elements in tables.",
					Summary: "Returns the bytes of a key that stay in memory with maxdisk.", Syntax: "key", Flags: command.ReadOnly | command.IgnoresValues,
					Keys: []command.KeySpec{command.KeyAt(2, command.RO)}, Run: memoryUnmovable},
				{Name: "usage", Group: server, Since: "4.0.0", Arity: -3, Complexity: "O(1); O(N) for collections of N elements in tables.",
					Summary: "Returns the bytes that a key takes.", Syntax: "key [SAMPLES count]", Flags: command.ReadOnly | command.IgnoresValues,
					Keys: []command.KeySpec{command.KeyAt(2, command.RO)}, Run: memoryUsage},
				help("4.0.0", memoryHelp),
			}},
	}
}
