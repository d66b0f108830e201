package engine

import (
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/hotkeys"
	"github.com/skeindb/skein/internal/command/monitor"
)

// This file reports finished commands to the meter, the slow log and HOTKEYS.

// countCall records a call that has run, and how long it took. t is the meter's own, or belongs to a script.
func (x *executor) countCall(t *callCounts, spec *command.Spec, argv [][]byte, d time.Duration) {
	x.meter.turnTo(t, spec)
	x.meter.count(t, d)
	if x.ctx.Failed {
		x.countFailure(t, spec)
	}
	x.noteSlow(spec, argv, d)
}

func (x *executor) countFailure(t *callCounts, spec *command.Spec) {
	c := &x.ctx
	t.countFailure()
	if !c.ErrorCounted {
		x.meter.lane().countError(c.ErrorText)
	}
	x.failed(spec, c.ErrorText, c.Cause != command.CauseData)
}

// countParked counts a call that was blocked and has now ended. Its error, if there was one,
// is counted already.
func (x *executor) countParked(p *parked) {
	x.meter.lane().countCall(p.spec, int64(p.spent))
	x.shown.ran.Add(1)
}

// noteSlow reports a finished command to the slow log if it took long.
func (x *executor) noteSlow(spec *command.Spec, argv [][]byte, d time.Duration) {
	if thr := x.e.slowMicros(); thr >= 0 && int64(d) >= thr*1000 && spec.Flags&command.SkipSlowlog == 0 {
		if !x.rule().original && x.terms.gates&gate.Loading != 0 {
			return // it is replayed from the append-only file
		}
		addr, name := x.Origin()
		x.e.slowlog.Add(x.ctx.Now, int64(d)/1000, monitor.Redact(spec, argv), addr, name)
	}
}

func (e *Engine) slowMicros() int64 {
	if e.slowlog == nil {
		return -1
	}
	return e.slowlog.ThresholdMicros()
}

// publishCounts lets INFO and CLIENT LIST see the commands so far.
func (x *executor) publishCounts() {
	m := &x.meter
	if spec := m.calls.spec; spec != nil {
		x.shown.lastCmd.Store(spec)
	}
	if m.commands != 0 {
		x.shown.ran.Store(x.shown.ran.Load() + m.commands) // no other goroutine writes it
	}
	if m.changes != 0 {
		x.pending.noteChanged()
	}

	if x.script != nil {
		x.script.foldCalls()
	}
	m.publish(&x.ctx)
}

// countCost counts the command that has run for HOTKEYS. mark is where its reply begins.
func (x *executor) countCost(costs *hotkeys.Costs, argv [][]byte, mark replyMark, nanos int64) {
	costs.Add(x.ctx.Keys, argv, nanos, int64(commandSize(argv))+max(x.replies.since(mark), 0))
}
