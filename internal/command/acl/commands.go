package acl

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/rights"
)

const (
	operator = command.Session | command.Admin | command.NoScript | command.Loading | command.Stale
	anyone   = command.Session | command.NoScript | command.Loading | command.Stale

	errGenPass = "ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096"
)

// Specs returns the declarations of the ACL commands.
func (a *ACL) Specs() []*command.Spec {
	sub := func(name, since string, arity int, flags command.Flags, syntax, complexity, summary string, run func(*command.Ctx)) *command.Spec {
		return &command.Spec{Name: name, Group: command.Server, Since: since, Arity: arity, Flags: flags, Syntax: syntax,
			Complexity: complexity, Summary: summary, Run: run}
	}
	secret := func(s *command.Spec) *command.Spec {
		s.Secrets = command.SecretFrom(2)
		return s
	}
	everywhere := func(s *command.Spec) *command.Spec {
		s.Tips = []string{"request_policy:all_nodes", "response_policy:all_succeeded"}
		return s
	}
	return []*command.Spec{{Name: "acl", Group: command.Server, Since: "6.0.0", Arity: -2, Proxy: command.AtClient, Complexity: "Depends on the subcommand.",
		Summary: "A container for access control commands.", Flags: command.Session,
		Subs: []*command.Spec{
			sub("cat", "6.0.0", -2, anyone, "[category]", "O(1)", "Lists the categories, or the commands of one.", a.cat),
			sub("whoami", "6.0.0", 2, anyone, "", "O(1)", "Returns the name under which the client is logged in.", whoami),
			sub("users", "6.0.0", 2, operator, "", "O(N), N being the number of users.", "Lists the names of the users.", consistent(a.userNames)),
			sub("list", "6.0.0", 2, operator, "", "O(N), N being the number of users.", "Lists the users with their rules.", consistent(a.list)),
			secret(sub("getuser", "6.0.0", 3, operator, "username", "O(N), N being the number of rules.", "Returns the rules of a user.", consistent(a.getUser))),
			sub("genpass", "6.0.0", -2, anyone, "[bits]", "O(1)", "Generates a random password.", genPass),
			sub("log", "6.0.0", -2, operator, "[operation: count | RESET]", "O(N), N being the number of entries.", "Lists recent commands and logins that the ACL denied.", a.showLog),
			everywhere(secret(sub("setuser", "6.0.0", -3, operator|command.ChangesUsers, "username [rule...]", "O(N), N being the number of rules.", "Creates a user, or changes its passwords and permissions.", command.Defining(command.Audited(command.FirstArgs(3), a.setUser))))),
			everywhere(secret(sub("deluser", "6.0.0", -3, operator|command.ChangesUsers, "username...", "O(N), N being the number of users given.", "Deletes users.", command.Defining(command.Audited(command.AllArgs, a.delUser))))),
			sub("roles", "9.2.0", 2, operator, "", "O(N), N being the number of users and roles.", "Lists the names of the roles.", consistent(a.roleNames)),
			sub("getrole", "9.2.0", 3, operator, "rolename:string", "O(N), N being the number of users.", "Returns the rules of a role, and its users.", consistent(a.getRole)),
			everywhere(sub("setrole", "9.2.0", -3, operator|command.ChangesUsers, "rolename:string [rule...]", "O(N), N being the number of users.", "Creates a role, or changes its permissions.", command.Defining(command.Audited(command.FirstArgs(3), a.setRole)))),
			everywhere(sub("delrole", "9.2.0", -3, operator|command.ChangesUsers, "rolename:string...", "O(N), N being the number of users.", "Deletes roles that no user has.", command.Defining(command.Audited(command.AllArgs, a.delRole)))),
			sub("load", "6.0.0", 2, operator|command.ChangesUsers, "", "O(N), N being the number of users.", "Reloads the users from the ACL file.", command.Defining(command.Audited(command.AllArgs, a.loadCommand))),
			everywhere(sub("save", "6.0.0", 2, operator, "", "O(N), N being the number of users.", "Saves the users to the ACL file.", a.saveCommand).Proxied(command.SavesFiles)),
			sub("dryrun", "7.0.0", -4, operator, "username command [arg...]", "O(1)", "Tells whether a user may run a command.", consistent(a.dryRun)),
			sub("help", "6.0.0", 2, command.Session|command.Loading|command.Stale, "", "O(1)", "Describes the subcommands.", help),
		}}}
}

// client is what the ACL commands need of the engine's session.
type client interface {
	User() string
	ReadUsers(read func())
}

// consistent keeps a handler that only reads users from seeing half of a transaction.
func consistent(run func(*command.Ctx)) func(*command.Ctx) {
	return func(c *command.Ctx) {
		start := c.Defer()
		c.Client.(client).ReadUsers(func() {
			c.Rewind(start)
			c.Failed = false
			run(c)
		})
	}
}

func whoami(c *command.Ctx) { c.BulkString(c.Client.(client).User()) }

func (a *ACL) userNames(c *command.Ctx) {
	users := a.byName()
	c.Array(len(users))
	for _, u := range users {
		c.BulkString(u.Name)
	}
}

func (a *ACL) list(c *command.Ctx) {
	users := append(a.rolesToSave(), a.byName()...)
	c.Array(len(users))
	for _, u := range users {
		c.BulkString(shown(c, u).String())
	}
}

// asInValkey reports whether replies about a user have Valkey's form. Only Valkey has roles.
func asInValkey(c *command.Ctx, u *User) bool { return c.Env.Valkey || len(u.roles) > 0 }

// shown returns the user as replies show it: Valkey has no flag about payloads.
func shown(c *command.Ctx, u *User) *User {
	if !asInValkey(c, u) {
		return u
	}
	plain := *u
	plain.sanitize = ""
	return &plain
}

func (a *ACL) getUser(c *command.Ctx) {
	acc := a.account(string(c.Arg(2)))
	if acc == nil {
		c.Null()
		return
	}
	u := acc.user.Load()
	// Redis lacks the field for databases, so in its dialect only users have it that are limited
	// to some.
	dbs := asInValkey(c, u) || slices.ContainsFunc(u.allRights(), func(r *Rights) bool { return !r.allDBs })
	c.Map(6 + count(dbs) + count(len(u.roles) > 0))
	c.BulkString("flags")
	flags := shown(c, u).flags()
	c.Set(len(flags))
	for _, f := range flags {
		c.BulkString(f)
	}
	c.BulkString("passwords")
	c.Array(len(u.passwords))
	for _, h := range u.passwords {
		c.BulkString(h)
	}
	replyAllRights(c, u, dbs)
	if len(u.roles) > 0 {
		c.BulkString("roles")
		c.Array(len(u.roles))
		for _, name := range u.roles {
			c.BulkString(name)
		}
	}
}

// replyAllRights adds the fields for the own rights and the selectors of a user or a role.
func replyAllRights(c *command.Ctx, u *User, dbs bool) {
	replyRights(c, u.own, dbs)
	c.BulkString("selectors")
	c.Array(len(u.selectors))
	for _, r := range u.selectors {
		c.Map(3 + count(dbs))
		replyRights(c, r, dbs)
	}
}

func replyRights(c *command.Ctx, r *Rights, dbs bool) {
	commands, keys, channels := r.texts()
	for _, right := range [][2]string{{"commands", commands}, {"keys", keys}, {"channels", channels}} {
		c.BulkString(right[0])
		c.BulkString(right[1])
	}
	if dbs {
		c.BulkString("databases")
		c.BulkString(r.databases())
	}
}

func count(is bool) int {
	if is {
		return 1
	}
	return 0
}

// setUser runs ACL SETUSER. It applies all rules or none of them.
func (a *ACL) setUser(c *command.Ctx) {
	name := string(c.Arg(2))
	if spaced(name) {
		c.Error("ERR " + errName.Error())
		return
	}
	a.applyArguments(c, name, "SETUSER", "acl selector")
}

// applyArguments applies the rules of a command to a user or a role, and replies. Errors use the last two names.
func (a *ACL) applyArguments(c *command.Ctx, name, subcommand, selector string) {
	var words []string
	for _, w := range c.Argv[3:] {
		words = append(words, string(w))
	}
	rules, err := joinSelectors(words, selector)
	if err == nil {
		err = a.change(c, name, rules, func(u *User) error {
			for _, rule := range rules {
				before := u.roles
				err := u.apply(rule, a.allChannels())
				if err == nil && !slices.Equal(before, u.roles) && u.lacksRole(a.users()) {
					err = errNoRole
				}
				if err != nil {
					return fmt.Errorf("Error in ACL %s modifier '%s': %w", subcommand, rule[:min(len(rule), 128)], err)
				}
			}
			return nil
		})
	}
	if err != nil {
		c.Error("ERR " + err.Error())
		return
	}
	settleFor(c, nil)
	c.OK()
}

// settle disconnects the clients of accounts that are gone, and those that listen to
// channels that their user may no longer use. by is the session whose command caused this,
// or nil.
func settle(e *engine.Engine, by *engine.Session, gone []*Account) {
	if len(gone) > 0 {
		e.KillAccounts(by, func(acc rights.Account) bool {
			mine, ok := acc.(*Account)
			return ok && slices.Contains(gone, mine)
		})
	}
	e.KillListeners(by, func(acc rights.Account, name string, pattern bool) bool {
		mine, ok := acc.(*Account)
		return ok && !mine.user.Load().mayHear(name, pattern)
	})
}

func settleFor(c *command.Ctx, gone []*Account) {
	if s, ok := c.Client.(*engine.Session); ok {
		settle(s.Engine(), s, gone)
	}
}

// delUser runs ACL DELUSER. It disconnects the clients of a deleted user.
func (a *ACL) delUser(c *command.Ctx) {
	deleted := map[string]*User{}
	for _, name := range c.Argv[2:] {
		if string(name) == defaultUser {
			c.Error("ERR The 'default' user cannot be removed")
			return
		}
		deleted[string(name)] = nil
	}
	a.mu.Lock()
	if err := a.vet(c, deleted); err != nil {
		a.mu.Unlock()
		c.Error("ERR " + err.Error())
		return
	}
	var gone []*Account
	for _, name := range c.Argv[2:] {
		if isRole(string(name)) {
			continue
		}
		if acc := a.remove(c, string(name)); acc != nil {
			gone = append(gone, acc)
		}
	}
	a.recount()
	a.mu.Unlock()
	settleFor(c, gone)
	c.Int(int64(len(gone)))
}

// remove is drop for a command. The caller holds mu.
func (a *ACL) remove(c *command.Ctx, name string) *Account {
	acc := a.drop(name)
	if acc != nil || engine.SessionOf(c).Dispatcher() != nil { // at the proxy port, it is also for one that only other nodes have
		c.Defined(command.UserKind, name, "", true)
	}
	return acc
}

func (a *ACL) loadCommand(c *command.Ctx) {
	if a.cfg.ACLFile.Get() == "" {
		c.Error(errNoFile)
		return
	}
	gone, err := a.load(c)
	if err != nil {
		c.Error("ERR " + err.Error())
		return
	}
	settleFor(c, gone)
	c.Loaded(command.UserKind)
	c.OK()
}

func (a *ACL) saveCommand(c *command.Ctx) {
	if a.cfg.ACLFile.Get() == "" {
		c.Error(errNoFile)
		return
	}
	if err := c.WriteFiles(a.save); err != nil {
		engine.SessionOf(c).Engine().Log.Warn("Error trying to save the ACLs", "file", a.cfg.Path(a.cfg.ACLFile.Get()), "err", err)
		c.Error(errNoSave)
		return
	}
	c.OK()
}

func (a *ACL) cat(c *command.Ctx) {
	switch {
	case len(c.Argv) > 3:
		c.SubSyntax()
	case len(c.Argv) == 2:
		all := c.Env.Table.Categories()
		c.Array(len(all))
		for _, name := range all {
			c.BulkString(name)
		}
	default:
		name := string(c.Arg(2))
		if !slices.ContainsFunc(c.Env.Table.Categories(), func(known string) bool { return command.Word(c.Arg(2), known) }) {
			c.Error("ERR Unknown category '" + name[:min(len(name), 128)] + "'")
			return
		}
		m, n := c.Defer(), 0
		for _, s := range c.Env.Table.All() {
			if slices.ContainsFunc(s.ACLCategories(), func(cat string) bool { return command.Word(c.Arg(2), cat) }) {
				c.BulkString(s.Full)
				n++
			}
		}
		c.EndArray(m, n)
	}
}

// showLog runs ACL LOG [count | RESET].
func (a *ACL) showLog(c *command.Ctx) {
	n := int64(10)
	switch {
	case len(c.Argv) > 3:
		c.SubSyntax()
		return
	case len(c.Argv) == 3 && command.Word(c.Arg(2), "reset"):
		a.log.reset()
		c.OK()
		return
	case len(c.Argv) == 3:
		var ok bool
		if n, ok = command.ParseInt(c.Arg(2)); !ok {
			c.Error(command.ErrNotInteger)
			return
		}
	}
	entries := a.log.last(max(n, 0))
	now := a.Clock.Now()
	c.Array(len(entries))
	for _, e := range entries {
		context := "toplevel"
		switch {
		case e.InScript:
			context = "lua"
		case e.InMulti:
			context = "multi"
		}
		c.Map(10)
		c.BulkString("count")
		c.Int(e.count)
		for _, f := range [][2]string{{"reason", e.Reason}, {"context", context}, {"object", e.Object}, {"username", e.User}} {
			c.BulkString(f[0])
			c.BulkString(f[1])
		}
		c.BulkString("age-seconds")
		c.Double(float64(now.Sub(e.created).Milliseconds()) / 1000)
		c.BulkString("client-info")
		c.BulkString(e.Client)
		for _, f := range []struct {
			name string
			n    int64
		}{{"entry-id", e.id}, {"timestamp-created", e.created.UnixMilli()}, {"timestamp-last-updated", e.again.UnixMilli()}} {
			c.BulkString(f.name)
			c.Int(f.n)
		}
	}
}

func (a *ACL) dryRun(c *command.Ctx) {
	argv := c.Argv[3:]
	spec := c.Env.Table.Lookup(argv)
	name := string(c.Arg(2))
	acc := a.account(name)
	switch {
	case acc == nil:
		c.Error("ERR User '" + name[:min(len(name), 128)] + "' not found")
	case spec == nil, len(spec.Subs) > 0 && len(argv) > 1: // there is no such subcommand
		c.Error("ERR Command '" + string(argv[0][:min(len(argv[0]), 128)]) + "' not found")
	case !spec.ArityOK(len(argv)):
		c.Error(command.WrongArity(spec.Full))
	default:
		call := rights.Call{Spec: spec, Argv: argv, DBs: 1}
		if s, ok := c.Client.(*engine.Session); ok {
			call = s.Call(spec, argv)
		}
		switch lack, object := acc.user.Load().Check(call); lack {
		case rights.LackNothing:
			c.OK()
		case rights.LackCommand:
			c.BulkString("User " + name + " has no permissions to run the '" + object + "' command")
		case rights.LackDatabase:
			c.BulkString("User " + name + " has no permissions to access database " + object)
		default:
			c.BulkString("User " + name + " has no permissions to access the '" + object + "' " + lack.String())
		}
	}
}

func genPass(c *command.Ctx) {
	bits := int64(256)
	if len(c.Argv) > 3 {
		c.SubSyntax()
		return
	}
	if len(c.Argv) == 3 {
		n, ok := command.ParseInt(c.Arg(2))
		if !ok {
			c.Error(command.ErrNotInteger)
			return
		}
		if n <= 0 || n > 4096 {
			c.Error(errGenPass)
			return
		}
		bits = n
	}
	chars := int(bits+3) / 4
	b := make([]byte, (chars+1)/2)
	rand.Read(b)
	c.BulkString(hex.EncodeToString(b)[:chars])
}

func help(c *command.Ctx) {
	c.Help("CAT [<category>]",
		"    List the commands of <category>, or all categories.",
		"DELROLE <rolename> [<rolename> ...]",
		"    Delete roles that no user has.",
		"DELUSER <username> [<username> ...]",
		"    Delete users.",
		"GENPASS [<bits>]",
		"    Generate a random hexadecimal password of <bits> bits (default: 256).",
		"DRYRUN <username> <command> [<arg> ...]",
		"    Check whether a user may run a command, without running it.",
		"GETROLE <rolename>",
		"    Show the rules of a role, and its users.",
		"GETUSER <username>",
		"    Show the rules of a user.",
		"LIST",
		"    List the users with their rules, as in a configuration file.",
		"LOAD",
		"    Reload the users from the ACL file.",
		"LOG [<count> | RESET]",
		"    List recent commands and logins that were denied. RESET empties the list.",
		"ROLES",
		"    List the names of the roles.",
		"SAVE",
		"    Save the users to the ACL file.",
		"SETROLE <rolename> [<rule> ...]",
		"    Create a role, or change its permissions.",
		"SETUSER <username> [<rule> ...]",
		"    Create a user, or change its passwords and permissions.",
		"SYNC",
		"    Copy the users and functions of this node to all nodes of the cluster.",
		"USERS",
		"    List the names of the users.",
		"WHOAMI",
		"    Return the user name of this connection.")
}
