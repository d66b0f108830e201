package engine

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/admit"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/rights"
)

// Other nodes of the cluster log in with AUTH and one of two reserved names, and Hooks.Peers checks the
// login. It either gives the session a user, or makes it an internal connection. That has no ACL user.
// Redis lets it run every command; here it may run only those that nodes need from each other.

// How CLIENT LIST and ACL LOG show them: as one word. The first is Redis's name for a client without a user.
const (
	InternalUserShown = "(superuser)"
	NodeUserShown     = "(node)"
)

const errInternalStandalone = "ERR Cannot authenticate as an internal connection on non-cluster instances"

// logInPeer runs AUTH for a reserved name.
func (s *Session) logInPeer(c *command.Ctx) {
	switch {
	case s.e.Peers == nil && string(c.Arg(1)) == clients.NodeUser:
		c.Error(errWrongPass)
		return
	case s.e.Peers == nil:
		c.Error(errInternalStandalone)
		return
	case s.effects.InUnit(): // the rest of the transaction was admitted with a user's rights
		c.Error(admit.ErrNoMultiCmd)
		return
	case string(c.Arg(1)) == clients.NodeUser:
		s.e.Peers.LogInNode(c, c.Arg(2))
	default:
		s.e.Peers.LogInInternal(c, c.Arg(2))
	}
	s.Client.Login.Peer = true
	s.Client.SetTool()
}

// logOutPeer tells Hooks.Peers that what it knows about the session's login is over.
func (s *Session) logOutPeer() {
	if s.Client.Login.Peer {
		s.Client.Login.Peer = false
		abandoned := s.e.Peers.LoggedOut(&s.Client)
		if abandoned {
			s.RefuseLogin(NodeUserShown)
		}
	}
}

// LogInInternal makes the session an internal connection, which may run the commands that allows selects.
func (s *Session) LogInInternal(allows func(*command.Spec) bool) {
	if allows == nil {
		panic("engine: an internal login without a filter would have all rights")
	}
	s.setLogin(InternalUserShown, nil, allows)
	if conn, ok := s.Client.Conn().(interface{ Exempt() }); ok { // from maxclients
		conn.Exempt()
	}
}

// RefuseLogin counts a failed login of another node, and records it in ACL LOG.
func (s *Session) RefuseLogin(user string) {
	s.e.Stats.DeniedAuth.Add(1)
	s.denied("auth", "AUTH", user)
}

// gateInternal returns the error for a command that an internal connection may not run, or "".
func (s *Session) gateInternal(spec *command.Spec) string {
	if s.Client.InternalMayRun(spec) {
		return ""
	}
	s.e.Stats.DeniedCommand.Add(1)
	s.denied(rights.LackCommand.String(), spec.Full, InternalUserShown)
	return "NOPERM An internal connection has no permissions to run the '" + spec.Full + "' command"
}
