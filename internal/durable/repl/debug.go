package repl

import (
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/durable/repl/local"
)

// DebugSubcommands returns the subcommands of DEBUG that act on replication.
func (r *Repl) DebugSubcommands() []command.DebugSubcommand {
	pause := func(name string, at local.StopPoint, on bool, help string) command.DebugSubcommand {
		return command.DebugSubcommand{Name: "REPL-PAUSE " + name, Help: help, Run: func(c *command.Ctx) {
			r.node.Stops.Set(at, on)
			c.OK()
		}}
	}
	const stop = "In a full sync over two connections, stop the process until SIGCONT\n"
	return []command.DebugSubcommand{
		{Name: "CHANGE-REPL-ID", Help: "Take a new replication ID. Replicas then need a full sync.", Run: func(c *command.Ctx) {
			r.log.ChangeID()
			r.slog.Info("Changing replication IDs after receiving change-repl-id")
			c.OK()
		}},
		{Name: "DELAY-RDB-CLIENT-FREE-SECONDS", Syntax: "<seconds>",
			Help: "Set how long the stream is kept for a replica that got its snapshot over a\nsecond connection.",
			Run: func(c *command.Ctx) {
				seconds, _ := command.ParseInt(c.Arg(2))
				r.Feed.SetPlaceGrace(time.Duration(seconds) * time.Second)
				c.OK()
			}},
		pause("AFTER-FORK", local.StopAfterCut, true, stop+"on a replica when the snapshot begins, on a primary when it has been sent."),
		pause("BEFORE-RDB-CHANNEL", local.StopBeforeSide, true, stop+"before the replica opens the second connection."),
		pause("ON-STREAMING-REPL-BUF", local.StopBeforeReplay, true, stop+"before the replica applies the buffered stream."),
		pause("CLEAR", local.AllStops, false, "Turn all these stops off."),
		command.DebugSwitch("PAUSE-AFTER-FORK", "Turn REPL-PAUSE AFTER-FORK on or off.", func(on bool) { r.node.Stops.Set(local.StopAfterCut, on) }),
	}
}

// beforeStops returns what a link that the command c has asked for has to wait for, or nil. A process that stopped before it
// had answered would never be woken by that client.
func (r *Repl) beforeStops(c *command.Ctx) <-chan struct{} {
	if !r.node.Stops.At(local.AllStops) {
		return nil
	}
	return engine.SessionOf(c).Answered()
}
