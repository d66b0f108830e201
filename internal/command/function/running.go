package function

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/waits"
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

// OldestIsFunction reports whether the script that has been running longest is a function.
func (l *Libraries) OldestIsFunction() bool {
	functions, scripts := l.invocations(true), l.invocations(false)
	return len(functions) > 0 && (len(scripts) == 0 || functions[0].began < scripts[0].began)
}

// senderPatience is how long SlowSender waits for a script, which cannot answer during one of its calls.
const senderPatience = 25 * time.Millisecond

// SlowSender is Slow, with the command and the client of the oldest such script if that tells them in time.
func (l *Libraries) SlowSender(now, millis int64) (sender waits.Holder, running bool) {
	all := slices.DeleteFunc(append(l.invocations(false), l.invocations(true)...), func(in invocation) bool {
		return now-in.began < millis || in.r.awaitsLock.Load()
	})
	if len(all) == 0 {
		return sender, false
	}

	in := slices.MinFunc(all, func(a, b invocation) int { return cmp.Compare(a.began, b.began) })
	answer := make(chan waits.Holder, 1)
	in.r.st.Interrupt(func() {
		if in.r.serial.Load() == in.serial && in.r.script != nil {
			answer <- in.r.script.Sender()
		}
	})
	patience := time.NewTimer(senderPatience)
	defer patience.Stop()
	select {
	case sender = <-answer:
		return sender, true
	case <-patience.C:
		return sender, true
	}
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
		if (in.ended() || waits >= blockedChecks) && decided.CompareAndSwap(false, true) {
			return false
		}
	}
}

func (in invocation) ended() bool { return in.r.began.Load() == 0 || in.r.serial.Load() != in.serial }

// KillOldest ends the script or function that has been running longest, if it began no later than
// beganBy (engine.Engine.Elapsed). It reports whether it could: a script that has written cannot be ended.
func (l *Libraries) KillOldest(beganBy int64) bool {
	old := func(in invocation) bool { return in.began <= beganBy }
	return l.kill(false, false, old) == "" || l.kill(true, false, old) == ""
}

// CutOldest is KillOldest for a server that has to end: it also ends a script that has
// written something, as if that had failed there.
func (l *Libraries) CutOldest() bool {
	all := func(invocation) bool { return true }
	return l.kill(false, true, all) == "" || l.kill(true, true, all) == ""
}

const errNotBusy = "NOTBUSY No scripts in execution right now."

// kill ends the oldest script, or function, among those that are due, and returns the error reply, "" if it
// succeeded. Only with force it ends one that has written something, or whose transaction has.
func (l *Libraries) kill(function, force bool, due func(invocation) bool) string {
	why, spared := errKilled, false
	if function {
		why = errKilledFn
	}
	end := func(r *runner) {
		if spared = r.script.Wrote() && !force; !spared {
			r.st.Fail(why)
		}
	}
	if !slices.ContainsFunc(l.invocations(function), func(in invocation) bool { return due(in) && in.ask(end) }) {
		return errNotBusy
	}
	if spared {
		return "UNKILLABLE Sorry the script already executed write commands against the dataset. You can either wait the script termination or kill the server in a hard way using the SHUTDOWN NOSAVE command."
	}
	return ""
}

// defaultSlowMillis is when a script may be killed if busy-reply-threshold is 0.
const defaultSlowMillis = 1000

// awaitSlow waits until the script is slow, which is when Redis would read a SCRIPT KILL. It returns
// false if the script ends first or is blocked, or if the session is killed.
func (in invocation) awaitSlow(e *engine.Engine, killer engine.Waiter) bool {
	for waits := 0; !in.ended() && !killer.Closing() && waits < blockedChecks; <-e.Clock.After(askAgain) {
		if w := e.Watchdog; w == nil || e.Elapsed()-in.began >= cmp.Or(w.Threshold(), defaultSlowMillis) {
			return true
		}
		if waits++; !in.r.awaitsLock.Load() {
			waits = 0
		}
	}
	return false
}

// killed runs SCRIPT KILL and FUNCTION KILL.
func (l *Libraries) killed(c *command.Ctx, function bool) {
	text := errNotBusy
	if !c.Scripted { // a script would wait for its own answer
		s := engine.SessionOf(c)
		text = l.kill(function, false, func(in invocation) bool { return in.awaitSlow(s.Engine(), s.Waiter()) })
	}
	switch {
	case text == "":
		c.OK()
	case text == errNotBusy && len(l.invocations(!function)) > 0 && engine.SessionOf(c).Engine().Gates.Closed(gate.Busy):
		text = command.ErrBusyFunction
		if function {
			text = command.ErrBusy
		}
		c.Error(text)
	default:
		c.Error(text)
	}
}
