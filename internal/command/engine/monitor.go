package engine

import (
	"strings"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
)

// showCommand sends a command to MONITOR clients, unless it is an administrative command.
func (s *Session) showCommand(spec *command.Spec, argv [][]byte, fromScript bool) {
	if spec != nil && spec.Flags&(command.SkipMonitor|command.Admin) == 0 && !clients.LogsInNode(spec, argv) {
		s.showAny(spec, argv, fromScript)
	}
}

// MonitorScript shows MONITOR the command that calls a script, before the script's own
// calls. The session's goroutine calls it.
func (s *Session) MonitorScript(c *command.Ctx) {
	if s.e.monitors.Active() {
		s.showAny(c.Spec, c.Argv, false)
	}
}

// MonitorCall shows MONITOR a command that a script calls.
func (s *Session) MonitorCall(spec *command.Spec, argv [][]byte) {
	if s.e.monitors.Active() {
		s.showCommand(spec, argv, true)
	}
}

func (s *Session) showAny(spec *command.Spec, argv [][]byte, fromScript bool) {
	origin, _ := s.Origin()
	if fromScript {
		origin = "lua"
	} else if s.Client.Conn().Unix() {
		origin = "unix:" + strings.TrimSuffix(origin, ":0")
	}
	s.e.monitors.Show(subscriberConn{s}, s.e.Clock.Now().UnixMicro(), s.Client.DB, origin, spec, argv)
}

func monitorRun(c *command.Ctx) {
	s := SessionOf(c)
	if s.effects.InUnit() {
		c.Error("ERR MONITOR isn't allowed for DENY BLOCKING client")
		return
	}
	s.Client.HoldPushes()
	s.Client.Special |= clients.SpecialMonitor
	s.Client.Flags |= clients.FlagMonitor
	s.chooseOutputLimit()
	s.e.monitors.Add(subscriberConn{s})
	s.Client.PublishState()
	c.OK()
}
