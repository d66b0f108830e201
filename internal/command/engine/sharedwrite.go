package engine

import "time"

// One write to the append-only file covers all commands that have run. So a session whose replies need that write runs the
// next batches of its own pipeline, and then lets the other ready clients run, before it ends its batch. That only delays
// endBatch, which still decides when replies may leave.

// A pipeline's first replies wait for no more than about so many commands, and begin no further batch after so long.
const (
	mostJoined  = 1024
	longestJoin = int64(time.Millisecond)
)

// joinedBatches are the batches of one Feed that have run, but have left their end to the next.
type joinedBatches struct {
	input    []byte // all of theirs, for lostSince
	commands int
}

func (j *joinedBatches) any() bool { return j.commands > 0 }

// add joins a batch whose input follows that of the others in the same buffer.
func (j *joinedBatches) add(input []byte, commands int) {
	if j.any() {
		input = j.input[:len(j.input)+len(input)]
	}
	j.input, j.commands = input, j.commands+commands
}

// mayJoinNext reports whether a full batch may leave its end to the next one. A Dispatcher ends its batches itself.
func (s *Session) mayJoinNext() bool {
	return s.mayShareWrite() && s.plans.joined.commands < mostJoined && s.meter.Lap()-s.plans.lease.at < longestJoin && s.dispatch.Load() == nil && !s.Client.Rule().Node
}

// mayShareWrite reports whether the batch needs a write to the file, and nothing demands that it ends at once.
func (s *Session) mayShareWrite() bool {
	needsWrite := s.e.SharesFileWrites.Load() && (s.effects.Pending.Logged() || s.aheadOfFile())
	return needsWrite && !s.replies.closing && !s.blocked.arming && !s.replies.awaited()
}

// roundConn is a Conn that knows whether other clients are ready.
type roundConn interface {
	// AfterOthers lets them run first. If it returns true, that happens after Feed, and Finish is called then.
	AfterOthers() (later bool)
}

// endsLater reports whether the last batch of a Feed is left to Finish.
func (s *Session) endsLater() bool {
	if !s.mayShareWrite() || s.Client.IsImport() { // a round may follow in the same Feed
		return false
	}

	s.effects.FlushDeferred()
	conn, ok := s.Client.Conn().(roundConn)
	return ok && conn.AfterOthers()
}

// Finish ends the batch that Feed has left open. It must come before the next Feed, and before Close.
func (s *Session) Finish() { s.endBatch() }
