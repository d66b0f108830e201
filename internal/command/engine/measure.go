package engine

import (
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/hotkeys"
	"github.com/skeindb/skein/internal/command/monitor"
)

// This file reports finished commands to the meter, the slow log and HOTKEYS.

// measure records a call of a command and how long it took, unless the command did not run.
func (x *executor) measure(p *planned, d time.Duration) {
	if counts := x.meter.endCommand(); counts {
		x.countCall(&x.meter.calls, p.spec, p.argv, d)
	}
}

// measureCall is measure for a command that has certainly run, such as one in a transaction.
func (x *executor) measureCall(spec *command.Spec, argv [][]byte, d time.Duration) {
	x.countCall(&x.meter.calls, spec, argv, d)
}

// countCall records a call in t.
func (x *executor) countCall(t *callCounts, spec *command.Spec, argv [][]byte, d time.Duration) {
	c := &x.ctx
	x.meter.count(t, spec, d, c.Failed)
	if c.Failed {
		if !c.ErrorCounted {
			x.meter.lane().countError(c.ErrorText)
		}
		x.failed(spec, c.ErrorText, c.Cause != command.CauseData)
	}
	x.noteSlow(spec, argv, d)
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
