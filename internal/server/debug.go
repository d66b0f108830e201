package server

import (
	"slices"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/server/process"
)

// debugSubcommands gathers the subcommands of DEBUG from the node's parts.
func (s *Server) debugSubcommands() []command.DebugSubcommand {
	replaced := func() {
		s.repl.DataReplaced()
		s.aof.Outdate()
	}
	replacing := func() {
		s.aof.KeepFiles()
		replaced()
	}
	all := slices.Concat(s.processDebugSubcommands(), s.engine.DebugSubcommands(s.freezeBus), s.saver.DebugSubcommands(s.loaded, replacing),
		s.aof.DebugSubcommands(s.loaded, replaced), s.repl.DebugSubcommands(), s.cluster.DebugSubcommands())
	if s.mover != nil {
		all = append(all, s.mover.DebugSubcommands()...)
	}
	return all
}

// processDebugSubcommands returns those that act on the node as a whole.
func (s *Server) processDebugSubcommands() []command.DebugSubcommand {
	return []command.DebugSubcommand{
		command.DebugSwitch("PAUSE-CRON", "With 1, the expiry cycle stops. Other periodic work goes on.", s.cronPaused.Store),
		{Name: "RESTART", Syntax: "[<milliseconds>]", Help: "Shut down and start again, after an optional delay.",
			Run: func(c *command.Ctx) { s.debugRestart(c, true) }},
		{Name: "CRASH-AND-RECOVER", Syntax: "[<milliseconds>]", Help: "Start again without saving anything, after an optional delay.",
			Run: func(c *command.Ctx) { s.debugRestart(c, false) }},
		{Name: "SEGFAULT", Help: "Crash with SIGSEGV.", Run: func(*command.Ctx) {
			s.Log.Warn("DEBUG SEGFAULT called")
			process.Crash()
		}},
	}
}

// debugRestart replies only if the restart fails.
func (s *Server) debugRestart(c *command.Ctx, orderly bool) {
	ms, ok := int64(0), true
	if len(c.Argv) == 3 {
		ms, ok = command.ParseInt(c.Arg(2))
	}
	switch session := engine.SessionOf(c); {
	case !ok || ms >= 1<<31:
		c.Error(command.ErrNotInteger)
	case !c.MayBlock:
		c.Error("ERR a restart is not allowed in a transaction")
	default:
		parking := session.ParkUntil(0, func(bool) { c.Error("ERR failed to restart the server. Check server logs.") })
		s.shutdown.Restart(orderly, time.Duration(max(ms, 0))*time.Millisecond, parking.Wake)
	}
}

// freezeBus stops the cluster bus, if there is one, until thaw is called.
func (s *Server) freezeBus() (thaw func()) {
	if s.bus == nil {
		return func() {}
	}
	return s.bus.Stall()
}

// loaded runs fn, which reloads the data set, while a replica takes nothing from its primary.
// It fails at once if data is being loaded already.
func (s *Server) loaded(fn func() error) error {
	if s.engine.Gates.Closed(gate.Loading) {
		return engine.ErrLoadRunning
	}
	defer s.aof.AwaitCurrent()
	return s.repl.Replica.Suspend(fn)
}

// stopProcess stops the process, and returns after SIGCONT.
func (s *Server) stopProcess() {
	if s.shutdown.Exec == nil {
		s.Log.Warn("An embedded node cannot stop its process")
		return
	}
	process.Pause(s.Log)
}
