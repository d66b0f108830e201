package kinds

import (
	"errors"
	"slices"

	"github.com/skeindb/skein/internal/cluster/definitions"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/acl"
)

// users are the ACL users, with their rules as text.
func users(n Node) *definitions.Kind {
	configured := n.ACL.Lines()
	return &definitions.Kind{Name: command.UserKind, Right: []string{"acl", "setuser"},
		Present: func() (map[string]string, bool) { return n.ACL.Lines(), true },
		Scope: func(name string) definitions.Scope {
			scope := definitions.Shared | definitions.Synced | definitions.Compared | definitions.Secret
			if name == "default" || name == n.Config.MasterUser.Get() { // another cluster's nodes have their own logins
				scope |= definitions.NotExported
			}
			return scope
		},
		Apply: func(name string, e definitions.Entry) (string, error) {
			now, err := n.ACL.SetLine(n.Engine, name, e.Text, e.Gone, n.Catalog.Pending)
			if errors.Is(err, acl.ErrLater) {
				return "", definitions.ErrLater
			}
			if own := acl.Passwords(configured[name]); err == nil && len(own) > 0 && !slices.Equal(own, acl.Passwords(now)) {
				delete(configured, name)
				n.warnOfPassword("user", name)
			}
			return now, err
		},
	}
}
