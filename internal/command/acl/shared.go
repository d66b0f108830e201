package acl

import (
	"errors"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
)

// What the nodes of a cluster tell each other about users (package definitions).

// Lines returns the rules of all users by name, in the form that String puts after the
// name.
func (a *ACL) Lines() map[string]string {
	a.mu.Lock()
	defer a.mu.Unlock()
	lines := map[string]string{}
	for name, acc := range a.accounts.Range {
		acc := acc.(*Account)
		if u := acc.user.Load(); acc.shown != u { // Lines is called every second
			acc.shown, acc.line = u, u.rules()
		}
		lines[name.(string)] = acc.line
	}
	return lines
}

// Line returns the rules of one user, or "" if there is no such user.
func (a *ACL) Line(name string) string {
	acc := a.entry(name)
	if acc == nil {
		return ""
	}
	return acc.user.Load().rules()
}

// KeepDefault runs set, which sets requirepass to password, and leaves the default user as it is. Calls must not overlap.
func (a *ACL) KeepDefault(password string, set func() error) error {
	a.ignored.Store(&password)
	defer a.ignored.Store(nil)
	return set()
}

// NeedsLogin reports whether a default user with these rules, in the form of Lines, makes clients log in.
func NeedsLogin(rules string) bool { return !strings.HasPrefix(rules, "on nopass ") }

// SplitPasswords separates the rules that are about passwords from the others.
func SplitPasswords(rules []string) (passwords, others []string) {
	for _, rule := range rules {
		if strings.IndexAny(rule, "><#!") == 0 || strings.EqualFold(rule, "nopass") || strings.EqualFold(rule, "resetpass") {
			passwords = append(passwords, rule)
		} else {
			others = append(others, rule)
		}
	}
	return passwords, others
}

// RulesKind is the counterpart of command.PasswordsKind: a change of a user that leaves its passwords alone.
const RulesKind = "rules"

// AnyPassword is the rule that admits every password.
const AnyPassword = "nopass"

// PasswordWords returns the hashes in rules that have the form of Lines, in their order, or AnyPassword.
func PasswordWords(rules string) []string {
	words, _ := SplitPasswords(splitLine(rules))
	return words
}

// Catalog is a command.Definitions that keeps track of single passwords.
type Catalog interface {
	// Amended is Changed for a command that has added or removed only the named PasswordWords.
	Amended(c *command.Ctx, kind, name, text string, named []string)
}

// reportRules reports that ACL SETUSER has applied rules to u. c is nil if no command has made the change.
func reportRules(c *command.Ctx, u *User, rules []string) {
	if c == nil || c.Env.Definitions == nil {
		return
	}
	named, all := namedPasswords(rules)
	if catalog, ok := c.Env.Definitions.(Catalog); ok && !all {
		catalog.Amended(c, kindOfChange(rules), u.Name, u.rules(), named)
	} else {
		c.Defined(kindOfChange(rules), u.Name, u.rules(), false)
	}
}

// namedPasswords returns the PasswordWords that rules add or remove, or reports that they replace all.
func namedPasswords(rules []string) (named []string, all bool) {
	passwords, _ := SplitPasswords(rules)
	for _, rule := range passwords {
		switch rule[0] {
		case '>', '<':
			named = append(named, "#"+hash([]byte(rule[1:])))
		case '#', '!':
			named = append(named, "#"+rule[1:])
		default:
			return nil, true
		}
	}
	if len(named) > 0 {
		named = append(named, AnyPassword)
	}
	return named, resets(rules)
}

func resets(rules []string) bool {
	return slices.ContainsFunc(rules, func(rule string) bool { return strings.EqualFold(rule, "reset") })
}

// kindOfChange returns the kind under which ACL SETUSER with these rules is reported.
func kindOfChange(rules []string) string {
	if len(rules) == 0 || resets(rules) {
		return command.UserKind
	}

	passwords, others := SplitPasswords(rules)
	switch {
	case len(others) == 0:
		return command.PasswordsKind
	case len(passwords) == 0:
		return RulesKind
	}
	return command.UserKind
}

// WithPasswords returns rules with the passwords of from. All three have the form of Lines.
func WithPasswords(rules, from string) string {
	passwords, _ := SplitPasswords(splitLine(from))
	_, words := SplitPasswords(splitLine(rules))

	at := min(1, len(words)) // after on or off
	if len(words) > 1 && strings.TrimPrefix(words[1], "skip-") == "sanitize-payload" && !slices.Contains(passwords, "nopass") {
		at++
	}
	return strings.Join(slices.Insert(words, at, passwords...), " ")
}

// WithNewestPassword returns rules in the form of Lines with only the password that was added last.
func WithNewestPassword(rules string) string {
	passwords, _ := SplitPasswords(splitLine(rules))
	if len(passwords) < 2 {
		return rules
	}
	return WithPasswords(rules, passwords[len(passwords)-1])
}

// WithoutHashes returns rules in the form of Lines with a placeholder for each password.
func WithoutHashes(rules string) string {
	words := splitLine(Canonical(rules))
	for i, w := range words {
		if w[0] == '#' {
			words[i] = "(password)"
		}
	}
	return strings.Join(words, " ")
}

// ReportDefault reports the default user's passwords as changed by a command that has set requirepass.
func (a *ACL) ReportDefault(c *command.Ctx) {
	a.mu.Lock()
	defer a.mu.Unlock()
	c.Defined(command.PasswordsKind, defaultUser, a.Line(defaultUser), false)
}

// Passwords returns the password hashes in rules that have the form of Lines, sorted.
func Passwords(rules string) []string {
	words := slices.DeleteFunc(splitLine(rules), func(w string) bool { return w[0] != '#' })
	slices.Sort(words)
	return words
}

// ErrLater is the error of SetLine while a local change is pending.
var ErrLater = errors.New("acl: the user cannot be changed now")

// SetLine gives a user the rules in the form of Lines, or deletes the user if gone is set,
// and returns the rules that the user then has. It disconnects clients that may no longer
// be served. If pending returns true, which is asked while no command can
// change a user, the error is ErrLater.
func (a *ACL) SetLine(e *engine.Engine, name, rules string, gone bool, pending func() bool) (now string, err error) {
	var u *User
	if gone && name == defaultUser {
		return "", errors.New("the default user cannot be removed")
	}
	if !gone {
		u, err = a.parseRules(name, rules)
		if err != nil {
			return "", err
		}
	}
	a.mu.Lock()
	if pending() {
		a.mu.Unlock()
		return "", ErrLater
	}
	var left []*Account
	if !gone {
		a.put(u)
	} else if acc := a.drop(name); acc != nil {
		left = append(left, acc)
	}
	a.recount()
	a.mu.Unlock()
	settle(e, nil, left)
	if gone {
		return "", nil
	}
	return u.rules(), nil
}

// parseRules is the reverse of User.rules.
func (a *ACL) parseRules(name, rules string) (*User, error) {
	words := splitLine(rules)
	if isRole(name) { // in this form it has the flags of a disabled user
		words = slices.DeleteFunc(words, func(w string) bool { return w == "off" || w == "sanitize-payload" })
	}
	u, err := parseUser(a.table, append([]string{name}, words...), false)
	if err == nil && !strings.Contains(" "+rules+" ", "sanitize-payload ") {
		u.sanitize = "" // the first default user does not have this word
	}
	return u, err
}
