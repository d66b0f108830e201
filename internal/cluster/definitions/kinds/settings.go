package kinds

import (
	"fmt"
	"slices"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/cluster/definitions"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/acl"
)

// settings are the directives, with their values as CONFIG GET shows them.
func settings(n Node) *definitions.Kind {
	s := settingConfig{n}
	return &definitions.Kind{Name: command.SettingKind, Right: []string{"config", "set"}, Config: s, Scope: s.scope, Apply: s.apply,
		Present: func() (map[string]string, bool) { return n.Config.Values(), true }}
}

// settingConfig implements definitions.Config. A name may be that of a directive which only a later release has.
type settingConfig struct{ n Node }

func (s settingConfig) scope(name string) (scope definitions.Scope) {
	c := s.n.Config
	d := c.Directive(name)
	if d == nil || d.Name != name {
		return 0
	}
	for flag, set := range map[definitions.Scope]bool{
		definitions.Shared:      d.Shared(),
		definitions.PerNode:     d.Has(config.PerNode) && !d.Has(config.Protected),
		definitions.Secret:      d.Has(config.Sensitive),
		definitions.Synced:      c.SyncedName(d) != "",
		definitions.NotExported: !d.Portable(),
		definitions.Compared:    d.Has(config.Uniform),
		definitions.Unset:       d.Value() == d.Default() && len(c.Startup(d).Lines) == 0,
	} {
		if set {
			scope |= flag
		}
	}
	return scope
}

func (s settingConfig) apply(name string, e definitions.Entry) (text string, err error) {
	n := s.n
	if n.Catalog.Pending() {
		return "", definitions.ErrLater
	}
	before := s.Current(name)
	set := func() error { return n.Config.Set([]string{name, e.Text}, true) }
	if name == requirePass && n.Catalog.Has(command.UserKind, defaultUser) { // that user may have a later password
		err = n.ACL.KeepDefault(e.Text, set)
	} else {
		err = set()
	}
	n.Configured()
	now := s.Current(name)
	if now != before && before == s.Configured(name).Value && s.Protects(name, before) {
		n.warnOfPassword("directive", name)
	}
	return now.Text, err
}

func (s settingConfig) Current(name string) (v definitions.Value) {
	d := s.n.Config.Directive(name)
	if d == nil {
		return definitions.Value{Gone: true}
	}
	s.n.Config.Settled(func() { v.Text = d.Value() })
	return v
}

func (s settingConfig) Configured(name string) (files definitions.Configured) {
	d := s.n.Config.Directive(name)
	if d == nil {
		files.Gone = true
		return files
	}
	startup := s.n.Config.Startup(d)
	files.Text = startup.Value
	if d.Has(config.Immutable) { // only the server itself changes these
		files.Text = d.Value()
	}
	if len(startup.Lines) == 0 {
		return files
	}

	files.Lines[definitions.MainLines] = fingerprint("setting", startup.Lines...)
	if slices.Contains(passwords, name) {
		files.Lines[definitions.MainLines] = passwordLines(startup, definitions.Sum(startup.Value))
	}
	files.FromProcess = startup.FromProcess
	files.Lines060 = fingerprint060(fmt.Sprintln(len(startup.Lines), startup.Value))
	return files
}

// passwordLines returns the fingerprint of a password's lines if the last one has this SHA-256, which is all that a user keeps.
func passwordLines(startup config.Startup, hash string) string {
	return fingerprint(hash, startup.Lines[:len(startup.Lines)-1]...)
}

func (s settingConfig) ProcessLines(name string, v definitions.Value) []string {
	if !s.Protects(name, v) {
		return nil
	}
	startup := s.n.Config.Startup(s.n.Config.Directive(name))
	if !startup.FromProcess {
		return nil
	}
	return []string{passwordLines(startup, definitions.Sum(v.Text))}
}

func (s settingConfig) Reread() error              { return s.n.Config.Reread() }
func (s settingConfig) Names() []string            { return s.n.Config.StartupNames() }
func (settingConfig) Canonical(text string) string { return text }

// narrowest has the directives that guard access apart from passwords, each with the value that admits the fewest.
var narrowest = map[string]string{"protected-mode": "yes", "cluster-secret-also": "", "tls-auth-clients": "yes"}

func (settingConfig) GuardsAccess(name string) bool {
	_, listed := narrowest[name]
	return listed || slices.Contains(passwords, name)
}

func (s settingConfig) Narrower(name string, kept, other definitions.Value) definitions.Value {
	text, listed := narrowest[name]
	if (listed && other.Text == text) || (!listed && kept.Text == "") {
		return other
	}
	return kept
}

// passwords are the directives without which a port is open, or the node cannot log in to the others.
var passwords = []string{requirePass, "masterauth", "cluster-secret", "cluster-sentinel-password", "metrics-password", "metrics-token"}

func (settingConfig) Protects(name string, v definitions.Value) bool {
	return slices.Contains(passwords, name) && v.Text != ""
}

func (settingConfig) Show(name, text string) string {
	switch {
	case text == "":
		return `""`
	case config.IsSensitive(name):
		return "(secret)"
	}
	return text
}

func (s settingConfig) Twin(name string) (definitions.Twin, bool) {
	if name != requirePass {
		return definitions.Twin{}, false
	}
	follow := func(password string) string {
		return acl.WithPasswords(s.n.ACL.Line(defaultUser), s.n.ACL.UnlistedDefault(password))
	}
	return definitions.Twin{Kind: command.UserKind, Name: defaultUser, Follow: follow}, true
}
