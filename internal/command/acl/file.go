package acl

import (
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/command"
)

// The ACL file (aclfile) has comments and a line for each user and role, in the form of a configuration
// file, but quotes are ordinary characters. If it does not mention the
// default user, that user's password is requirepass; redis-server then lets everybody in.

const (
	errNoFile  = "ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL SETUSER command and then issue a CONFIG REWRITE (assuming you have a Redis configuration file set) in order to store users in the Redis configuration."
	errNoSave  = "ERR There was an error trying to save the ACLs. Please check the server logs for more information"
	unchanged  = "WARNING: ACL errors detected, no change to the previously active ACL rules was performed"
	errKeyword = "should start with user keyword followed by the username"
)

// readFile returns the users in the file, and its text.
func (a *ACL) readFile() (map[string]*User, []byte, error) {
	text, err := a.cfg.ReadACLFile()
	if err != nil {
		return nil, nil, fmt.Errorf("Error loading ACLs, opening file '%s': %s", a.cfg.Path(a.cfg.ACLFile.Get()), config.Strerror(err))
	}
	users, err := a.parseFile(text, a.allChannels())
	return users, text, err
}

// parseFile returns the users in the text of the file. The error names every wrong line.
func (a *ACL) parseFile(text []byte, allChannels bool) (map[string]*User, error) {
	path := a.cfg.Path(a.cfg.ACLFile.Get())
	users := map[string]*User{}
	var faults []string
	n := 0
	for line := range strings.Lines(string(text)) {
		n++
		words := splitLine(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		fault := func(sep, why string) {
			faults = append(faults, fmt.Sprintf("%s:%d%s %s.", path, n, sep, strings.TrimSuffix(why, ".")))
		}
		if len(words) > 1 && words[0] == "role" {
			words[0], words[1] = "user", config.RolePrefix+words[1]
		}
		switch {
		case len(words) < 2 || words[0] != "user":
			fault("", errKeyword)
		case users[words[1]] != nil:
			faults = append(faults, fmt.Sprintf("WARNING: Duplicate user '%s' found on line %d of %s.", words[1], n, path))
		default:
			u, err := parseUser(a.table, words[1:], allChannels)
			if err != nil {
				if bad := (*ruleError)(nil); errors.As(err, &bad) {
					if err = bad.why; err == errCommand { // other rules may contain a password
						err = fmt.Errorf("Error in applying operation '%s': %w", bad.rule, err)
					}
				}
				fault(":", err.Error())
				continue
			}
			users[u.Name] = u
		}
	}
	if err := checkRoles(users); err != nil && faults == nil {
		faults = append(faults, fmt.Sprintf("%s: %v.", path, err))
	}
	if faults != nil {
		return nil, errors.New(strings.Join(append(faults, unchanged), " "))
	}
	return users, nil
}

// load reads the file again and returns the accounts that no longer exist. After an error
// nothing has changed.
func (a *ACL) load(c *command.Ctx) (gone []*Account, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	users, _, err := a.readFile()
	if err != nil {
		return nil, err
	}
	before, listed := a.loaded, listingOf(users)
	if users[defaultUser] == nil {
		users[defaultUser] = a.unlistedDefault(before[defaultUser].Rules != "")
	}

	changed := maps.Clone(users)
	for _, name := range a.Names() {
		changed[name] = users[name] // nil if the file lacks it
	}
	if err := a.vet(c, changed); err != nil {
		return nil, err
	}

	a.loaded = listed
	// An edited line is a change even if this node has those rules already: the other nodes then look at their own files.
	for name, line := range a.loaded {
		if before[name].Rules != line.Rules && a.Line(name) == line.Rules {
			c.Defined(command.UserKind, name, line.Rules, false)
		}
	}
	for name := range before {
		if users[name] == nil && a.entry(name) == nil {
			c.Defined(command.UserKind, name, "", true)
		}
	}
	return a.replace(c, users), nil
}

// unlistedDefault returns the default user after ACL LOAD of a file that has no line for it. If that user was
// changed for the cluster, a missing line gives it neither a right nor a password that it lacks.
func (a *ACL) unlistedDefault(wasListed bool) *User {
	if !a.DefaultIsShared() {
		return a.byRequirePass()
	}
	u := a.first.user.Load().clone()
	if password := a.cfg.RequirePass.Get(); wasListed && password != "" && (u.NoPass || u.has([]byte(password))) {
		u.setPassword(password)
	}
	return u
}

// save writes the present users to the file.
func (a *ACL) save() error {
	var text strings.Builder
	saved := map[string]*User{}
	for _, u := range a.sorted() {
		text.WriteString(u.String() + "\n")
		saved[u.Name] = u
	}
	err := a.cfg.WriteACLFile([]byte(text.String()))
	if err != nil {
		return err
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	a.loaded = listingOf(saved)
	return nil
}
