package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// A deadlock stops only the commands that need its locks, so PING would still answer and no probe
// would notice. WatchLocks finds such a lock, and makes PING fail.

// errStuck is the reply to PING while GateStuck is closed. Clients that have not logged in get it too,
// because liveness probes do not log in.
const errStuck = "STUCK A lock has been held for longer than stuck-lock-threshold, so some commands get no reply. See the server's log."

// WatchLocks closes GateStuck while a lock has been held for longer than threshold, where 0 means
// never. It returns when ctx ends.
func (e *Engine) WatchLocks(ctx context.Context, threshold func() time.Duration) {
	watch := e.Store.NewLockWatch()
	// Time is counted in checks, not by the clock, so that a process that was suspended does not seem
	// stuck.
	for held := time.Duration(0); ; {
		limit, every := threshold(), time.Second
		if limit > 0 {
			every = min(max(limit/4, 10*time.Millisecond), every)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(every):
		}
		stripe, looks := watch.Look()
		if held += every; looks == 0 || limit == 0 || e.Gate(GateLoading) { // a load holds a lock while it reads a value
			held = 0
		}
		stuck := held > 0 && held >= limit
		switch was := e.Gate(GateStuck); {
		case stuck && !was:
			e.Log.Warn("A lock has been held for longer than stuck-lock-threshold, and commands that need it get no reply. "+
				"Unless a slow script or command explains that, it is a bug: send SIGALRM to log all stacks, report them, and restart the server",
				"lock", lockName(stripe), "seconds", held.Seconds())
		case was && !stuck && looks == 0:
			e.Log.Warn("The lock that was stuck has been released")
		}
		e.SetGate(GateStuck, stuck)
	}
}

func lockName(stripe int) string {
	if stripe == store.Stripes {
		return "undeclared keys of scripts"
	}
	return fmt.Sprintf("slot %d and every %dth after it", stripe, store.Stripes)
}

// tellsStuck reports whether a command gets errStuck. A slow script has its own reply, BUSY, which
// says how to end it.
func (s *Session) tellsStuck(gates uint32, spec *command.Spec) bool {
	return gates&GateStuck != 0 && spec.Flags&command.HealthCheck != 0 && s.special&specialPrimary == 0 && !s.e.ScriptBusy()
}
