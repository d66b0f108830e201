package acl

import (
	"errors"
	"strings"

	"github.com/skeindb/skein/internal/command/engine"
)

// What the nodes of a cluster tell each other about users (package shared).

// Lines returns the rules of all users by name, in the form that String puts after the
// name.
func (a *ACL) Lines() map[string]string {
	a.mu.Lock()
	defer a.mu.Unlock()
	lines := map[string]string{}
	for name, acc := range a.accounts.Range {
		acc := acc.(*Account)
		if u := acc.user.Load(); acc.shown != u { // Lines is called every second
			acc.shown, acc.line = u, u.rules()
		}
		lines[name.(string)] = acc.line
	}
	return lines
}

// SetLine gives a user the rules in the form of Lines, or deletes the user if gone is set,
// and returns the rules that the user then has. It disconnects clients that may no longer
// be served.
func (a *ACL) SetLine(e *engine.Engine, name, rules string, gone bool) (now string, err error) {
	var u *User
	if gone && name == defaultUser {
		return "", errors.New("the default user cannot be removed")
	}
	if !gone {
		if u, err = parseUser(a.table, append([]string{name}, splitLine(rules)...), false); err != nil {
			return "", err
		}
		if !strings.Contains(" "+rules+" ", "sanitize-payload ") {
			u.sanitize = "" // the first default user does not have this word
		}
	}
	a.mu.Lock()
	var left []*Account
	if !gone {
		a.put(u)
	} else if acc := a.drop(name); acc != nil {
		left = append(left, acc)
	}
	a.changed()
	a.mu.Unlock()
	settle(e, nil, left)
	if gone {
		return "", nil
	}
	return u.rules(), nil
}
