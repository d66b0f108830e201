package proxy

import (
	"time"

	"github.com/skeindb/skein/internal/command"
)

// A link has the rights of a user because the forwarding node vouches for its client. That node cannot vouch
// for a guest: a client that it has let in without checking a password, and would let in again. An owner
// at which the user has a password declines the commands of guests.

const (
	errNoAuth  = "NOAUTH Authentication required."
	codeNoAuth = "NOAUTH"

	// guestPatience is how long such a command is tried again. While a password is being set on all nodes, this
	// one gets it within that time, and its connected clients then stay logged in, as on one server.
	guestPatience = time.Second
)

func (c *Client) isGuest() bool { return !c.Proved() && c.p.o.ACL.NoPassword(c.User()) }

// lockedOut reports whether an owner has declined a guest's call for good.
func (c *Client) lockedOut(one *call) bool {
	code, _ := one.refusal()
	return code == codeNoAuth && !c.troubled.IsZero() && time.Since(c.troubled) > min(guestPatience, c.p.timeout()/2)
}

// admits reports whether the link's client may use this node. It may always withdraw a blocked command.
func (o *owner) admits(spec *command.Spec, argv [][]byte) bool {
	return !o.guest || o.p.o.ACL.NoPassword(o.user) || spec == o.forward && len(argv) > 2 && command.Word(argv[2], "unblock")
}

// trial returns a request that changes nothing, and fails where the user may not run r.
func (p *Proxy) trial(r request) request {
	trial := p.request("cluster", "forward", "slots")
	trial.argv = append(trial.argv, r.argv...)
	return trial
}

// lacksRight returns the error reply if the link's user may not run a command, or "".
func (o *owner) lacksRight(argv [][]byte) string {
	spec := o.p.o.Engine.Table.Written(argv)
	if spec == nil || !spec.ArityOK(len(argv)) || o.s.Permits(spec, argv) {
		return ""
	}
	return "NOPERM User " + o.user + " has no permissions to run the '" + spec.Full + "' command"
}

// warnOfLogin logs, at most once a minute, that a node has refused the login of a link.
func (p *Proxy) warnOfLogin(key linkKey, err error) {
	last, now := p.warnedAt.Load(), p.o.Engine.Elapsed()
	if (last == 0 || now-last > time.Minute.Milliseconds()) && p.warnedAt.CompareAndSwap(last, now) {
		p.o.Engine.Log.Warn("The proxy port cannot log in to a node, so commands for it fail. The user must exist there, "+
			"and the nodes need a cluster-secret or a masteruser that may do everything", "node", key.node, "user", key.user, "err", err)
	}
}
