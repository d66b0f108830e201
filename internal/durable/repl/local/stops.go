package local

import "sync/atomic"

// StopPoint is a set of moments in a full sync at which the process stops until SIGCONT, so that a
// test can look at the other end meanwhile (DEBUG REPL-PAUSE, PAUSE-AFTER-FORK).
type StopPoint uint32

const (
	// StopAfterCut is for a sync over two connections. A replica stops when it has heard of the cut.
	// A primary has no child that could go on: it sends the snapshot first, and does not answer the
	// main connection meanwhile.
	StopAfterCut StopPoint = 1 << iota
	// StopBeforeSide is before a replica makes the second connection.
	StopBeforeSide
	// StopBeforeReplay is before a replica applies what it has kept of the stream.
	StopBeforeReplay
)

// AllStops is the set of all points.
const AllStops = ^StopPoint(0)

// Stops holds the points that DEBUG has turned on.
type Stops struct {
	// Stop stops the process, and returns when it continues. It may be nil if no point is ever on.
	Stop   func()
	points atomic.Uint32
}

// Set turns points on or off.
func (s *Stops) Set(at StopPoint, on bool) {
	if on {
		s.points.Or(uint32(at))
	} else {
		s.points.And(^uint32(at))
	}
}

// At reports whether one of the points is on.
func (s *Stops) At(at StopPoint) bool { return s.points.Load()&uint32(at) != 0 }

// Reach stops the process if the point is on.
func (s *Stops) Reach(at StopPoint) {
	if s.At(at) {
		s.Stop()
	}
}
