package engine

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
)

// A connection beyond maxclients may log in, ask about the node and administer it. Any command that does an application's work
// gets the error of a full server, and ends the connection. This goes by commands and not by users, because applications often
// have all rights. A health check gets that error only if the node has no other for it, such as BUSY.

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

// stoppedAtOnce is stoppedByLimit, except for the health check of a client that has logged in. Its handler calls failsForLimit.
func (s *Session) stoppedAtOnce(spec *command.Spec) bool {
	return s.stoppedByLimit(spec) && (spec == nil || spec.Flags&command.HealthCheck == 0 || s.Client.Special&clients.SpecialAuth != 0)
}

// failsForLimit ends a session whose running command maxclients forbids, and reports whether it has.
func (s *Session) failsForLimit(c *command.Ctx) bool {
	if !s.stoppedByLimit(c.Spec) {
		return false
	}
	s.Client.Conn().(limitedConn).Rejected()
	c.Error(errFull)
	s.CloseAfterReply()
	return true
}

// isAboutNode reports whether a command concerns only the node or the connection.
func isAboutNode(spec *command.Spec) bool {
	if spec.Flags&(command.Write|command.ReadOnly|command.Blocking) != 0 || spec.Proxy == command.Replicates {
		return false
	}
	g := spec.Group
	if g == command.Scripting && spec.Flags&command.AllowBusy != 0 { // it shows or ends a slow script
		return true
	}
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

// rejectOverLimit ends a session whose command stoppedAtOnce has refused.
func (s *Session) rejectOverLimit(spec *command.Spec) {
	s.Client.Conn().(limitedConn).Rejected()
	s.refuseVerbatim(spec, errFull)
	s.replies.closeAfterSending()
}
