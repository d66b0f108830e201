package function

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
)

// An invocation is a running script or function, as other goroutines see it.
type invocation struct {
	r      *runner
	serial uint64
	began  int64
}

// invocations returns the scripts, or functions, that are running, the oldest first.
func (l *Libraries) invocations(function bool) (all []invocation) {
	l.idle.Lock()
	defer l.idle.Unlock()
	for _, r := range l.all {
		serial := r.serial.Load()
		if at := r.began.Load(); at != 0 && r.function.Load() == function {
			all = append(all, invocation{r, serial, at})
		}
	}
	slices.SortStableFunc(all, func(a, b invocation) int { return cmp.Compare(a.began, b.began) })
	return all
}

// Slow reports whether a script or function has been running for at least that many
// milliseconds; with keyless, one whose call names no keys.
func (l *Libraries) Slow(now, millis int64, keyless bool) bool {
	l.idle.Lock()
	defer l.idle.Unlock()
	return slices.ContainsFunc(l.all, func(r *runner) bool {
		at := r.began.Load()
		return at != 0 && now-at >= millis && (!keyless || r.keyless.Load())
	})
}

// askOldest has f called in the goroutine of the script, or function, that has been running longest,
// and reports whether f was called. It skips a script that has just ended, or waits for a lock: the lock's
// holder may be the caller's own transaction, or the endless script that the caller wants to end.
func (l *Libraries) askOldest(function bool, f func(*runner)) bool {
	return slices.ContainsFunc(l.invocations(function), func(in invocation) bool { return in.ask(f) })
}

const (
	askAgain      = 10 * time.Millisecond // how often ask checks on the script
	blockedChecks = 10                    // a script is blocked if so many checks in a row find it waiting for a lock
)

// ask has f called in the script's goroutine, unless the script ends first or is blocked. f is never
// called after ask has returned.
func (in invocation) ask(f func(*runner)) (called bool) {
	r, done := in.r, make(chan struct{})
	var decided atomic.Bool
	question := func() {
		if r.serial.Load() == in.serial && r.script != nil && decided.CompareAndSwap(false, true) {
			defer close(done) // f may end the script
			f(r)
		}
	}
	again := time.NewTimer(askAgain)
	defer again.Stop()
	for waits := 0; ; {
		r.st.Interrupt(question) // each time, because another client's question replaces this one
		select {
		case <-done:
			return true
		case <-again.C:
			again.Reset(askAgain)
		}
		if waits++; !r.awaitsLock.Load() {
			waits = 0
		}
		ended := r.began.Load() == 0 || r.serial.Load() != in.serial
		if (ended || waits >= blockedChecks) && decided.CompareAndSwap(false, true) {
			return false
		}
	}
}

// KillOldest ends the script or function that has been running longest. It reports whether
// it could: a script that has written cannot be ended.
func (l *Libraries) KillOldest() bool {
	return l.kill(false, false) == "" || l.kill(true, false) == ""
}

// CutOldest is KillOldest for a server that has to end: it also ends a script that has
// written something, as if that had failed there.
func (l *Libraries) CutOldest() bool {
	return l.kill(false, true) == "" || l.kill(true, true) == ""
}

const errNotBusy = "NOTBUSY No scripts in execution right now."

// kill ends the script, or function, that has been running longest, and returns the error
// reply, "" if it succeeded. Only with force it ends one that has written something.
func (l *Libraries) kill(function, force bool) string {
	why, spared := errKilled, false
	if function {
		why = errKilledFn
	}
	if !l.askOldest(function, func(r *runner) {
		if spared = r.script.Wrote && !force; !spared {
			r.st.Fail(why)
		}
	}) {
		return errNotBusy
	}
	if spared {
		return "UNKILLABLE Sorry the script already executed write commands against the dataset. You can either wait the script termination or kill the server in a hard way using the SHUTDOWN NOSAVE command."
	}
	return ""
}

// killed runs SCRIPT KILL and FUNCTION KILL.
func (l *Libraries) killed(c *command.Ctx, function bool) {
	text := errNotBusy
	if !c.Scripted { // a script would wait for its own answer
		text = l.kill(function, false)
	}
	switch {
	case text == "":
		c.OK()
	case text == errNotBusy && len(l.invocations(!function)) > 0 && engine.SessionOf(c).Engine().Gate(engine.GateBusy):
		needed := "FUNCTION"
		if function {
			needed = "SCRIPT"
		}
		c.Error("BUSY Redis is busy running a script. You can only call " + needed + " KILL or SHUTDOWN NOSAVE.")
	default:
		c.Error(text)
	}
}
