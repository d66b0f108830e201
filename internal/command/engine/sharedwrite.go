package engine

// One write to the append-only file covers all commands that have run. So a session that has written lets the other
// ready clients run before it ends its batch. That only delays endBatch, which still decides when replies may leave.

// roundConn is a Conn that knows whether other clients are ready.
type roundConn interface {
	// AfterOthers lets them run first. If it returns true, that happens after Feed, and Finish is called then.
	AfterOthers() (later bool)
}

// endsLater reports whether the last batch of a Feed is left to Finish.
func (s *Session) endsLater() bool {
	if !s.pending.logged || !s.e.SharesFileWrites.Load() || s.replies.closing || s.blocked.arming || s.replies.awaited() {
		return false
	}

	s.flushDeferred()
	conn, ok := s.conn.(roundConn)
	return ok && conn.AfterOthers()
}

// Finish ends the batch that Feed has left open. It must come before the next Feed, and before Close.
func (s *Session) Finish() { s.endBatch() }
