package persist

import (
	"errors"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/admit"
	"github.com/skeindb/skein/internal/command/engine"
)

// DebugSubcommands returns DEBUG RELOAD. exclusive must run its argument while nothing else
// replaces the data set, or return engine.ErrLoadRunning. replacing is as in Reload.
func (s *Saver) DebugSubcommands(exclusive func(load func() error) error, replacing func()) []command.DebugSubcommand {
	return []command.DebugSubcommand{{Name: "RELOAD", Syntax: "[NOSAVE|NOFLUSH|MERGE ...]",
		Help: "Save the data set and load it again. NOSAVE loads the existing file, NOFLUSH\nkeeps the present keys, and MERGE lets the file's keys replace them.",
		Run:  command.Audited(command.AllArgs, func(c *command.Ctx) { s.debugReload(c, exclusive, replacing) })}}
}

func (s *Saver) debugReload(c *command.Ctx, exclusive func(load func() error) error, replacing func()) {
	save, flush, merge := true, true, false
	for args := c.ArgsFrom(2); args.More(); {
		switch {
		case args.Is("nosave"):
			save = false
		case args.Is("noflush"):
			flush = false
		case args.Is("merge"):
			merge = true
		default:
			c.Error("ERR DEBUG RELOAD only supports the MERGE, NOFLUSH and NOSAVE options.")
			return
		}
	}
	if c.Global {
		c.Error("ERR DEBUG RELOAD is not allowed in a transaction")
		return
	}
	switch err := exclusive(func() error { return s.Reload(save, flush, merge, replacing) }); {
	case errors.Is(err, engine.ErrLoadRunning):
		c.Error(admit.ErrLoading)
	case err != nil:
		s.opt.Log.Warn("DEBUG RELOAD failed", "err", err)
		c.Error("ERR Error trying to load the RDB dump, check server logs.")
	default:
		s.opt.Log.Warn("DB reloaded by DEBUG RELOAD")
		c.OK()
	}
}
