package server

import (
	"bytes"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/audit"
	"github.com/skeindb/skein/internal/command/engine"
)

// noteAudited is command.Env.Audit. What a primary, a file or another node itself asks for has been logged where it began.
func (s *Server) noteAudited(c *command.Ctx, shown [][]byte) (record func()) {
	session, ok := c.Client.(*engine.Session)
	if !ok || session.Client.BelongsToNode() {
		return func() {}
	}

	call := audit.Call{User: session.User(), Name: c.Spec.Full, DB: audit.NoDB}
	call.Addr, _ = session.Origin()
	args := shown[1:]
	if c.Spec.Parent != nil {
		args = shown[2:]
	}
	for _, arg := range args {
		call.Args = append(call.Args, bytes.Clone(arg))
	}
	if c.Spec.Flags&command.OnDatabase != 0 {
		call.DB = c.SelectedDB()
	}
	return func() { s.addToTrail(call) }
}

func (s *Server) addToTrail(call audit.Call) { s.trail.Add(s.env.Clock.Now(), call) }
