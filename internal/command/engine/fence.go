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

const errLate = CodeLate + " its node could not begin it in time"

// isLate reports whether a command that may write has missed its time limit. Ask after the command's last wait.
func (s *Session) isLate(spec *command.Spec) bool {
	return spec.Flags&command.ReadOnly == 0 && s.dispatch.Load().trying && s.fence().Late()
}

// ServeReturned has the blocked commands served that were passed over while their Fence was Absent. It may wait for locks.
func (e *Engine) ServeReturned() {
	e.waiters.signalDB(nil, -1, false)
	e.serveReady()
}
