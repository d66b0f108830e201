package engine

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/pubsub"
	"github.com/skeindb/skein/internal/command/rights"
)

// This file checks a session's commands against its user's rights, and logs the refusals. Package rights has the rules.

// RulesChanged must be called after a user or a function was added or changed.
func (e *Engine) RulesChanged() { e.rules.Raise() }

// SetLimited is called after each change of users, with whether one may not do everything.
func (e *Engine) SetLimited(on bool) { e.rules.SetLimited(on) }

// ChangesRulesInSteps reports whether a transaction is running in which several commands change users or settings.
// What one of them leaves is then only an intermediate state.
func (s *Session) ChangesRulesInSteps() bool {
	return s.effects.InUnit() && s.queue.ChangesRulesInSteps()
}

// ReadUsers calls read, and repeats the call if a transaction was changing users or settings
// meanwhile. It does not wait for a slow script in such a transaction, because the operator must be
// able to log in and kill it.
func (s *Session) ReadUsers(read func()) {
	for e := s.e; ; {
		rules := e.rules.Load()
		if rights.Halfway(rules) && !s.effects.InUnit() && e.Store.LockUnless(0, e.busy) {
			e.Store.Unlock(0)
			continue
		}
		if read(); e.rules.Load() == rules {
			return
		}
	}
}

// loginRequired reports whether new clients have to authenticate.
func (s *Session) loginRequired() (required bool) {
	if s.e.Auth != nil {
		s.ReadUsers(func() { required = s.e.Auth.Required() })
	}
	return required
}

// checkRights refuses a command that the user may not run, and reports whether it may go on.
// The caller holds no locks.
func (s *Session) checkRights(spec *command.Spec, argv [][]byte) bool {
	e := s.e
	for {
		s.Client.Login.Version = e.rules.Load()
		if rights.Halfway(s.Client.Login.Version) && spec.Flags&command.AllowBusy == 0 && e.Store.LockUnless(0, e.busy) {
			e.Store.Unlock(0)
			continue
		}
		s.Client.FixRights()
		if s.Client.Special&clients.SpecialAuth != 0 {
			return true
		}
		lack, object := s.missing(spec, argv)
		if lack == rights.LackNothing {
			return true
		}
		if e.rules.Load() == s.Client.Login.Version {
			s.refuse(spec, s.deny(spec, argv, lack, object))
			return false
		}
	}
}

// lacks returns which right the user lacks for a command, and the error reply. It counts and logs the refusal.
func (s *Session) lacks(spec *command.Spec, argv [][]byte) (lack rights.Lack, errText string) {
	lack, object := s.missing(spec, argv)
	if lack != rights.LackNothing {
		errText = s.deny(spec, argv, lack, object)
	}
	return lack, errText
}

// missing returns which right the user lacks for a command.
func (s *Session) missing(spec *command.Spec, argv [][]byte) (lack rights.Lack, object string) {
	if s.Client.Rights() == nil || spec.Flags&command.OwnRights != 0 {
		return rights.LackNothing, ""
	}
	return s.Client.Rights().Check(s.Call(spec, argv))
}

// deny counts and logs a refusal, and returns its error.
func (s *Session) deny(spec *command.Spec, argv [][]byte, lack rights.Lack, object string) string {
	st := s.e.Stats
	switch lack {
	case rights.LackCommand:
		st.DeniedCommand.Add(1)
	case rights.LackKey:
		st.DeniedKey.Add(1)
	case rights.LackChannel:
		st.DeniedChannel.Add(1)
	case rights.LackDatabase:
		st.DeniedDatabase.Add(1)
	}
	c := &s.ctx
	was, args := c.Spec, c.Argv
	switch c.Spec, c.Argv = spec, argv; { // the log shows the command as the client sent it
	case c.Scripted:
		c.Spec, c.Argv = s.script.Spec, s.script.Argv
	case s.effects.InUnit():
		c.Spec, c.Argv = s.e.Table.ByName("exec"), nil
	}
	s.denied(lack.String(), command.Clean([]byte(object), 128), s.Client.User())
	c.Spec, c.Argv = was, args
	return lack.Reply(s.Client.User(), object)
}

// Call returns a command of the client with the database it would run in: commands queued
// after a SELECT run in that database.
func (s *Session) Call(spec *command.Spec, argv [][]byte) rights.Call {
	db := s.Client.DB
	if s.Client.InMulti() && spec.Flags&command.NotQueued == 0 {
		db = s.queue.DB()
	}
	return rights.Call{Spec: spec, Argv: argv, DB: db, DBs: s.UsableDBs()}
}

// ReadsAll reports whether the client may read any key with the running command, as SORT
// does, where elements name keys.
func (s *Session) ReadsAll() bool {
	return s.Client.Rights() == nil || s.Client.Rights().ReadsAll(s.Call(s.ctx.Spec, s.ctx.Argv))
}

// KeyPatterns returns the patterns of the keys that the client may read, or write, with the running command.
func (s *Session) KeyPatterns(write bool) []string {
	if s.Client.Rights() == nil {
		return []string{"*"}
	}
	return s.Client.Rights().KeyPatterns(s.Call(s.ctx.Spec, s.ctx.Argv), write)
}

// MayRead implements command.Client. A refusal is counted, and recorded in ACL LOG.
func (s *Session) MayRead(key []byte) bool { return s.mayRead(key, true) }

// Sees implements command.Client.
func (s *Session) Sees(key []byte) bool { return s.mayRead(key, false) }

func (s *Session) mayRead(key []byte, record bool) bool {
	if s.Client.Rights() == nil {
		return true
	}
	argv := s.ctx.Argv
	lack, object := s.missing(s.ctx.Spec.Reading(len(argv)), append(argv[:len(argv):len(argv)], key))
	if lack != rights.LackNothing && record {
		s.deny(s.ctx.Spec, argv, lack, object)
	}
	return lack == rights.LackNothing
}

// KillAccounts disconnects the clients of the accounts that which selects. It runs for a
// command of by, who is disconnected only after the reply.
func (e *Engine) KillAccounts(by *Session, which func(rights.Account) bool) {
	for _, s := range e.Clients() {
		acc := s.Client.ShownAccount()
		switch {
		case acc == nil || !which(acc):
		case s == by:
			s.replies.closeAfterSending()
		default:
			s.Client.Kill()
			s.Client.Leave()
		}
	}
}

// KillListeners disconnects clients that listen to a channel or pattern for which lost
// returns true.
func (e *Engine) KillListeners(by *Session, lost func(acc rights.Account, name string, pattern bool) bool) {
	hit := map[*clients.Client]bool{}
	e.PubSub.Each(func(c pubsub.Conn, kind pubsub.Kind, name string) {
		s := &c.(subscriberConn).s.Client
		acc := s.ShownAccount()
		if acc != nil && !hit[s] && acc.Rights() != nil && lost(acc, name, kind == pubsub.Pattern) {
			hit[s] = true
		}
	})
	for s := range hit {
		if by != nil && s == &by.Client {
			by.replies.closeAfterSending()
		} else {
			s.Kill()
			s.Leave()
		}
	}
}

// HasUser reports whether a user exists. An Authenticator may know more than the default
// user.
func (e *Engine) HasUser(name string) bool {
	if a, ok := e.Auth.(interface{ HasUser(name string) bool }); ok {
		return a.HasUser(name)
	}
	return name == "default"
}

// User is Client.User, for the commands of package acl.
func (s *Session) User() string { return s.Client.User() }
