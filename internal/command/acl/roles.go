package acl

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/command"
)

// A role (Valkey 9.2) is a named set of rights. A user may do what its own rights, a selector or any of its roles allows.
//
// A role is kept as a User whose name has config.RolePrefix. So files, the catalog of a cluster and backups treat both alike.
// Nobody can log in under such a name (ACL.account).
//
// Commands and files must not name a missing role. But the catalog may bring a user before its role, or after another node
// has deleted that. A missing role then allows nothing.

// Error texts of Valkey.
var errNoRole = errors.New("The specified ACL role does not exist")

func isRole(name string) bool { return strings.HasPrefix(name, config.RolePrefix) }

func checkRoleName(name string) error {
	switch {
	case name == "":
		return errors.New("Role names can't be empty")
	case strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' }):
		return errors.New("Role names can only contain printable ASCII characters")
	case strings.Contains(name, ","):
		return errors.New("Role names can't contain commas")
	}
	return nil
}

// applyToRole is User.apply for a role, which has no switch, no passwords and no roles.
func (u *User) applyToRole(rule string, allChannels bool) error {
	switch {
	case strings.EqualFold(rule, "clearselectors"):
		u.selectors = nil
		return nil
	case strings.HasPrefix(rule, "("):
		return u.addSelector(strings.TrimSuffix(rule[1:], ")"), allChannels)
	}
	return u.own.apply(rule)
}

// setRoles applies the rule role=list.
func (u *User) setRoles(list string) error {
	u.roles = nil
	for name := range strings.SplitSeq(list, ",") {
		if checkRoleName(name) != nil {
			return errRule
		}
		if !slices.Contains(u.roles, name) {
			u.roles = append(u.roles, name)
		}
	}
	return nil
}

// lacksRole reports whether u names a role that is not among all.
func (u *User) lacksRole(all map[string]*User) bool {
	return slices.ContainsFunc(u.roles, func(name string) bool { return all[config.RolePrefix+name] == nil })
}

// checkRoles returns an error if a user of a file names a role that the file lacks.
func checkRoles(all map[string]*User) error {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if u := all[name]; u.lacksRole(all) {
			return &ruleError{u.Name, "role=" + strings.Join(u.roles, ","), errNoRole}
		}
	}
	return nil
}

// resolved returns a copy of u that has the present rights of its roles.
func (a *ACL) resolved(u *User) *User {
	with := *u
	with.further = slices.Clone(u.selectors)
	for _, name := range u.roles {
		if role := a.entry(config.RolePrefix + name); role != nil {
			with.further = append(with.further, role.user.Load().allRights()...)
		}
	}
	return &with
}

// members returns the users that have a role, in the order of their names.
func (a *ACL) members(role string) []*User {
	name := strings.TrimPrefix(role, config.RolePrefix)
	return slices.DeleteFunc(a.byName(), func(u *User) bool { return !slices.Contains(u.roles, name) })
}

// refresh passes a change of a role on to its members. It does nothing for a user. The caller holds mu.
func (a *ACL) refresh(name string) {
	if !isRole(name) {
		return
	}
	for _, u := range a.members(name) {
		a.put(u)
	}
}

// rolesToSave returns the roles in the order of their names, with an empty one for each that a user has but the node lacks.
// Without those, the file could not be loaded.
func (a *ACL) rolesToSave() (roles []*User) {
	all := a.users()
	for _, u := range a.byName() {
		for _, name := range u.roles {
			name = config.RolePrefix + name
			if all[name] == nil {
				all[name] = newUser(a.table, name, false)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if isRole(name) {
			roles = append(roles, all[name])
		}
	}
	return roles
}

func (a *ACL) roleNames(c *command.Ctx) {
	names := slices.DeleteFunc(a.Names(), func(name string) bool { return !isRole(name) })
	slices.Sort(names)
	c.Array(len(names))
	for _, name := range names {
		c.BulkString(strings.TrimPrefix(name, config.RolePrefix))
	}
}

func (a *ACL) getRole(c *command.Ctx) {
	acc := a.entry(config.RolePrefix + string(c.Arg(2)))
	if acc == nil {
		c.Null()
		return
	}

	c.Map(6)
	replyAllRights(c, acc.user.Load(), true)
	members := a.members(acc.name)
	c.BulkString("users")
	c.Array(len(members))
	for _, u := range members {
		c.BulkString(u.Name)
	}
}

// setRole runs ACL SETROLE. It applies all rules or none of them.
func (a *ACL) setRole(c *command.Ctx) {
	name := string(c.Arg(2))
	if err := checkRoleName(name); err != nil {
		c.Error("ERR " + err.Error())
		return
	}
	a.applyArguments(c, config.RolePrefix+name, "SETROLE", "selector definition")
}

// delRole runs ACL DELROLE. It deletes none if one is in use.
func (a *ACL) delRole(c *command.Ctx) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, name := range c.Argv[2:] {
		if role := config.RolePrefix + string(name); a.entry(role) != nil && len(a.members(role)) > 0 {
			c.Error(fmt.Sprintf("ERR Role '%s' is assigned to one or more users. Remove it from them first.", name))
			return
		}
	}

	n := int64(0)
	for _, name := range c.Argv[2:] {
		if a.remove(c, config.RolePrefix+string(name)) != nil {
			n++
		}
	}
	a.recount()
	c.Int(n)
}
