package commands

import "github.com/skeindb/skein/internal/command"

// DebugSubcommands returns the subcommands of DEBUG that act on the bus. cl is nil in standalone
// mode, where they are accepted as in Redis, and have no effect.
func (cl *Cluster) DebugSubcommands() []command.DebugSubcommand {
	all := []command.DebugSubcommand{
		{Name: "DROP-CLUSTER-PACKET-FILTER", Syntax: "<type>", Help: "Drop received bus messages of a type. -1 drops none, and -2 all.", Run: cl.debugDropPackets},
		command.DebugSwitch("CLOSE-CLUSTER-LINK-ON-PACKET-DROP", "With 1, also close the link of a dropped message.", func(on bool) { cl.bus.CloseOnDrop(on) }),
		command.DebugSwitch("DISABLE-CLUSTER-RANDOM-PING", "With 1, stop pinging random nodes.", func(off bool) { cl.bus.SetRandomPing(!off) }),
		command.DebugSwitch("DISABLE-CLUSTER-RECONNECTION", "With 1, open no new links to other nodes.", func(off bool) { cl.bus.SetDialing(!off) }),
	}
	if cl == nil {
		for i := range all {
			all[i].Help, all[i].Run = "No effect in standalone mode.", func(c *command.Ctx) { c.OK() }
		}
	}
	return append(all, command.DebugSubcommand{Name: "CLUSTERLINK KILL", Syntax: "<to|from|all> <node-id>",
		Help: "Close the bus links to or from a node.", Run: cl.debugKillLinks})
}

func (cl *Cluster) debugDropPackets(c *command.Ctx) {
	n, ok := command.ParseInt(c.Arg(2))
	if !ok {
		c.Error(command.ErrNotInteger)
		return
	}
	cl.bus.DropPackets(int(n))
	c.OK()
}

func (cl *Cluster) debugKillLinks(c *command.Ctx) {
	if cl == nil {
		c.Error("ERR Debug option only available for cluster mode enabled setup!")
		return
	}
	dir := c.Arg(3)
	all := command.Word(dir, "all")
	to, from := all || command.Word(dir, "to"), all || command.Word(dir, "from")
	if !to && !from {
		c.Error("ERR Unknown direction " + string(dir[:min(len(dir), 128)]))
		return
	}
	if err := cl.bus.KillLinks(to, from, string(c.Arg(4))); err != nil {
		c.Error("ERR " + err.Error())
		return
	}
	c.OK()
}
