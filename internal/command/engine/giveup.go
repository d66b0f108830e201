package engine

import "github.com/skeindb/skein/internal/command"

// A client that times out closes its connection, and goes on with a new one. Its waiting writes must not run after
// those that it sends there. Package netio tells such a client from one that sends and closes at once.

// ErrGivenUp is the reply to those writes. Only a client that has closed just its sending side can read it.
const ErrGivenUp = "ERR The write was not run, because the client closed its connection while the write was waiting"

// NoteGaveUp says that the client has given up while a Dispatcher waited for another node.
func (s *Session) NoteGaveUp() { s.gaveUp = true }

// givenUp reports whether the planned command is such a write. Ask under its locks, after a wait, and for all
// commands once s.gaveUp is set.
func (s *Session) givenUp(spec *command.Spec) bool {
	if s.special&(specialPrimary|specialReply) != 0 || s.isLink() {
		return false
	}
	conn, ok := s.conn.(interface{ GaveUp() bool })
	s.gaveUp = ok && conn.GaveUp()
	return s.gaveUp && s.mayWrite(spec)
}

// mayWrite reports whether the planned command or transaction may change keys or publish.
func (s *Session) mayWrite(spec *command.Spec) bool {
	if spec == s.e.exec {
		return s.multi.writes
	}
	return spec.CallFlags(s.ctx.Program)&(command.Write|command.MayReplicate) != 0
}
