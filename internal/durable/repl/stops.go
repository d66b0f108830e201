package repl

import (
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/command/engine"
)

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

// stops is what DEBUG has set.
type stops struct {
	points atomic.Uint32
	grace  atomic.Int64 // in the place of placeGrace, unless 0
}

// SetStops turns stop points on or off.
func (r *Repl) SetStops(at StopPoint, on bool) {
	if on {
		r.stops.points.Or(uint32(at))
	} else {
		r.stops.points.And(^uint32(at))
	}
}

// SetPlaceGrace sets how long the stream is kept for a replica that has its snapshot and has not
// asked for the rest; 0: a minute.
func (r *Repl) SetPlaceGrace(d time.Duration) { r.stops.grace.Store(int64(d)) }

func (r *Repl) stopsAt(at StopPoint) bool { return r.stops.points.Load()&uint32(at) != 0 }

// beforeStops returns what a link that s has asked for has to wait for, or nil. A process that stopped before it
// had answered would never be woken by that client.
func (r *Repl) beforeStops(s *engine.Session) <-chan struct{} {
	if r.stops.points.Load() == 0 {
		return nil
	}
	return s.Answered()
}

// reach stops the process if the point is on.
func (r *Repl) reach(at StopPoint) {
	if r.stopsAt(at) {
		r.o.Stop()
	}
}
