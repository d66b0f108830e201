package acl

import (
	"errors"
	"fmt"
	"strings"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/command"
)

// The ACL file (aclfile) has a line for each user, in the form of a configuration file, but
// nothing else: no comments, and quotes are ordinary characters. If it does not mention the
// default user, that user's password is requirepass; redis-server then lets everybody in.

const (
	errNoFile  = "ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL SETUSER command and then issue a CONFIG REWRITE (assuming you have a Redis configuration file set) in order to store users in the Redis configuration."
	errNoSave  = "ERR There was an error trying to save the ACLs. Please check the server logs for more information"
	unchanged  = "WARNING: ACL errors detected, no change to the previously active ACL rules was performed"
	errKeyword = "should start with user keyword followed by the username"
)

// readFile returns the users in the file. The error names every wrong line.
func (a *ACL) readFile() (map[string]*User, error) {
	path := a.cfg.Path(a.cfg.ACLFile.Get())
	text, err := a.cfg.ReadACLFile()
	if err != nil {
		return nil, fmt.Errorf("Error loading ACLs, opening file '%s': %s", path, config.Strerror(err))
	}
	users := map[string]*User{}
	var faults []string
	n := 0
	for line := range strings.Lines(string(text)) {
		n++
		words := splitLine(line)
		if len(words) == 0 {
			continue
		}
		fault := func(sep, why string) {
			faults = append(faults, fmt.Sprintf("%s:%d%s %s.", path, n, sep, strings.TrimSuffix(why, ".")))
		}
		switch {
		case len(words) < 2 || words[0] != "user":
			fault("", errKeyword)
		case users[words[1]] != nil:
			faults = append(faults, fmt.Sprintf("WARNING: Duplicate user '%s' found on line %d.", words[1], n))
		default:
			u, err := parseUser(a.table, words[1:], a.allChannels())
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
	if faults != nil {
		return nil, errors.New(strings.Join(append(faults, unchanged), " "))
	}
	if users[defaultUser] == nil {
		users[defaultUser] = a.byRequirePass()
	}
	return users, nil
}

// load reads the file again and returns the accounts that no longer exist. After an error
// nothing has changed.
func (a *ACL) load(c *command.Ctx) (gone []*Account, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	users, err := a.readFile()
	if err != nil {
		return nil, err
	}
	return a.replace(c, users), nil
}

// save writes the present users to the file.
func (a *ACL) save() error {
	var text strings.Builder
	for _, u := range a.sorted() {
		text.WriteString(u.String() + "\n")
	}
	return a.cfg.WriteACLFile([]byte(text.String()))
}
