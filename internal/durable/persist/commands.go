package persist

import (
	"errors"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

const errIncomplete = "ERR Can't save: the data set is incomplete because a full sync or a reload has not finished. The RDB file is unchanged."

// Specs returns the commands that save the data set.
func (s *Saver) Specs() []*command.Spec {
	const f = command.Session | command.Admin | command.NoScript | command.NoAsyncLoading
	return []*command.Spec{
		{Name: "save", Group: command.Server, Since: "1.0.0", Arity: 1, Complexity: "O(N) with the keys", Summary: "Saves the data set to disk synchronously.",
			Flags: f | command.NoMulti | command.LocksLate, Run: s.saveRun},
		{Name: "bgsave", Group: command.Server, Since: "1.0.0", Arity: -1, Complexity: "O(1)", Summary: "Saves the data set in the background.",
			Syntax: "[operation: SCHEDULE@3.2.2 | CANCEL@8.1.0]", Flags: f | command.LocksLate, Run: s.bgsaveRun},
		{Name: "lastsave", Group: command.Server, Since: "1.0.0", Arity: 1, Complexity: "O(1)", Summary: "Returns the Unix time of the last successful save.",
			Flags: command.Session | command.Loading | command.Stale | command.Fast, Categories: []string{"admin", "dangerous"},
			Tips: []string{"nondeterministic_output"}, Run: func(c *command.Ctx) { c.Int(s.lastSave.Load()) }},
	}
}

func (s *Saver) saveRun(c *command.Ctx) {
	if err := s.Save(); errors.Is(err, errBusy) {
		c.Error("ERR " + errBusy.Error())
	} else if errors.Is(err, store.ErrIncomplete) {
		c.Error(errIncomplete)
	} else if err != nil {
		c.Error("ERR")
	} else {
		c.OK()
	}
}

func (s *Saver) bgsaveRun(c *command.Ctx) {
	schedule := false
	switch {
	case len(c.Argv) == 1:
	case len(c.Argv) == 2 && command.Word(c.Arg(1), "schedule"):
		schedule = true
	case len(c.Argv) == 2 && command.Word(c.Arg(1), "cancel"):
		s.mu.Lock()
		cancel, scheduled := s.cancel, s.scheduled
		if s.claim == waitForEnd { // the save of a shutdown or a flush is not a background save
			cancel = nil
		}
		s.scheduled = false
		s.mu.Unlock()
		switch {
		case cancel != nil:
			cancel()
			c.Simple("Background saving cancelled")
		case scheduled:
			c.Simple("Scheduled background saving cancelled")
		default:
			c.Error("ERR Background saving is currently not in progress or scheduled")
		}
		return
	default:
		c.Error(command.ErrSyntax)
		return
	}
	var fixed <-chan struct{}
	err := errRewriting
	if !s.busy() {
		how := ifIdle
		if c.MayBlock {
			how = supersede
		}
		fixed, err = s.background(how)
	}
	switch {
	case err == nil:
		if c.MayBlock {
			awaitCut(fixed)
		}
		c.Simple("Background saving started")
	case schedule && (err == errRewriting || err == store.ErrIncomplete):
		s.mu.Lock()
		s.scheduled = true
		s.mu.Unlock()
		c.Simple("Background saving scheduled")
	case err == store.ErrIncomplete:
		c.Error(errIncomplete)
	default:
		c.Error("ERR " + err.Error())
	}
}

// awaitCut holds the reply to BGSAVE back, so that the file lacks what the client writes next. It gives
// up if the save has to wait for another snapshot or for a long command.
func awaitCut(fixed <-chan struct{}) {
	select {
	case <-fixed:
	case <-time.After(time.Second):
	}
}
