package tails

import (
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// The host of a virtual machine takes a core away for milliseconds, many times a second, which is more than any
// server does. So a thread of real-time priority sleeps on the servers' core again and again. When it wakes
// late the machine has stood still, and GETs of that time are left out. That also hides what a server makes the host do,
// such as finding memory for a new page.

// beat is how long that thread sleeps, and how late it may be.
const beat = 250 * time.Microsecond

// span is the time of a GET or of a stall.
type span struct{ from, to time.Time }

func (s span) took() time.Duration { return s.to.Sub(s.from) }

// uptime returns what the system's monotonic clock said at t, in seconds.
func uptime(t time.Time) float64 {
	var now unix.Timespec
	unix.ClockGettime(unix.CLOCK_MONOTONIC, &now)
	return (time.Duration(now.Nano()) - time.Since(t)).Seconds()
}

// stalls returns when the servers' core stood still between now and end.
func stalls(end time.Time) (found []span, err error) {
	if *core < 0 {
		return nil, nil
	}
	if err := takeCore(*core); err != nil {
		return nil, err
	}
	for last := time.Now(); last.Before(end); {
		nap(beat)
		now := time.Now()
		if now.Sub(last) > 2*beat {
			found = append(found, span{last, now})
		}
		last = now
	}
	return found, nil
}

// undisturbed deletes the GETs that met a stall.
func undisturbed(gets, stalls []span) []span {
	return slices.DeleteFunc(gets, func(g span) bool {
		return slices.ContainsFunc(stalls, func(s span) bool { return s.from.Before(g.to) && g.from.Before(s.to) })
	})
}
