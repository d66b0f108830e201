package aof

import "github.com/skeindb/skein/internal/command"

// DebugSubcommands returns DEBUG LOADAOF. exclusive must run its argument while nothing else
// replaces the data set. replaced is as in Reload.
func (a *AOF) DebugSubcommands(exclusive func(load func() error) error, replaced func()) []command.DebugSubcommand {
	return []command.DebugSubcommand{{Name: "LOADAOF", Help: "Flush the append-only file and load it again.", Run: command.Audited(command.AllArgs, func(c *command.Ctx) {
		if c.Global {
			c.Error("ERR DEBUG LOADAOF is not allowed in a transaction")
			return
		}
		if err := exclusive(func() error { return a.Reload(replaced) }); err != nil {
			a.o.Log.Warn("DEBUG LOADAOF failed", "err", err)
			c.Error("ERR Error trying to load the AOF files, check server logs.")
			return
		}
		a.o.Log.Warn("Append Only File loaded by DEBUG LOADAOF")
		c.OK()
	})}}
}
