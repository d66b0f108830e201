package engine

import (
	"fmt"

	"github.com/skeindb/skein/internal/data/valuefile"
)

// A panic in a command ends the process. The command may have changed half of a value. Neither
// replicas nor the append-only file have that change, so restarting from them is safe. The command's
// slot locks are not released, so no client reads the half-changed data meanwhile.

// commandPanic is a panic that has been logged.
type commandPanic struct {
	command string
	value   any
}

func (p *commandPanic) Error() string { return fmt.Sprintf("command %s: %v", p.command, p.value) }

// Fatal keeps the Lua interpreter from turning the panic into an error of the script.
func (*commandPanic) Fatal() {}

// reportPanic is deferred wherever handlers are called. It logs which command has panicked, and
// panics again. The arguments stay out of the log, because they are the user's data.
func (s *Session) reportPanic() {
	value := recover()
	if value == nil {
		return
	}
	if lost, ok := value.(*valuefile.LostError); ok { // the file has reported it, and it is no bug
		value = &commandPanic{command: "that reads from the disk", value: lost}
	}
	p, logged := value.(*commandPanic)
	if !logged {
		p = &commandPanic{command: "unknown", value: value}
		if s.ctx.Spec != nil {
			p.command = s.ctx.Spec.String()
		}
		s.e.Log.Error("Skein crashed while it ran a command, and exits because the data in memory may be half changed. This is a bug. "+
			"Please report it at https://github.com/skeindb/skein/issues, with this line and the stack trace that follows",
			"command", p.command, "arguments", max(len(s.ctx.Argv)-1, 0), "in_script", s.ctx.Scripted, "client", s.Client.Conn().RemoteAddr(), "panic", fmt.Sprint(value))
	}
	panic(p)
}
