package engine

import (
	"strings"

	"github.com/skeindb/skein/internal/command"
)

// showCommand sends a command to MONITOR clients, unless it is an administrative command.
func (x *executor) showCommand(spec *command.Spec, argv [][]byte, fromScript bool) {
	if spec != nil && spec.Flags&(command.SkipMonitor|command.Admin) == 0 && !logsInNode(spec, argv) {
		x.showAny(spec, argv, fromScript)
	}
}

// MonitorScript shows MONITOR the command that calls a script, before the script's own
// calls. The session's goroutine calls it.
func (x *executor) MonitorScript(c *command.Ctx) {
	if x.e.monitors.Active() {
		x.showAny(c.Spec, c.Argv, false)
	}
}

// MonitorCall shows MONITOR a command that a script calls.
func (x *executor) MonitorCall(spec *command.Spec, argv [][]byte) {
	if x.e.monitors.Active() {
		x.showCommand(spec, argv, true)
	}
}

func (x *executor) showAny(spec *command.Spec, argv [][]byte, fromScript bool) {
	origin, _ := x.Origin()
	if fromScript {
		origin = "lua"
	} else if x.conn.Unix() {
		origin = "unix:" + strings.TrimSuffix(origin, ":0")
	}
	x.e.monitors.Show(subscriberConn{x}, x.e.Clock.Now().UnixMicro(), x.dbIndex, origin, spec, argv)
}

func monitorRun(c *command.Ctx) {
	s := SessionOf(c)
	if s.multi.inAtomicUnit {
		c.Error("ERR MONITOR isn't allowed for DENY BLOCKING client")
		return
	}
	s.holdPushesNow()
	s.special |= specialMonitor
	s.flags |= flagMonitor
	s.e.monitors.Add(subscriberConn{&s.executor})
	s.publishState()
	c.OK()
}

// Listens reports whether the client is a monitor or a proxy, which the idle timeout spares. Any goroutine may call it.
func (cl *Client) Listens() bool { return cl.shown.state.Load()&flagMonitor != 0 || cl.forwarded() }
