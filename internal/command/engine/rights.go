package engine

import (
	"sync/atomic"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/pubsub"
)

// A client's rights are checked before its command waits for locks, and only while some user
// may not do everything. Engine.rules is a version of the users and the functions: if it has
// changed by the time the command has its locks, admit checks and plans the command again.
// From then on it keeps these rights, so that no change of its user stops a transaction or a script
// halfway.

// login is who a session's client is, and what it may do.
type login struct {
	user     string
	account  Account // nil: no rights are checked
	rights   Rights  // of account, if rightsAt equals rules
	rules    uint32  // Engine.rules when the command's rights were checked
	rightsAt uint32  // rules when rights was set

	awaited  atomic.Bool    // the client must log in, and has never done so
	proved   bool           // see Session.Proved
	peer     bool           // Hooks.Peers may have state for the session
	internal *internalLogin // set while the session is an internal connection
}

// rulesChanging is set in Engine.rules while a transaction changes users or settings. That
// transaction holds the global lock, and nobody sees what it has done halfway.
const rulesChanging = 1

// RulesChanged must be called after a user or a function was added or changed.
func (e *Engine) RulesChanged() { e.rules.Add(2 * rulesChanging) }

// SetLimited is called after each change of users, with whether one may not do everything.
func (e *Engine) SetLimited(on bool) {
	e.limited.Store(on)
	e.RulesChanged()
}

// fixRights records the user's current rights for the command that runs or is being admitted. They
// apply until it ends.
func (cl *Client) fixRights() {
	cl.login.rights, cl.login.rightsAt = nil, cl.login.rules
	if cl.login.account != nil {
		cl.login.rights = cl.login.account.Rights()
	}
}

// limited reports whether cl.login.rights restrict the command. While no user is restricted, commands do not
// call fixRights, and what an earlier one left there has an older version.
func (cl *Client) limited() bool {
	return cl.login.rights != nil && cl.login.rightsAt == cl.login.rules && cl.rule().checked
}

// changesRules reports whether a command may change users or settings.
func changesRules(spec *command.Spec) bool {
	return spec.Flags&(command.SetsConfig|command.ChangesUsers) != 0
}

// ChangesRulesInSteps reports whether a transaction is running in which several commands change users or settings.
// What one of them leaves is then only an intermediate state.
func (x *executor) ChangesRulesInSteps() bool {
	steps := 0
	for _, q := range x.multi.queue {
		if changesRules(q.spec) {
			steps++
		}
	}
	return x.multi.inAtomicUnit && steps > 1
}

// ReadUsers calls read, and repeats the call if a transaction was changing users or settings
// meanwhile. It does not wait for a slow script in such a transaction, because the operator must be
// able to log in and kill it.
func (x *executor) ReadUsers(read func()) {
	for e := x.e; ; {
		rules := e.rules.Load()
		if rules&rulesChanging != 0 && !x.multi.inAtomicUnit && e.Store.LockUnless(0, e.busy) {
			e.Store.Unlock(0)
			continue
		}
		if read(); e.rules.Load() == rules {
			return
		}
	}
}

// loginRequired reports whether new clients have to authenticate.
func (x *executor) loginRequired() (required bool) {
	if x.e.Auth != nil {
		x.ReadUsers(func() { required = x.e.Auth.Required() })
	}
	return required
}

// checkRights refuses a command that the user may not run, and reports whether it may go on.
// The caller holds no locks.
func (x *executor) checkRights(spec *command.Spec, argv [][]byte) bool {
	e := x.e
	for {
		x.login.rules = e.rules.Load()
		if x.login.rules&rulesChanging != 0 && spec.Flags&command.AllowBusy == 0 && e.Store.LockUnless(0, e.busy) {
			e.Store.Unlock(0)
			continue
		}
		x.fixRights()
		if x.special&specialAuth != 0 {
			return true
		}
		lack, object := x.missing(spec, argv)
		if lack == LackNothing {
			return true
		}
		if e.rules.Load() == x.login.rules {
			x.refuse(spec, x.deny(spec, argv, lack, object))
			return false
		}
	}
}

// lacks returns the error for a command that the user has no right to run, "" if it may
// run.
func (x *executor) lacks(spec *command.Spec, argv [][]byte) string {
	if lack, object := x.missing(spec, argv); lack != LackNothing {
		return x.deny(spec, argv, lack, object)
	}
	return ""
}

// missing returns which right the user lacks for a command.
func (x *executor) missing(spec *command.Spec, argv [][]byte) (lack Lack, object string) {
	if !x.limited() || spec.Flags&command.OwnRights != 0 {
		return LackNothing, ""
	}
	return x.login.rights.Check(x.Call(spec, argv))
}

// deny counts and logs a refusal, and returns its error.
func (x *executor) deny(spec *command.Spec, argv [][]byte, lack Lack, object string) string {
	st := x.e.Stats
	switch lack {
	case LackCommand:
		st.DeniedCommand.Add(1)
	case LackKey:
		st.DeniedKey.Add(1)
	case LackChannel:
		st.DeniedChannel.Add(1)
	case LackDatabase:
		st.DeniedDatabase.Add(1)
	}
	c := &x.ctx
	was, args := c.Spec, c.Argv
	switch c.Spec, c.Argv = spec, argv; { // the log shows the command as the client sent it
	case c.Scripted:
		c.Spec, c.Argv = x.script.spec, x.script.argv
	case x.multi.inAtomicUnit:
		c.Spec, c.Argv = x.e.exec, nil
	}
	x.denied(lack.String(), command.Clean([]byte(object), 128), x.login.user)
	c.Spec, c.Argv = was, args
	switch lack {
	case LackKey:
		return errLackKey
	case LackChannel:
		return errLackChannel
	case LackDatabase:
		return errLackDatabase
	}
	return "NOPERM User " + x.login.user + " has no permissions to run the '" + object + "' command"
}

const (
	errLackKey      = "NOPERM No permissions to access a key"
	errLackChannel  = "NOPERM No permissions to access a channel"
	errLackDatabase = "NOPERM No permissions to access database"
)

// Call returns a command of the client with the database it would run in: commands queued
// after a SELECT run in that database.
func (x *executor) Call(spec *command.Spec, argv [][]byte) Call {
	db := x.dbIndex
	if x.special&specialMulti != 0 {
		db = int(x.multi.db)
	}
	return Call{spec, argv, db, x.UsableDBs()}
}

// ReadsAll reports whether the client may read any key with the running command, as SORT
// does, where elements name keys.
func (x *executor) ReadsAll() bool {
	return !x.limited() || x.login.rights.ReadsAll(x.Call(x.ctx.Spec, x.ctx.Argv))
}

// KeyPatterns returns the patterns of the keys that the client may read, or write, with the running command.
func (x *executor) KeyPatterns(write bool) []string {
	if !x.limited() {
		return []string{"*"}
	}
	return x.login.rights.KeyPatterns(x.Call(x.ctx.Spec, x.ctx.Argv), write)
}

// MayRead implements command.Client. A refusal is counted, and recorded in ACL LOG.
func (x *executor) MayRead(key []byte) bool { return x.mayRead(key, true) }

// Sees implements command.Client.
func (x *executor) Sees(key []byte) bool { return x.mayRead(key, false) }

func (x *executor) mayRead(key []byte, record bool) bool {
	if !x.limited() {
		return true
	}
	argv := x.ctx.Argv
	lack, object := x.missing(x.ctx.Spec.Reading(len(argv)), append(argv[:len(argv):len(argv)], key))
	if lack != LackNothing && record {
		x.deny(x.ctx.Spec, argv, lack, object)
	}
	return lack == LackNothing
}

// lost returns EXEC's error for a command that the user was allowed to queue, but may no longer run.
func lost(text string) string {
	why := "no permission to execute the command or subcommand"
	switch text {
	case errLackKey:
		why = "no permission to touch the specified keys"
	case errLackChannel:
		why = "no permission to access one of the channels used as arguments"
	case errLackDatabase:
		why = "no permission"
	}
	return "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. " +
		"This command is no longer allowed for the following reason: " + why
}

// KillAccounts disconnects the clients of the accounts that which selects. It runs for a
// command of by, who is disconnected only after the reply.
func (e *Engine) KillAccounts(by *Session, which func(Account) bool) {
	for _, s := range e.Clients() {
		s.shown.mu.Lock()
		acc := s.login.account
		s.shown.mu.Unlock()
		switch {
		case acc == nil || !which(acc):
		case s == by:
			s.replies.closeAfterSending()
		default:
			s.Kill()
			s.leave()
		}
	}
}

// KillListeners disconnects clients that listen to a channel or pattern for which lost
// returns true.
func (e *Engine) KillListeners(by *Session, lost func(acc Account, name string, pattern bool) bool) {
	hit := map[*Client]bool{}
	e.PubSub.Each(func(c pubsub.Conn, kind pubsub.Kind, name string) {
		s := &c.(subscriberConn).Client
		s.shown.mu.Lock()
		acc := s.login.account
		s.shown.mu.Unlock()
		if acc != nil && !hit[s] && acc.Rights() != nil && lost(acc, name, kind == pubsub.Pattern) {
			hit[s] = true
		}
	})
	for s := range hit {
		if by != nil && s == &by.Client {
			by.replies.closeAfterSending()
		} else {
			s.Kill()
			s.leave()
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

// Authenticator decides who a client is. The ACL implements it.
type Authenticator interface {
	// Required reports whether a new connection must authenticate first.
	Required() bool
	// First returns the account of a connection that has not authenticated.
	First() Account
	// Authenticate checks a user name and password, and returns nil if they are wrong.
	Authenticate(user string, password []byte) Account
	// Proves reports whether a password that Authenticate has accepted shows who the client is.
	Proves(user string, password []byte) bool
	// Denied is told what was refused. It may be called on any goroutine and under slot
	// locks.
	Denied(Denial)
}

// Account is the user as which a client is logged in. Its rights can change at any time.
type Account interface {
	Name() string
	// Rights returns what the account may do now, nil if that is everything.
	Rights() Rights
}

// Rights are what an account could do at one moment. They never change.
type Rights interface {
	// Check returns which right is missing for a call, and the command, key, channel or
	// database concerned.
	Check(Call) (lack Lack, object string)
	// ReadsAll reports whether the rights that allow a call also allow reading every key.
	ReadsAll(Call) bool
	// KeyPatterns returns the patterns of the keys that the rights which allow a call may read, or write.
	KeyPatterns(c Call, write bool) []string
}

// Call is a command with its arguments, and the database it runs in, out of DBs.
type Call struct {
	Spec    *command.Spec
	Argv    [][]byte
	DB, DBs int
}

// Lack is the kind of a right that is missing.
type Lack uint8

const (
	LackNothing Lack = iota
	LackCommand
	LackKey
	LackChannel
	LackDatabase
)

func (l Lack) String() string {
	return [...]string{"nothing", "command", "key", "channel", "database"}[l]
}

// Denial is something that was refused because a password or a right was missing.
type Denial struct {
	Reason   string // "auth", "tls-cert", "command", "key", "channel", "database"
	Object   string // the command, key, channel or database; of a certificate ""
	User     string
	InMulti  bool
	Client   string // as CLIENT INFO shows it
	InScript bool
}
