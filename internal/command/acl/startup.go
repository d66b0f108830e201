package acl

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"sync"
)

// Listed is a user's line in the node's files.
type Listed struct {
	Words []string // after the name, as they are written
	Rules string   // what they mean, in the form of Lines
}

// startup is what the node's files say about users.
type startup struct {
	mu     sync.Mutex // a leaf, except for that of Config.Startup
	listed map[string]Listed

	// What listed was made from, so that unchanged users are not parsed again.
	aclFile     []byte
	configLines [][]string
}

func listingOf(users map[string]*User) map[string]Listed {
	listed := make(map[string]Listed, len(users))
	for name, u := range users {
		listed[name] = Listed{u.written, u.rules()}
	}
	return listed
}

// Reread updates StartupLine and StartupNames from the files on disk. It changes no user. Call Config.Reread first.
func (a *ACL) Reread() error {
	s := &a.startup
	s.mu.Lock()
	defer s.mu.Unlock()

	text, err := a.cfg.RereadACLFile()
	if err != nil {
		return err
	}
	lines := a.cfg.StartupUsers()
	if bytes.Equal(text, s.aclFile) && slices.EqualFunc(lines, s.configLines, slices.Equal) {
		return nil
	}

	allChannels := a.cfg.Startup(a.cfg.Directive("acl-pubsub-default")).Value == "allchannels"
	users, err := a.parseLines(lines, allChannels)
	if len(text) > 0 {
		users, err = a.parseFile(text, allChannels)
	}
	if err != nil {
		return err
	}
	s.listed, s.aclFile, s.configLines = listingOf(users), text, lines
	return nil
}

// StartupLine returns a user's line, as of Load or the last successful Reread.
func (a *ACL) StartupLine(name string) (line Listed, ok bool) {
	a.startup.mu.Lock()
	defer a.startup.mu.Unlock()
	line, ok = a.startup.listed[name]
	return line, ok
}

// StartupNames returns the users that have a StartupLine.
func (a *ACL) StartupNames() []string {
	a.startup.mu.Lock()
	defer a.startup.mu.Unlock()
	return slices.Collect(maps.Keys(a.startup.listed))
}

// UnlistedDefault returns the rules of a default user that has no line, given requirepass.
func (a *ACL) UnlistedDefault(password string) string { return a.defaultWith(password).rules() }

// matchesLine implements Config.UserMatches.
func (a *ACL) matchesLine(line []string) bool {
	u, err := parseUser(a.table, line, a.allChannels())
	return err == nil && Canonical(u.rules()) == Canonical(a.Line(u.Name))
}

// Canonical returns rules without the flag that the default user gains when it is written to a file and read again.
func Canonical(rules string) string { return strings.Replace(rules, " sanitize-payload ", " ", 1) }
