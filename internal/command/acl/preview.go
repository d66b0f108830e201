package acl

import (
	"maps"
	"slices"
	"sync"

	"github.com/skeindb/skein/internal/command"
)

// vet asks Vet whether a command may replace some users. A nil user is deleted. c is nil if no command makes the change.
func (a *ACL) vet(c *command.Ctx, changed map[string]*User) error {
	_, ofDefault := changed[defaultUser]
	_, ofMasterUser := changed[a.cfg.MasterUser.Get()]
	concernsLogins := ofDefault || ofMasterUser || slices.ContainsFunc(slices.Collect(maps.Keys(changed)), isRole)
	if c == nil || a.Vet == nil || !concernsLogins {
		return nil
	}
	return a.Vet(c, func() *ACL { return a.preview(changed) })
}

// AfterRequirePass returns a copy of the users as they would be with that requirepass. It is only for reading.
func (a *ACL) AfterRequirePass(password string) *ACL {
	u := a.first.user.Load().clone()
	u.setPassword(password)
	return a.preview(map[string]*User{defaultUser: u})
}

func (a *ACL) preview(changed map[string]*User) *ACL {
	users := a.users()
	maps.Copy(users, changed)

	next := &ACL{cfg: a.cfg, table: a.table, accounts: new(sync.Map), first: &Account{name: defaultUser}}
	for _, u := range users {
		if u != nil {
			next.put(u)
		}
	}
	return next
}
