package persist

import (
	"errors"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/durable/snapshot"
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

	client := engine.SessionOf(c)
	if client.InTransaction() { // as in Redis, the save follows the transaction
		if s.Running() || s.opt.Data.Sending.Load() {
			c.Error("ERR " + errBusy.Error())
			return
		}
		s.schedule(c)
		return
	}

	err := s.startNow(client.Waiter())
	switch {
	case err == nil:
		c.Simple("Background saving started")
	case schedule && (err == errRewriting || err == store.ErrIncomplete):
		s.schedule(c)
	case err == store.ErrIncomplete:
		c.Error(errIncomplete)
	default:
		c.Error("ERR " + err.Error())
	}
}

// schedule leaves the save to Tick.
func (s *Saver) schedule(c *command.Ctx) {
	s.mu.Lock()
	s.scheduled = true
	s.mu.Unlock()
	c.Simple("Background saving scheduled")
}

// turnPatience is how long BGSAVE waits for another snapshot to end.
const turnPatience = time.Second

// startNow starts a background save, and returns after its cut, so that the file lacks what the client writes next. It
// starts none if another snapshot is in the way. A full sync then counts as a save, as it does in INFO.
func (s *Saver) startNow(client engine.Waiter) (err error) {
	if s.busy() {
		return errRewriting
	}

	client.Wait(engine.ForOutside, func() {
		var fixed <-chan error
		fixed, err = s.background(supersede, turnPatience)
		if err == nil {
			err = <-fixed
		}
	})
	switch {
	case !errors.Is(err, snapshot.ErrNoTurn):
		return err
	case s.opt.Data.Sending.Load():
		return errBusy
	}
	return errRewriting
}
