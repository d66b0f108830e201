// Package clock provides a node's sources of time. Clock is the system's time, which tests can move
// forward (clock.go). Stopwatch times short intervals with the CPU's timestamp counter (stopwatch.go).
// Stamp is a point in time that several goroutines may read and write. All measure durations with
// a monotonic clock, so setting the wall clock does not affect them.
package clock

import (
	"sync/atomic"
	"time"
)

// begin is the time from which stamps count. It has a monotonic reading, and so have all
// times that are derived from it.
var begin = time.Now()

// Stamp is a time or, as the zero value, none.
type Stamp struct{ ns atomic.Int64 } // nanoseconds since begin, plus 1

// Set sets the stamp to t, which must come from time.Now or a Clock.
func (s *Stamp) Set(t time.Time) { s.ns.Store(max(int64(t.Sub(begin)), 0) + 1) }

// Clear sets the stamp to none.
func (s *Stamp) Clear() { s.ns.Store(0) }

// Time returns the stamp's time, or the zero time if it is none.
func (s *Stamp) Time() time.Time {
	if ns := s.ns.Load(); ns != 0 {
		return begin.Add(time.Duration(ns - 1))
	}
	return time.Time{}
}
