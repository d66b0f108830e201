package engine

import (
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/admit"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/rights"
	"github.com/skeindb/skein/internal/command/txn"
	"github.com/skeindb/skein/internal/command/watch"
)

// refuseInMulti refuses a command that cannot be part of a transaction, which fails with it.
func (s *Session) refuseInMulti(spec *command.Spec) {
	s.refuse(spec, s.e.Env.Say(admit.ErrNoMultiCmd, "ERR Command '"+spec.Full+"' not allowed inside a transaction"))
}

// discardMulti drops the transaction and the watches.
func (s *Session) discardMulti() {
	s.Client.Special &^= clients.SpecialMulti
	s.queue.Discard(len(s.later) != 0)
	s.Client.Shown.Queued.Store(-1)
	if s.Client.Shown.QueuedSize.Load() != 0 {
		s.Client.Shown.QueuedSize.Store(0)
	}
	s.e.Watches.Remove(&s.Client.Watcher)
}

func multiCommandRun(c *command.Ctx) {
	s := SessionOf(c)
	if s.Client.Special&clients.SpecialMulti != 0 {
		c.Error("ERR MULTI calls can not be nested")
		return
	}
	s.Client.Special |= clients.SpecialMulti
	s.queue.Begin(s.Client.DB)
	s.effects.ForgetGathered()
	s.Client.Shown.Queued.Store(0)
	c.OK()
}

func discardRun(c *command.Ctx) {
	s := SessionOf(c)
	if s.Client.Special&clients.SpecialMulti == 0 {
		c.Error("ERR DISCARD without MULTI")
		return
	}
	s.discardMulti()
	c.OK()
}

func watchRun(c *command.Ctx) {
	s := SessionOf(c)
	if s.Client.Special&clients.SpecialMulti != 0 {
		c.Error("ERR WATCH inside MULTI is not allowed")
		return
	}
	c.OK()
	if s.Client.Watcher.Changed() {
		return // EXEC will fail anyway
	}
	now := max(s.meter.Lap(), s.meter.Began())
	// The slots of the keys are locked, so no change can be missed.
	for _, k := range c.Keys {
		o := c.Obj(0)
		expired := c.DB.Find(k.Slot, k.Hash, c.Argv[k.Arg], o) && o.Expired(c.Now)
		s.e.Watches.Add(&s.Client.Watcher, watch.Key{DB: s.Client.DB, Name: string(c.Argv[k.Arg])}, expired, now)
	}
}

func unwatchRun(c *command.Ctx) {
	s := SessionOf(c)
	s.e.Watches.Remove(&s.Client.Watcher)
	c.OK()
}

// OwnScripts returns what the running transaction has done to the script cache, or nil if none is running.
func (s *Session) OwnScripts() *command.OwnScripts {
	if !s.effects.InUnit() || s.ctx.Scripted {
		return nil
	}
	return s.queue.OwnScripts()
}

// watchesHold reports whether EXEC may run.
func (s *Session) watchesHold() bool {
	w := txn.Watches{Table: &s.e.Watches, Watcher: &s.Client.Watcher, Store: s.e.Store}
	if s.Client.Proxy() != nil {
		w.Lost = &s.e.lost
	}
	return w.Hold(&s.ctx)
}

// checkConditions reports whether those of EXEC hold. If not, it has replied.
func (s *Session) checkConditions() bool {
	s.noteRevealed() // even if they hold
	hold, errText := s.queue.ConditionsHold(&s.ctx, s.e.Store)
	switch {
	case errText != "":
		s.ctx.Error(command.ErrDiscarded + errText)
	case !hold:
		s.ctx.NullArray()
	}
	return hold
}

// execRun runs EXEC. It has the locks of all queued commands and watched keys, so nothing
// comes between the commands.
func execRun(c *command.Ctx) {
	s := SessionOf(c)
	e := s.e
	exec, execArgv, global := c.Spec, c.Argv[:1], c.Global
	c.Argv, c.Keys = execArgv, c.Keys[:0]
	switch {
	case s.Client.Special&clients.SpecialMulti == 0:
		c.Error("ERR EXEC without MULTI")
		return
	case s.queue.Failed():
		s.discardMulti()
		c.Error("EXECABORT Transaction discarded because of previous errors.")
		return
	case !s.watchesHold():
		s.noteRevealed() // the reply says that a key was changed
		s.discardMulti()
		c.NullArray()
		return
	case s.queue.HasConditions() && !s.checkConditions():
		s.discardMulti()
		return
	}
	queue, changesRules := s.queue.Commands(), s.queue.ChangesRules()
	s.e.Watches.Remove(&s.Client.Watcher)
	if changesRules {
		e.rules.BeginSteps()
		defer e.rules.EndSteps()
	}
	s.Client.Special &^= clients.SpecialMulti
	s.beginTransaction()
	c.Array(len(queue))
	began, tooLong := s.meter.Ran(), false
	for i := range queue {
		q := &queue[i]
		c.Reset(q.Spec, q.Argv)
		c.DB = s.db()
		q.Plan(c)
		c.MayBlock, c.Global, c.Program = false, global, q.Program
		if changesRules {
			s.Client.FixRights() // the transaction's own changes count at once
		}
		if s.Client.Rights() != nil {
			if lack, _ := s.lacks(q.Spec, q.Argv); lack != rights.LackNothing {
				c.Error(lack.InTransaction())
				continue
			}
		}
		if q.DB != s.Client.DB && e.Store.PinChanges() != 0 { // its keys may have other slots than those that are locked
			c.Error("ERR An earlier SELECT of the transaction has failed")
			continue
		}
		mark := s.replies.mark()
		s.invoke(byExec)
		if c.Failed {
			s.noteFailure(q.Spec)
		}
		if big := e.volume.Load(); big != nil {
			s.noteVolume(big, q.Spec, q.Argv, s.replies.since(mark))
		}
		if tooLong = tooLong || c.Overrun(); tooLong { // the other commands run all the same
			s.replies.takeBack(s.unitReply)
		}
		if e.monitors.Active() {
			s.showCommand(q.Spec, q.Argv, false)
		}
		now := max(s.meter.Ran(), began)
		if costs := e.Costs.Load(); costs != nil {
			s.countCost(costs, q.Argv, mark, now-began)
		}
		s.countCall(s.meter.Calls(), q.Spec, q.Argv, time.Duration(now-began))
		began = now
	}
	s.endTransaction()
	*s.queue.OwnScripts() = command.OwnScripts{}
	c.Reset(exec, execArgv)
	c.NoVerbatim, c.TooLong = true, tooLong
	s.discardMulti()
}

// endTransaction passes on what a transaction or a script has done, while it still has its locks.
func (s *Session) endTransaction() {
	s.ctx.Waited = 0
	lost := s.writesDiscarded()
	s.discarded = s.discarded || lost
	s.effects.EndUnit(lost)
}

// beginTransaction starts a transaction or a script.
func (s *Session) beginTransaction() {
	s.unitReply = s.replies.mark()
	s.effects.BeginUnit()
}

// LogEarlierWrites appends what the running transaction has written so far to the log. It comes before a
// command of the transaction ends the node's history.
func (s *Session) LogEarlierWrites() { s.effects.LogEarlierWrites() }

// runLater runs what a command, or those of a transaction, have postponed to its end.
func (s *Session) runLater() {
	s.publishCounts() // it may save the data set, and then these changes are saved
	later := s.later
	s.later = nil
	for _, f := range later {
		f()
	}
}

// Later runs f when the running command holds no locks, and before its reply is sent: at once or, in a
// transaction or a command with SetsRole, at the end. It is for administrative commands that wait for other clients'
// commands to end.
func (s *Session) Later(f func()) {
	if s.effects.InUnit() || s.locks.Stream() {
		s.later = append(s.later, f)
		return
	}
	f()
}

// AfterLocks runs f when the running command or its transaction has released its locks, before the reply is sent.
func (s *Session) AfterLocks(f func()) { s.later = append(s.later, f) }

// InTransaction reports whether EXEC is carrying out the present command.
func (s *Session) InTransaction() bool { return s.effects.InUnit() }
