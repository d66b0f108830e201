package clients

import (
	"iter"
	"maps"
)

// Usage is what one or more clients have used of a node.
type Usage struct {
	Connections       int64 // that are open, and have a place among maxclients
	Commands, Nanos   int64
	BytesIn, BytesOut int64
}

// Plus returns the sum of u and sign times v.
func (u Usage) Plus(sign int64, v Usage) Usage {
	return Usage{u.Connections + sign*v.Connections, u.Commands + sign*v.Commands, u.Nanos + sign*v.Nanos,
		u.BytesIn + sign*v.BytesIn, u.BytesOut + sign*v.BytesOut}
}

// Usage returns the client's present user, and all that the connection has used under any user. ok is false for another node's
// own connections. One on which it forwards commands counts for their user, but not as a connection. Any goroutine may call it.
func (cl *Client) Usage() (user string, u Usage, ok bool) {
	if cl.BelongsToNode() {
		return "", u, false
	}
	u.Commands, u.Nanos = cl.Shown.Ran.Load(), cl.Shown.RunTime.Load()
	limited, ok := cl.conn.(interface{ Counted() bool })
	if hasPlace := !ok || limited.Counted(); hasPlace && !cl.Rule().Shared && !cl.Forwarded() {
		u.Connections = 1
	}
	if t, ok := cl.conn.(interface{ Traffic() (in, out int64) }); ok {
		u.BytesIn, u.BytesOut = t.Traffic()
	}
	user, _ = cl.Access()
	return user, u, true
}

const (
	// MostUsers is the number of users that Accounts tells apart.
	MostUsers = 100
	// OtherUsers stands for all further ones. No user has this name, since it contains a space.
	OtherUsers = "other users"
)

// Accounts adds up the Usage of each user. It costs a command nothing, because it only has what the open connections do not
// show: the usage of those that have closed, and corrections for those that have changed their user. The zero value is ready.
// The caller serializes all calls, and the changes of users with them.
type Accounts struct{ past map[string]Usage }

// Leave must precede the end of a client, and each change of its user or kind.
func (a *Accounts) Leave(cl *Client) { a.book(cl, +1) }

// Enter must follow such a change, so that the new user does not get what the old one has used.
func (a *Accounts) Enter(cl *Client) { a.book(cl, -1) }

func (a *Accounts) book(cl *Client, sign int64) {
	if user, u, ok := cl.Usage(); ok {
		u.Connections = 0
		name := a.nameOf(user)
		a.past[name] = a.past[name].Plus(sign, u)
	}
}

// nameOf returns the account of a user, which stays the same until Reset.
func (a *Accounts) nameOf(user string) string {
	if a.past == nil {
		a.past = map[string]Usage{}
	}
	if _, known := a.past[user]; !known {
		if len(a.past) >= MostUsers {
			return OtherUsers
		}
		a.past[user] = Usage{}
	}
	return user
}

// Sum returns the usage by user. open yields the clients that have not left.
func (a *Accounts) Sum(open iter.Seq[*Client]) map[string]Usage {
	sum := make(map[string]Usage, len(a.past))
	maps.Copy(sum, a.past)
	for cl := range open {
		if user, u, ok := cl.Usage(); ok {
			name := a.nameOf(user)
			sum[name] = sum[name].Plus(1, u)
		}
	}
	return sum
}

// Reset zeroes all counters, and forgets the users without connections.
func (a *Accounts) Reset(open iter.Seq[*Client]) {
	clear(a.past)
	for cl := range open {
		a.Enter(cl)
	}
}
