package engine

import "github.com/skeindb/skein/internal/command"

// Other nodes of the cluster log in with AUTH and one of two reserved names, and Hooks.Peers checks the
// login. It either gives the session a user, or makes it an internal connection. That has no ACL user.
// Redis lets it run every command; here it may run only those that nodes need from each other.

// The reserved names. No ACL user can have them, because they contain a space.
const (
	InternalUser = "internal connection" // with Redis's internal secret
	NodeUser     = "node login"          // with the messages of Skein's own login
)

// How CLIENT LIST and ACL LOG show them: as one word. The first is Redis's name for a client without a user.
const (
	InternalUserShown = "(superuser)"
	NodeUserShown     = "(node)"
)

const errInternalStandalone = "ERR Cannot authenticate as an internal connection on non-cluster instances"

// logInPeer runs AUTH for a reserved name.
func (x *executor) logInPeer(c *command.Ctx) {
	switch {
	case x.e.Peers == nil && string(c.Arg(1)) == NodeUser:
		c.Error(errWrongPass)
		return
	case x.e.Peers == nil:
		c.Error(errInternalStandalone)
		return
	case x.multi.inAtomicUnit: // the rest of the transaction was admitted with a user's rights
		c.Error(errNoMultiCmd)
		return
	case string(c.Arg(1)) == NodeUser:
		x.e.Peers.LogInNode(c, c.Arg(2))
	default:
		x.e.Peers.LogInInternal(c, c.Arg(2))
	}
	x.login.peer = true
	x.SetTool()
}

// logOutPeer tells Hooks.Peers that what it knows about the session's login is over.
func (s *Session) logOutPeer() {
	if s.login.peer {
		s.login.peer = false
		s.e.Peers.LoggedOut(s)
	}
}

type internalLogin struct {
	allows func(*command.Spec) bool
	caller *Caller // may be nil
}

// LogInInternal makes the session an internal connection, which may run the commands that allows selects.
func (s *Session) LogInInternal(allows func(*command.Spec) bool) {
	s.setLogin(InternalUserShown, nil, specialInternal)
	s.login.internal = &internalLogin{allows: allows}
	if conn, ok := s.conn.(interface{ Exempt() }); ok { // from maxclients
		conn.Exempt()
	}
}

// RefuseLogin counts a failed login of another node, and records it in ACL LOG.
func (x *executor) RefuseLogin(user string) {
	x.e.Stats.DeniedAuth.Add(1)
	x.denied("auth", "AUTH", user)
}

// IsInternal reports whether the session is an internal connection. Only the session's goroutine calls it.
func (cl *Client) IsInternal() bool { return cl.special&specialInternal != 0 }

// NeverLoggedIn reports whether the client must log in and has never done so. Any goroutine may call it.
func (cl *Client) NeverLoggedIn() bool { return cl.login.awaited.Load() }

// gateInternal returns the error for a command that an internal connection may not run, or "".
func (x *executor) gateInternal(spec *command.Spec) string {
	if spec.Flags&command.NoAuth != 0 || spec.Flags&command.HealthCheck != 0 || x.login.internal.allows(spec) {
		return ""
	}
	x.e.Stats.DeniedCommand.Add(1)
	x.denied(LackCommand.String(), spec.Full, InternalUserShown)
	return "NOPERM An internal connection has no permissions to run the '" + spec.Full + "' command"
}
