package acl

import (
	"strings"

	"github.com/skeindb/skein/internal/base/config"
)

// startup is what the node's files say about users. ACL.mu guards it.
type startup struct {
	rules map[string]string // of each user that had a line when the files were last read or written

	// The ACL file as NoteIfInFile last saw it.
	peeked      map[string]string
	peekedStamp config.FileStamp
}

func rulesOf(users map[string]*User) map[string]string {
	rules := make(map[string]string, len(users))
	for name, u := range users {
		rules[name] = u.rules()
	}
	return rules
}

// StartupLine returns the rules that a user would have after a restart, or "" if it would not exist.
// listed says that the user has a line. The default user exists without one.
func (a *ACL) StartupLine(name string) (rules string, listed bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	rules, listed = a.startup.rules[name]
	if !listed && name == defaultUser {
		rules = a.defaultWith(a.cfg.Startup(a.cfg.Directive("requirepass")).Value).rules()
	}
	return rules, listed
}

// StartupNames returns the users that have a line in the node's files.
func (a *ACL) StartupNames() (names []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for name := range a.startup.rules {
		names = append(names, name)
	}
	return names
}

// NoteIfInFile counts a user's line as read if the ACL file on disk now has these rules. The rules "" match a missing line.
func (a *ACL) NoteIfInFile(name, rules string) {
	if a.cfg.ACLFile.Get() == "" {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if stamp := a.cfg.ACLFileStamp(); stamp != a.startup.peekedStamp {
		a.startup.peeked, a.startup.peekedStamp = nil, stamp
		users, err := a.readFile()
		if err == nil {
			a.startup.peeked = rulesOf(users)
		}
	}
	switch onDisk := a.startup.peeked[name]; {
	case a.startup.peeked == nil, Canonical(onDisk) != Canonical(rules):
	case onDisk == "":
		delete(a.startup.rules, name)
	default:
		a.startup.rules[name] = onDisk
	}
}

// noteWritten records the user lines that the node has just written, each without its first word.
func (a *ACL) noteWritten(lines [][]string) {
	rules := map[string]string{}
	for _, line := range lines {
		u, err := parseUser(a.table, line, a.allChannels())
		if err == nil {
			rules[u.Name] = u.rules()
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.startup.rules = rules
}

// Canonical returns rules without the flag that the default user gains when it is written to a file and read again.
func Canonical(rules string) string { return strings.Replace(rules, " sanitize-payload ", " ", 1) }
