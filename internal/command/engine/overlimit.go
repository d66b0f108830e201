package engine

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
)

// A connection beyond maxclients may log in, ask about the node and administer it. Any command that does an application's work
// gets the error of a full server, and ends the connection. This goes by commands and not by users, because applications often
// have all rights.

const errFull = "ERR max number of clients reached"

// limitedConn is a connection that may be beyond maxclients. Package netio describes its methods.
type limitedConn interface {
	OverLimit() (over, reserved bool)
	Reserve()
	Rejected()
}

// noteOverLimit marks a new session whose connection is beyond the limit.
func (s *Session) noteOverLimit() {
	if conn, ok := s.Client.Conn().(limitedConn); ok {
		if over, _ := conn.OverLimit(); over {
			s.Client.Special |= clients.SpecialOverLimit
		}
	}
}

// stoppedByLimit reports whether maxclients keeps the session from running a command. spec is nil for an unknown one.
func (s *Session) stoppedByLimit(spec *command.Spec) bool {
	if s.Client.Special&clients.SpecialOverLimit == 0 {
		return false
	}
	over, reserved := s.Client.Conn().(limitedConn).OverLimit()
	switch {
	case !over:
		s.Client.Special &^= clients.SpecialOverLimit
		return false
	case s.Client.Login.Peer && s.e.Peers.Granted(&s.Client): // it may be about to become a link, which is exempt
		return false
	case spec == nil:
		return !reserved
	case spec.Flags&(command.HealthCheck|command.SelectsDB) != 0: // with these, applications learn whether they are connected
		return !reserved
	}
	return !isAboutNode(spec)
}

// isAboutNode reports whether a command concerns only the node or the connection.
func isAboutNode(spec *command.Spec) bool {
	if spec.Flags&(command.Write|command.ReadOnly|command.Blocking) != 0 || spec.Proxy == command.Replicates {
		return false
	}
	g := spec.Group
	return g == command.Server || g == command.Cluster || g == command.Connection || spec.Flags&command.Admin != 0 || spec.Proxy == command.OnAnyNode
}

// reserveFor lets a session beyond the limit stay if it may run the command, and that is an administrator's.
func (s *Session) reserveFor(p *planned) {
	if s.Client.Special&clients.SpecialOverLimit == 0 || p.spec.Flags&command.Admin == 0 || !s.Permits(p.spec, p.argv) {
		return
	}
	conn := s.Client.Conn().(limitedConn)
	if over, _ := conn.OverLimit(); over {
		conn.Reserve()
	}
}

// rejectOverLimit ends a session whose command stoppedByLimit has refused.
func (s *Session) rejectOverLimit(spec *command.Spec) {
	s.Client.Conn().(limitedConn).Rejected()
	s.refuseVerbatim(spec, errFull)
	s.replies.closeAfterSending()
}
