package acl

import (
	"slices"
	"strings"
)

// Narrower combines two versions of a user, in the form of Lines, into one that allows nothing that kept forbids.
// Of the switch, the passwords and the rights, it takes each from other if it is narrower there. So versions
// that have no password in common keep those of kept, and nobody is locked out by a guess.
func (a *ACL) Narrower(kept, other string) string {
	u, err := a.parseRules("", kept)
	if err != nil {
		return kept
	}
	o, err := a.parseRules("", other)
	if err != nil {
		return kept
	}

	u.On = u.On && o.On

	common := slices.DeleteFunc(slices.Clone(o.passwords), func(h string) bool { return !u.NoPass && !slices.Contains(u.passwords, h) })
	if !o.NoPass && (len(common) > 0 || len(o.passwords) == 0) {
		u.NoPass, u.passwords = false, common
	}

	if all(o.allRights(), func(r *Rights) bool { return slices.ContainsFunc(u.allRights(), r.within) }) {
		u.own, u.selectors = o.own, o.selectors
	}
	if subset(o.roles, u.roles) {
		u.roles = o.roles
	}
	return u.rules()
}

func (u *User) allRights() []*Rights { return append([]*Rights{u.own}, u.selectors...) }

// within reports whether wide allows everything that r does. It may say no for patterns that are hard to compare.
func (r *Rights) within(wide *Rights) bool {
	for _, s := range r.table.All() {
		if wide.may(s.ID) {
			continue
		}
		harmlessOnlyHere := slices.Contains(r.harmless, s.ID) && !slices.Contains(wide.harmless, s.ID)
		if r.may(s.ID) || harmlessOnlyHere || !subset(r.firstArgs[s.ID], wide.firstArgs[s.ID]) {
			return false
		}
	}

	keys := all(r.keys, func(p keyPattern) bool { return slices.ContainsFunc(wide.keys, p.within) })
	channels := wide.allChannels() || subset(r.channels, wide.channels)
	databases := wide.allDBs || (!r.allDBs && subset(r.dbs, wide.dbs))
	return keys && channels && databases
}

func (p keyPattern) within(wide keyPattern) bool {
	matches := wide.text == "*" || wide.text == p.text || (wide.head != "" && strings.HasPrefix(p.text, wide.head))
	return matches && wide.use&p.use == p.use
}

func all[T any](list []T, holds func(T) bool) bool {
	return !slices.ContainsFunc(list, func(x T) bool { return !holds(x) })
}

func subset[T comparable](part, whole []T) bool {
	return all(part, func(x T) bool { return slices.Contains(whole, x) })
}
