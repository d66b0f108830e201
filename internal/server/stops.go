package server

import (
	"github.com/skeindb/skein/internal/durable/repl"
	"github.com/skeindb/skein/internal/server/process"
)

// stopPoints are the points of DEBUG REPL-PAUSE.
var stopPoints = map[string]repl.StopPoint{
	"after-fork":            repl.StopAfterCut,
	"before-rdb-channel":    repl.StopBeforeSide,
	"on-streaming-repl-buf": repl.StopBeforeReplay,
}

// setStop turns a stop point on or off, and reports whether there is one of that name. "clear"
// turns all off.
func (s *Server) setStop(name string, on bool) bool {
	at := stopPoints[name]
	if name == "clear" {
		at, on = ^repl.StopPoint(0), false
	}
	s.repl.SetStops(at, on)
	return at != 0
}

// stopProcess stops the process, and returns after SIGCONT.
func (s *Server) stopProcess() {
	if s.exec == nil {
		s.Log.Warn("An embedded node cannot stop its process")
		return
	}
	process.Pause(s.Log)
}
