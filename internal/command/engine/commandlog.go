package engine

import (
	"math"

	"github.com/skeindb/skein/internal/command/monitor"

	"github.com/skeindb/skein/internal/command"
)

// volume holds the sizes in bytes from which a command is logged for its arguments or its
// reply (COMMANDLOG).
type volume struct{ request, reply int64 }

// SetVolumes sets these sizes; with a negative one no command is logged.
func (e *Engine) SetVolumes(request, reply int64) {
	if request < 0 {
		request = math.MaxInt64
	}
	if reply < 0 {
		reply = math.MaxInt64
	}
	e.volume.Store(&volume{request, reply})
}

// noteVolume logs a command that has run if it is large enough. out is the size of its
// reply.
func (x *executor) noteVolume(v *volume, spec *command.Spec, argv [][]byte, out int64) {
	if spec.Flags&command.SkipSlowlog != 0 {
		return
	}
	if in := int64(wireSize(argv)); in >= v.request {
		addr, name := x.Origin()
		x.e.slowlog.AddLarge(false, x.ctx.Now, in, monitor.Redact(spec, argv), addr, name)
	}
	if out >= v.reply {
		addr, name := x.Origin()
		x.e.slowlog.AddLarge(true, x.ctx.Now, out, monitor.Redact(spec, argv), addr, name)
	}
}

// wireSize returns the length of a command as it is sent.
func wireSize(argv [][]byte) int {
	n := len("*\r\n") + digits(len(argv))
	for _, a := range argv {
		n += len("$\r\n\r\n") + digits(len(a)) + len(a)
	}
	return n
}

func digits(n int) int {
	d := 1
	for ; n >= 10; n /= 10 {
		d++
	}
	return d
}
