package acl

import (
	"maps"
	"slices"

	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/rights"
)

// Standing is what a node tells another about the login of a client. The values are sent as they are.
type Standing byte

const (
	Member Standing = 'm' // it has logged in, or was connected before its user got a password
	Guest  Standing = 'g' // its node has asked for no password, and still would not
	Former Standing = 'o' // it logged in before its user was disabled; as in Redis, it keeps its rights
)

// StandingOf returns the standing of a session's client.
func StandingOf(cl *clients.Client) Standing {
	if acc, ok := cl.Account().(*Account); ok {
		if u := acc.user.Load(); !u.On {
			return Former
		} else if u.NoPass && !cl.Login.Proved {
			return Guest
		}
	}
	return Member
}

// Admits reports whether a client of another node may act here as a user, who may be nil.
func Admits(user rights.Account, standing Standing) bool {
	acc, ok := user.(*Account)
	return ok && (standing == Former || acc.user.Load().On && (standing != Guest || acc.user.Load().NoPass))
}

// Find is ByName, but also returns a disabled user.
func (a *ACL) Find(name string) rights.Account {
	if acc := a.account(name); acc != nil {
		return acc
	}
	return nil
}

// Names returns the names of all users and roles.
func (a *ACL) Names() []string { return slices.Collect(maps.Keys(a.users())) }
