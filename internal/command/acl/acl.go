// Package acl decides who a client is and what it may do. Users come from the
// configuration's user lines or the ACL file, and from ACL SETUSER; the default user
// also from requirepass. A User never changes; an Account is a name under which
// clients are logged in, and leads to the present User.
//
// Read acl.go, rights.go, user.go, roles.go, file.go, startup.go, narrower.go, preview.go, log.go, commands.go. Everything is safe for
// concurrent use.
package acl

import (
	"cmp"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/rights"
)

// ACL makes the decisions; the engine uses it as its Authenticator.
type ACL struct {
	cfg   *config.Config
	table *command.Table
	log   Log
	// Clock dates what was refused. Set it before the first client.
	Clock *clock.Clock
	// DefaultIsShared reports whether the default user has been changed for the whole cluster. Set it before the first client.
	DefaultIsShared func() bool
	// Vet may refuse a command that changes the default user or masteruser. after returns a copy of the users
	// as they would be, only for reading. It may be nil. Set it before the first client.
	Vet func(c *command.Ctx, after func() *ACL) error

	mu       sync.Mutex // held while accounts are changed
	accounts syncMap    // of *Account, by name
	bound    int        // number of accounts that may not do everything; under mu
	first    *Account   // of the default user
	// limited is called with whether any user may not do everything; see OnLimited.
	limited func(bool)

	startup startup
	loaded  map[string]Listed      // the ACL file as the node last loaded or saved it; under mu
	ignored atomic.Pointer[string] // a value of requirepass that is not for the default user; see KeepDefault
}

// syncMap hides a sync.Map, whose generic implementation every importer would otherwise compile again.
type syncMap interface {
	Load(key any) (value any, ok bool)
	Store(key, value any)
	Delete(key any)
	Range(yield func(key, value any) bool)
}

// Account is a user's name. It stays the same while the user exists.
type Account struct {
	name string
	user atomic.Pointer[User]
	held atomic.Pointer[User] // user, or nil if that may do everything

	line  string // rules of shown; under ACL.mu
	shown *User
}

var _ rights.Account = (*Account)(nil)

// New returns the ACL of a server whose only user is the default one, with the password in
// requirepass, which is followed when it changes. Load adds the other users.
func New(cfg *config.Config) *ACL {
	a := &ACL{cfg: cfg, accounts: new(sync.Map), Clock: new(clock.Clock), first: &Account{name: defaultUser}, limited: func(bool) {}}
	a.table = command.NewTable()
	a.replace(nil, map[string]*User{defaultUser: a.byRequirePass()})
	a.DefaultIsShared = func() bool { return false }
	cfg.UserLines = a.lines
	cfg.UserMatches = a.matchesLine
	cfg.OnChange("requirepass", func(_, now string) error {
		if ignored := a.ignored.Load(); ignored != nil && *ignored == now {
			return nil
		}
		return a.change(nil, defaultUser, nil, func(u *User) error { u.setPassword(now); return nil })
	})
	return a
}

// Load reads the user lines of the configuration, or the ACL file. It is called once the
// commands are known. Its errors have redis-server's texts.
func (a *ACL) Load(t *command.Table) error {
	a.table = t
	users, err := a.parseLines(a.cfg.Users, a.allChannels())
	if err != nil {
		return err
	}
	if a.cfg.ACLFile.Get() != "" {
		if len(users) > 0 {
			return errBoth
		}
		users, a.startup.aclFile, err = a.readFile()
		if err != nil {
			return err
		}
	}

	a.loaded = listingOf(users)
	a.startup.listed, a.startup.configLines = a.loaded, a.cfg.Users
	if users[defaultUser] == nil {
		users[defaultUser] = a.byRequirePass()
	}
	a.replace(nil, users)
	return nil
}

// parseLines returns the users of a configuration's user lines.
func (a *ACL) parseLines(lines [][]string, allChannels bool) (map[string]*User, error) {
	users := map[string]*User{}
	for _, line := range lines {
		u, err := parseUser(a.table, line, allChannels)
		if err != nil {
			return nil, err
		}
		if users[u.Name] != nil {
			return nil, fmt.Errorf("Error in user declaration '%s': %w", u.Name, ErrTwice)
		}
		users[u.Name] = u
	}
	return users, checkRoles(users)
}

// ErrTwice is the error for a configuration with two lines for one user.
var ErrTwice = errors.New("Duplicate user found. A user can only be defined once in config files")

var errBoth = errors.New("Configuring Redis with users defined in redis.conf and at the same setting an ACL file path is invalid. This setup is very likely to lead to configuration errors and security holes, please define either an ACL file or declare users directly in your redis.conf, but not both.")

// OnLimited registers a function to be called with whether some user may not do everything:
// now, and after each change. Call it before the server runs.
func (a *ACL) OnLimited(f func(bool)) {
	a.limited = f
	f(a.bound > 0)
}

// account returns the account of a user, nil if there is none.
func (a *ACL) account(name string) *Account {
	if isRole(name) {
		return nil
	}
	return a.entry(name)
}

// entry is account for a user or a role.
func (a *ACL) entry(name string) *Account {
	acc, _ := a.accounts.Load(name)
	mine, _ := acc.(*Account)
	return mine
}

// replace replaces all users by the given ones, and returns the accounts that have no user
// any more. These accounts keep their last user. The caller holds mu.
func (a *ACL) replace(c *command.Ctx, users map[string]*User) (gone []*Account) {
	for _, u := range users {
		if old := a.entry(u.Name); old == nil || old.user.Load().rules() != u.rules() {
			c.Defined(command.UserKind, u.Name, u.rules(), false)
		}
		a.put(u)
	}
	for name := range a.accounts.Range {
		if users[name.(string)] == nil {
			gone = append(gone, a.drop(name.(string)))
			c.Defined(command.UserKind, name.(string), "", true)
		}
	}
	a.recount()
	return gone
}

// put makes u the present user of its name. The caller must call recount afterwards, as
// after drop.
func (a *ACL) put(u *User) {
	u = a.resolved(u)
	acc := a.entry(u.Name)
	if acc == nil {
		if acc = a.first; u.Name != defaultUser {
			acc = &Account{name: u.Name}
		}
	}
	was, free := acc.Free(), u.own.unlimited() || isRole(u.Name)
	if free {
		acc.held.Store(nil)
	} else {
		acc.held.Store(u)
	}
	acc.user.Store(u)
	a.accounts.Store(u.Name, acc)
	a.bound += count(!free) - count(!was)
	a.refresh(u.Name)
}

// drop removes a user and returns its account, nil if there is no such user.
func (a *ACL) drop(name string) *Account {
	acc := a.entry(name)
	if acc != nil {
		a.accounts.Delete(name)
		a.bound -= count(!acc.Free())
		a.refresh(name)
	}
	return acc
}

// recount tells the engine whether some user is limited now.
func (a *ACL) recount() { a.limited(a.bound > 0) }

// change replaces a user with a changed copy, unless f returns an error. If there is no
// such user it makes one. rules are those of the command, which f applies.
func (a *ACL) change(c *command.Ctx, name string, rules []string, f func(*User) error) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	u := newUser(a.table, name, a.allChannels())
	if acc := a.entry(name); acc != nil {
		u = acc.user.Load().clone()
	}
	if err := f(u); err != nil {
		return err
	}
	if err := a.vet(c, map[string]*User{name: u}); err != nil {
		return err
	}
	a.put(u)
	a.recount()
	reportRules(c, u, rules)
	return nil
}

// users returns the present users and roles by name, in a new map.
func (a *ACL) users() map[string]*User {
	users := map[string]*User{}
	for name, acc := range a.accounts.Range {
		users[name.(string)] = acc.(*Account).user.Load()
	}
	return users
}

// byName returns the present users in the order of their names, as replies list them.
func (a *ACL) byName() []*User {
	users := a.users()
	maps.DeleteFunc(users, func(name string, _ *User) bool { return isRole(name) })
	return slices.SortedFunc(maps.Values(users), func(x, y *User) int { return strings.Compare(x.Name, y.Name) })
}

// sorted returns what a file must have, in its order: the roles, the default user and the other users.
func (a *ACL) sorted() []*User {
	others := slices.DeleteFunc(a.byName(), func(u *User) bool { return u.Name == defaultUser })
	return slices.Concat(a.rolesToSave(), []*User{a.first.user.Load()}, others)
}

// byRequirePass returns the default user if nothing is configured for it but requirepass.
func (a *ACL) byRequirePass() *User { return a.defaultWith(a.cfg.RequirePass.Get()) }

func (a *ACL) defaultWith(password string) *User {
	u := newUser(a.table, defaultUser, true)
	u.On, u.sanitize = true, ""
	u.own.setAll(true)
	u.own.keys = []keyPattern{newPattern("*", read|write)}
	u.setPassword(password)
	return u
}

// allChannels reports whether new users may use all channels.
func (a *ACL) allChannels() bool { return a.cfg.ACLPubsubDefault.Get() == config.AllChannels }

// lines returns the user lines that CONFIG REWRITE writes: none if requirepass says
// everything.
func (a *ACL) lines() (out []string) {
	for _, u := range a.sorted() {
		if line := u.String(); u.Name != defaultUser || line != a.byRequirePass().String() {
			out = append(out, config.JoinArgs(splitLine(line)...))
		}
	}
	return out
}

// Required reports whether a new connection must authenticate first.
func (a *ACL) Required() bool {
	u := a.first.user.Load()
	return !u.NoPass || !u.On
}

// Open reports whether clients can connect without a password.
func (a *ACL) Open() bool { return a.first.user.Load().NoPass }

// First returns the account of a new connection.
func (a *ACL) First() rights.Account { return a.first }

// HasUser reports whether a user exists.
func (a *ACL) HasUser(name string) bool { return a.account(name) != nil }

// Authenticate checks a name and a password, and returns nil if they are wrong. It takes
// the same time for every wrong password and for unknown names.
func (a *ACL) Authenticate(name string, password []byte) rights.Account {
	acc := a.account(name)
	if acc == nil {
		a.first.user.Load().has(password)
		return nil
	}
	u := acc.user.Load()
	if same := u.has(password); !u.On || !u.NoPass && !same {
		return nil
	}
	return acc
}

// NoPassword reports whether a user is let in with any password.
func (a *ACL) NoPassword(name string) bool {
	acc := a.first
	if name != defaultUser {
		acc = a.account(name)
	}
	return acc != nil && acc.user.Load().NoPass && acc.user.Load().On
}

// Proves implements rights.Authenticator. For a user without a password, only masterauth counts, which
// is what the other nodes ask for.
func (a *ACL) Proves(name string, password []byte) bool {
	return !a.NoPassword(name) || len(password) > 0 && name == cmp.Or(a.cfg.MasterUser.Get(), defaultUser) &&
		subtle.ConstantTimeCompare(password, []byte(a.cfg.MasterAuth.Get())) == 1
}

// ByName returns the account of a user who is identified without a password. It returns nil
// if there is no such user, or if that user may not log in.
func (a *ACL) ByName(name string) rights.Account {
	if acc := a.account(name); acc != nil && acc.user.Load().On {
		return acc
	}
	return nil
}

// PasswordHashes returns the SHA-256 of each password of a user who may log in, the newest last, and
// whether the user is let in with any password.
func (a *ACL) PasswordHashes(name string) (hashes [][sha256.Size]byte, anyPassword bool) {
	acc := a.account(name)
	if acc == nil {
		return nil, false
	}
	u := acc.user.Load()
	if !u.On {
		return nil, false
	}
	for _, text := range u.passwords {
		if hash, err := hex.DecodeString(text); err == nil && len(hash) == sha256.Size {
			hashes = append(hashes, [sha256.Size]byte(hash))
		}
	}
	return hashes, u.NoPass
}

// Denied records what was refused (ACL LOG).
func (a *ACL) Denied(d rights.Denial) { a.log.add(d, int(a.cfg.ACLLogMaxLen.Get()), a.Clock.Now()) }

// Name is the user's name.
func (acc *Account) Name() string { return acc.name }

// Free reports whether the user may do everything.
func (acc *Account) Free() bool { return acc.held.Load() == nil }

// Rights returns the present user, nil if that may do everything.
func (acc *Account) Rights() rights.Rights {
	if u := acc.held.Load(); u != nil {
		return u
	}
	return nil
}

// Check returns what a call lacks, and the object that the user has no right to.
func (u *User) Check(c rights.Call) (lack rights.Lack, object string) {
	switch l, arg := u.check(&c); l {
	case noCommand:
		return rights.LackCommand, c.Spec.Full
	case noKey:
		return rights.LackKey, string(c.Argv[arg])
	case noChannel:
		return rights.LackChannel, string(c.Argv[arg])
	case noDatabase:
		if arg == 0 {
			return rights.LackDatabase, c.Spec.Full
		}
		return rights.LackDatabase, string(c.Argv[arg])
	}
	return rights.LackNothing, ""
}

// ReadsAll reports whether the rights that allow a call also allow reading every key.
func (u *User) ReadsAll(c rights.Call) bool { return u.readsAll(&c) }

const defaultUser = "default"
