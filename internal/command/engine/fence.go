package engine

import (
	"github.com/skeindb/skein/internal/command"
)

// Fence keeps a session from acting for another node that no longer expects it to. Its methods do not block.
type Fence interface {
	// Late reports whether that node may have given up the command that is about to run.
	Late() bool
	// Absent reports whether that node is silent, so that its blocked command must take nothing. Any goroutine may call it.
	Absent() bool
	// ReportProgress keeps that node from giving up the running command. Any goroutine may call it.
	ReportProgress()
}

func (s *Session) fence() Fence {
	if d := s.dispatch.Load(); d != nil {
		return d.Fence
	}
	return nil
}

// CodeLate declines a command for which Fence.Late is true.
const CodeLate = "LATE"

// declineLate declines a late command that may write, and reports whether it has. It follows the command's last wait.
func (s *Session) declineLate(spec *command.Spec) bool {
	if spec.Flags&command.ReadOnly != 0 || !s.dispatch.Load().trying || !s.fence().Late() {
		return false
	}
	s.declineWith(CodeLate + " its node could not begin it in time")
	s.tally.idle = true
	return true
}

// ServeReturned has the blocked commands served that were passed over while their Fence was Absent. It may wait for locks.
func (e *Engine) ServeReturned() {
	e.waiters.signalDB(nil, -1, false)
	e.serveReady()
}
