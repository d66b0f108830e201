package kinds

import (
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/cluster/definitions"
	"github.com/skeindb/skein/internal/command"
)

// settings are the directives, with their values as CONFIG GET shows them.
func settings(n Node) *definitions.Kind {
	c := n.Config
	configured := c.Values()
	return &definitions.Kind{Name: command.SettingKind, Right: []string{"config", "set"},
		Present: func() (map[string]string, bool) { return c.Values(), true },
		Scope: func(name string) (scope definitions.Scope) {
			d := c.Directive(name)
			if d == nil || d.Name != name {
				return 0
			}
			for flag, set := range map[definitions.Scope]bool{
				definitions.Shared:      d.Shared(),
				definitions.Secret:      d.Has(config.Sensitive),
				definitions.Synced:      c.SyncedName(d) != "",
				definitions.NotExported: !d.Portable(),
				definitions.Compared:    d.Has(config.Uniform),
				definitions.Unset:       d.Value() == d.Default(),
			} {
				if set {
					scope |= flag
				}
			}
			return scope
		},
		Apply: func(name string, e definitions.Entry) (string, error) {
			if n.Catalog.Pending() {
				return "", definitions.ErrLater
			}
			err := c.Set([]string{name, e.Text}, true)
			n.Configured()
			if own := configured[name]; err == nil && c.Directive(name).Has(config.Sensitive) && own != "" && own != e.Text {
				delete(configured, name)
				n.warnOfPassword("directive", name)
			}
			return c.Directive(name).Value(), err
		},
	}
}
