package kinds

import (
	"errors"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/cluster/definitions"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/acl"
)

var _ acl.Catalog = definitions.Commands{}

// users are the ACL users, with their rules as text.
func users(n Node) *definitions.Kind {
	u := userConfig{n}
	n.ACL.DefaultIsShared = func() bool { return n.Catalog.Shares(command.UserKind, defaultUser) }
	return &definitions.Kind{Name: command.UserKind, Right: []string{"acl", "setuser"}, Config: u, Scope: u.scope, Apply: u.apply,
		Present: func() (map[string]string, bool) { return n.ACL.Lines(), true },
		Split: &definitions.Split{
			Name:          defaultUser,
			PasswordsKind: command.PasswordsKind,
			RulesKind:     acl.RulesKind,
			AnyPassword:   acl.AnyPassword,
			Passwords:     func(v definitions.Value) []string { return acl.PasswordWords(v.Text) },
			WithPasswords: func(v, from definitions.Value) definitions.Value {
				return userValue(acl.WithPasswords(v.Text, from.Text))
			},
			WithNewestPassword: func(v definitions.Value) definitions.Value { return userValue(acl.WithNewestPassword(v.Text)) },
		}}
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

func (u userConfig) Reread() error {
	err := u.n.Config.Reread()
	if u.n.ACL.Reread() != nil { // its error may quote a line
		err = errors.Join(err, errors.New("the ACL file is missing or unreadable, or a user line is invalid"))
	}
	return err
}

func (u userConfig) Configured(name string) definitions.Configured {
	line, listed := u.n.ACL.StartupLine(name)
	files := definitions.Configured{Value: userValue(line.Rules)}
	if listed {
		files.Lines[definitions.MainLines] = fingerprint("user", line.Words...)
		files.Lines060 = fingerprint060(line.Rules)
	}
	if name != defaultUser {
		return files
	}

	password := settingConfig(u).Configured(requirePass)
	files.Lines[definitions.TwinLines] = password.Lines[definitions.MainLines]
	files.ByTwin = userValue(u.n.ACL.UnlistedDefault(password.Text))
	files.FromProcess = password.FromProcess
	if password.Lines060 != "" {
		files.Lines060 += "/" + password.Lines060
	}

	if !listed {
		files.Value = files.ByTwin
		return files
	}
	passwords, rules := acl.SplitPasswords(line.Words)
	files.Lines[definitions.MainLines] = fingerprint("rules", rules...)
	files.Lines[definitions.PasswordWords] = fingerprint("passwords", passwords...)
	return files
}

func (u userConfig) ProcessLines(name string, v definitions.Value) (fingerprints []string) {
	startup := u.n.Config.Startup(u.n.Config.Directive(requirePass))
	if name != defaultUser || !startup.FromProcess {
		return nil
	}
	for _, hash := range acl.Passwords(v.Text) {
		fingerprints = append(fingerprints, passwordLines(startup, strings.TrimPrefix(hash, "#")))
	}
	return fingerprints
}

func (u userConfig) Narrower(_ string, kept, other definitions.Value) definitions.Value {
	if kept.Gone || other.Gone {
		return definitions.Value{Gone: true}
	}
	return userValue(u.n.ACL.Narrower(kept.Text, other.Text))
}

func (u userConfig) Names() []string            { return append(u.n.ACL.StartupNames(), defaultUser) }
func (userConfig) GuardsAccess(string) bool     { return true }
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
