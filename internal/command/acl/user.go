package acl

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/rights"
)

// User is the result of a user's rules. It never changes once it is in use.
type User struct {
	Name       string
	On, NoPass bool

	sanitize  string   // the flag about DUMP payloads; it has no effect, as they are always checked
	passwords []string // SHA-256 in hexadecimal, in the order in which they were added
	own       *Rights
	selectors []*Rights // further rights; each selector must allow a call alone
	roles     []string  // their names
	further   []*Rights // the selectors and the rights of the roles; set by ACL.put
	written   []string  // the rules of the line that it was read from, if any
}

// Error texts of redis-server about users.
var (
	errHash   = errors.New("The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters")
	errNoSuch = errors.New("The password you are trying to remove from the user does not exist")
	errName   = errors.New("Usernames can't contain spaces or null characters")
)

// spaces end a word in files. The other spaces of Unicode may be part of a name or a pattern.
const spaces = " \t\n\v\f\r"

// spaced reports whether a name or a pattern contains a character that ends a word, or a
// text, in files.
func spaced(s string) bool { return strings.ContainsAny(s, spaces+"\x00") }

// fields splits s at spaces.
func fields(s string) []string {
	return strings.FieldsFunc(s, func(r rune) bool { return strings.ContainsRune(spaces, r) })
}

// tabbedSelector is one selector with tabs between its rules, as User.rules writes it: no
// later rule begins another, and the last one is about commands.
var tabbedSelector = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^\([^\t]*(\t[^(\t][^\t]*)*\t[+-][^\t]*\)$`)
})

// splitLine splits a user line, or its rules, into words. A tabbedSelector stays one word,
// so that a rule in it may end in a parenthesis.
func splitLine(line string) (words []string) {
	for part := range strings.SplitSeq(strings.Trim(line, spaces), " ") {
		if tabbedSelector().MatchString(part) {
			words = append(words, part)
		} else {
			words = append(words, fields(part)...)
		}
	}
	if strings.HasPrefix(line, "user  on ") || strings.HasPrefix(line, "user  off ") {
		return slices.Insert(words, 1, "") // a user whose name is empty
	}
	return words
}

func newUser(t *command.Table, name string, allChannels bool) *User {
	return &User{Name: name, sanitize: "sanitize-payload", own: newRights(t, allChannels)}
}

// CheckLine returns the error in a user line, given without its first word. It knows the
// commands of t.
func CheckLine(t *command.Table, line []string) error {
	_, err := parseUser(t, line, false)
	return err
}

// parseUser reads a user line without its first word: the name, then rules.
func parseUser(t *command.Table, line []string, allChannels bool) (*User, error) {
	u := newUser(t, line[0], allChannels)
	if role, ok := strings.CutPrefix(u.Name, config.RolePrefix); ok {
		if err := checkRoleName(role); err != nil {
			return nil, err
		}
	} else if spaced(u.Name) {
		return nil, errName
	}
	rules, err := joinSelectors(line[1:], "acl selector")
	if err != nil {
		return nil, err
	}
	for _, rule := range rules {
		if err := u.apply(rule, allChannels); err != nil {
			return nil, &ruleError{u.Name, rule, err}
		}
	}
	u.written = line[1:]
	return u, nil
}

// ruleError is the error for an invalid rule in a user line.
type ruleError struct {
	user, rule string
	why        error
}

func (e *ruleError) Error() string {
	return "Error in user declaration '" + e.user + "': " + e.why.Error()
}
func (e *ruleError) Unwrap() error { return e.why }

// joinSelectors joins the words of each selector, which is in parentheses, into one word. An error calls the selector what.
func joinSelectors(words []string, what string) (out []string, err error) {
	open := -1
	for _, w := range words {
		switch {
		case open >= 0:
			out[open] += " " + w
		case strings.HasPrefix(w, "("):
			open = len(out)
			out = append(out, w)
		default:
			out = append(out, w)
			continue
		}
		if strings.HasSuffix(w, ")") {
			open = -1
		}
	}
	if open >= 0 {
		first, _, _ := strings.Cut(out[open], " ")
		return nil, fmt.Errorf("Unmatched parenthesis in %s starting at '%s'.", what, first)
	}
	return out, nil
}

func (u *User) clone() *User {
	c := *u
	c.passwords, c.own, c.selectors = slices.Clone(u.passwords), u.own.clone(), slices.Clone(u.selectors)
	return &c
}

// apply applies one rule of ACL SETUSER or of a user line.
func (u *User) apply(rule string, allChannels bool) error {
	if isRole(u.Name) {
		return u.applyToRole(rule, allChannels)
	}
	if name, list, ok := strings.Cut(rule, "="); ok && strings.EqualFold(name, "role") {
		return u.setRoles(list)
	}

	switch strings.ToLower(rule) {
	case "resetroles":
		u.roles = nil
	case "on":
		u.On = true
	case "off":
		u.On = false
	case "nopass":
		u.NoPass, u.passwords = true, nil
	case "resetpass":
		u.NoPass, u.passwords = false, nil
	case "reset":
		*u = *newUser(u.own.table, u.Name, allChannels)
	case "sanitize-payload", "skip-sanitize-payload":
		u.sanitize = strings.ToLower(rule)
	case "clearselectors":
		u.selectors = nil
	case "":
	default:
		switch sign, value := rule[0], rule[1:]; sign {
		case '>', '#', '<', '!':
			return u.applyPassword(sign, value)
		case '(':
			return u.addSelector(strings.TrimSuffix(value, ")"), allChannels)
		}
		return u.own.apply(rule)
	}
	return nil
}

func (u *User) applyPassword(sign byte, value string) error {
	switch sign {
	case '>', '<':
		value = hash([]byte(value))
	default:
		if !isHash(value) {
			return errHash
		}
	}
	if sign == '>' || sign == '#' {
		u.addHash(value)
		return nil
	}
	i := slices.Index(u.passwords, value)
	if i < 0 {
		return errNoSuch
	}
	u.passwords = slices.Delete(u.passwords, i, i+1)
	return nil
}

func (u *User) addSelector(rules string, allChannels bool) error {
	r := newRights(u.own.table, allChannels)
	for _, rule := range fields(rules) {
		if err := r.apply(rule); err != nil {
			return err
		}
	}
	u.selectors = append(u.selectors, r)
	return nil
}

// setPassword replaces all passwords with one; "" allows login without a password.
func (u *User) setPassword(text string) {
	u.NoPass, u.passwords = text == "", nil
	if text != "" {
		u.addHash(hash([]byte(text)))
	}
}

func (u *User) addHash(h string) {
	u.NoPass = false
	if !slices.Contains(u.passwords, h) {
		u.passwords = append(u.passwords, h)
	}
}

// has reports whether password is one of the user's. It always compares with all of them.
func (u *User) has(password []byte) bool {
	var given [2 * sha256.Size]byte
	sum, same := sha256.Sum256(password), 0
	hex.Encode(given[:], sum[:])
	for _, h := range u.passwords {
		same |= subtle.ConstantTimeCompare(given[:], []byte(h))
	}
	return same == 1
}

// check returns what a call lacks: nothing if the user's own rights, a selector or a role allow it,
// otherwise the result of the one that got furthest.
func (u *User) check(c *rights.Call) (lack, arg int) {
	if lack, arg = u.own.check(c); lack == fine {
		return fine, 0
	}
	for _, r := range u.further {
		switch l, a := r.check(c); {
		case l == fine:
			return fine, 0
		case l > lack || l == lack && a > arg:
			lack, arg = l, a
		}
	}
	return lack, arg
}

// readsAll reports whether the rights that allow a call also allow reading every key.
func (u *User) readsAll(c *rights.Call) bool {
	all := func(r *Rights) bool {
		lack, _ := r.check(c)
		return lack == fine && slices.ContainsFunc(r.keys, func(p keyPattern) bool { return p.all(read) })
	}
	return all(u.own) || slices.ContainsFunc(u.further, all)
}

// KeyPatterns implements engine.Rights.
func (u *User) KeyPatterns(c rights.Call, writing bool) (patterns []string) {
	use := read
	if writing {
		use = write
	}
	for _, r := range append([]*Rights{u.own}, u.further...) {
		lack, _ := r.check(&c)
		for _, p := range r.keys {
			if lack == fine && p.use&use != 0 {
				patterns = append(patterns, p.text)
			}
		}
	}
	return patterns
}

// mayHear reports whether the user may listen to a channel, or to a pattern.
func (u *User) mayHear(name string, pattern bool) bool {
	return u.own.mayHear(name, pattern) || slices.ContainsFunc(u.further, func(r *Rights) bool { return r.mayHear(name, pattern) })
}

// flags returns what ACL shows before the passwords.
func (u *User) flags() []string {
	f := []string{"off"}
	if u.On {
		f[0] = "on"
	}
	if u.NoPass {
		f = append(f, "nopass")
	}
	if u.sanitize != "" {
		f = append(f, u.sanitize)
	}
	return f
}

// String returns the user as a line of a file, from which the same user can be read.
func (u *User) String() string {
	if isRole(u.Name) {
		return u.Name + " " + strings.Join(u.rightsWords(), " ")
	}
	return "user " + u.Name + " " + u.rules()
}

func (u *User) rules() string {
	words := u.flags()
	for _, h := range u.passwords {
		words = append(words, "#"+h)
	}
	words = append(words, u.rightsWords()...)
	if len(u.roles) > 0 {
		words = append(words, "role="+strings.Join(u.roles, ","))
	}
	return strings.Join(words, " ")
}

// rightsWords returns the rules for the user's own rights and its selectors.
func (u *User) rightsWords() []string {
	words := u.own.words()
	for _, r := range u.selectors {
		selector := "(" + strings.Join(r.words(), " ") + ")"
		if strings.Contains(selector, ") ") { // read word by word, it would end at that rule
			selector = strings.ReplaceAll(selector, " ", "\t")
		}
		words = append(words, selector)
	}
	return words
}

// hash returns the form in which a password is stored: its SHA-256 in hexadecimal.
func hash(password []byte) string {
	sum := sha256.Sum256(password)
	return hex.EncodeToString(sum[:])
}

func isHash(s string) bool {
	return len(s) == 2*sha256.Size && strings.Trim(s, "0123456789abcdef") == ""
}
