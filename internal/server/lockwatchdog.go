package server

import (
	"context"
	"fmt"
	"time"

	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/data/store"
)

// A deadlock stops only the commands that need its locks, so PING would still answer and no probe
// would notice. watchLocks finds such a lock, and makes PING fail.

// watchLocks closes gate.Stuck while a lock has been held for longer than stuck-lock-threshold, where 0 means
// never. It returns when ctx ends.
func (s *Server) watchLocks(ctx context.Context) {
	e := s.engine
	watch := e.Store.NewLockWatch()
	// Time is counted in checks, not by the clock, so that a process that was suspended does not seem
	// stuck.
	for held := time.Duration(0); ; {
		limit, every := time.Duration(s.Config.StuckLockThreshold.Get())*time.Millisecond, time.Second
		if limit > 0 {
			every = min(max(limit/4, 10*time.Millisecond), every)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(every):
		}
		stripe, looks := watch.Look()
		held += every
		if looks == 0 || limit == 0 || e.Gates.Closed(gate.Loading) { // a load holds a lock while it reads a value
			held = 0
		}
		stuck := held > 0 && held >= limit
		switch was := e.Gates.Closed(gate.Stuck); {
		case stuck && !was:
			e.Log.Warn("A lock has been held for longer than stuck-lock-threshold, and commands that need it get no reply. "+
				"Unless a slow script or command explains that, it is a bug: send SIGALRM to log all stacks, report them, and restart the server",
				"lock", lockName(stripe), "seconds", held.Seconds())
		case was && !stuck && looks == 0:
			e.Log.Warn("The lock that was stuck has been released")
		}
		e.Gates.Set(gate.Stuck, stuck)
	}
}

func lockName(stripe int) string {
	if stripe == store.Stripes {
		return "undeclared keys of scripts"
	}
	return fmt.Sprintf("slot %d and every %dth after it", stripe, store.Stripes)
}
