package server

import "github.com/skeindb/skein/internal/server/process"

// stopProcess stops the process, and returns after SIGCONT.
func (s *Server) stopProcess() {
	if s.shutdown.Exec == nil {
		s.Log.Warn("An embedded node cannot stop its process")
		return
	}
	process.Pause(s.Log)
}
