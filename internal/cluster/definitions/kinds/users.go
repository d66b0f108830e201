package kinds

import (
	"errors"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/cluster/definitions"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/acl"
)

// users are the ACL users, with their rules as text.
func users(n Node) *definitions.Kind {
	u := userConfig{n}
	n.ACL.DefaultIsShared = func() bool { return n.Catalog.Shares(command.UserKind, defaultUser) }
	return &definitions.Kind{Name: command.UserKind, Right: []string{"acl", "setuser"}, Config: u, Scope: u.scope, Apply: u.apply,
		Present: func() (map[string]string, bool) { return n.ACL.Lines(), true }}
}

// userConfig implements definitions.Config.
type userConfig struct{ n Node }

func (u userConfig) scope(name string) definitions.Scope {
	scope := definitions.Shared | definitions.Synced | definitions.Compared | definitions.Secret
	if name == defaultUser || name == u.n.Config.MasterUser.Get() { // another cluster's nodes have their own logins
		scope |= definitions.NotExported
	}
	return scope
}

func (u userConfig) apply(name string, e definitions.Entry) (string, error) {
	n := u.n
	before := acl.Passwords(n.ACL.Line(name))
	now, err := n.ACL.SetLine(n.Engine, name, e.Text, e.Gone, n.Catalog.Pending)
	if errors.Is(err, acl.ErrLater) {
		return "", definitions.ErrLater
	}
	replaced := err == nil && len(before) > 0 && !slices.Equal(before, acl.Passwords(now))
	if replaced && slices.Equal(before, acl.Passwords(u.Configured(name).Text)) {
		n.warnOfPassword("user", name)
	}
	return now, err
}

func userValue(rules string) definitions.Value {
	return definitions.Value{Text: rules, Gone: rules == ""}
}

func (u userConfig) Current(name string) definitions.Value { return userValue(u.n.ACL.Line(name)) }

// Configured counts requirepass among the lines of the default user, after a slash.
func (u userConfig) Configured(name string) definitions.Configured {
	rules, listed := u.n.ACL.StartupLine(name)
	files := definitions.Configured{Value: userValue(rules)}
	if listed {
		files.Lines = fingerprint(rules)
	}
	if name == defaultUser && u.password().Lines != "" {
		files.Lines += "/" + u.password().Lines
	}
	return files
}

func (u userConfig) password() definitions.Configured {
	return settingConfig(u).Configured(requirePass)
}

// AfterEdit does not go back to a user line that is unchanged. If only requirepass was edited, only the password changes.
func (u userConfig) AfterEdit(name string, stored definitions.Value, linesBefore string) definitions.Value {
	files := u.Configured(name)
	before, _, _ := strings.Cut(linesBefore, "/")
	now, _, _ := strings.Cut(files.Lines, "/")
	switch password := u.password(); {
	case now == "" || now != before:
		return files.Value
	case password.Lines == "":
		return stored
	default:
		return userValue(acl.WithPassword(stored.Text, password.Text))
	}
}

func (u userConfig) Names() []string { return u.n.ACL.StartupNames() }
func (u userConfig) NoteIfInFiles(name string, v definitions.Value) {
	u.n.ACL.NoteIfInFile(name, v.Text)
}
func (userConfig) Canonical(text string) string { return acl.Canonical(text) }
func (userConfig) Show(_, text string) string   { return acl.WithoutHashes(text) }

func (userConfig) Protects(name string, v definitions.Value) bool {
	return name == defaultUser && acl.NeedsLogin(v.Text)
}

func (userConfig) Twin(name string) (definitions.Twin, bool) {
	if name != defaultUser {
		return definitions.Twin{}, false
	}
	return definitions.Twin{Kind: command.SettingKind, Name: requirePass}, true
}
