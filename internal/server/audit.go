package server

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/audit"
	"github.com/skeindb/skein/internal/command/engine"
)

// noteAudited is command.Env.Audit. What a primary, a file or another node itself asks for has been logged where it began.
func (s *Server) noteAudited(c *command.Ctx, shown [][]byte) {
	session, ok := c.Client.(*engine.Session)
	if !ok || session.Client.BelongsToNode() {
		return
	}

	call := audit.Call{User: session.User(), Name: c.Spec.Full, Args: shown[1:], DB: audit.NoDB}
	call.Addr, _ = session.Origin()
	if c.Spec.Parent != nil {
		call.Args = shown[2:]
	}
	if c.Spec.Flags&command.OnDatabase != 0 {
		call.DB = c.SelectedDB()
	}
	s.addToTrail(call)
}

func (s *Server) addToTrail(call audit.Call) { s.trail.Add(s.env.Clock.Now(), call) }
