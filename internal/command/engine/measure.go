package engine

import (
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/hotkeys"
	"github.com/skeindb/skein/internal/command/monitor"
)

// This file reports finished commands to the meter, the slow log and HOTKEYS.

// measure records a call of a command and how long it took, unless the command did not run.
func (s *Session) measure(p *planned, d time.Duration) {
	if counts := s.meter.endCommand(); counts {
		s.countCall(&s.meter.calls, p.spec, p.argv, d)
	}
}

// measureCall is measure for a command that has certainly run, such as one in a transaction.
func (s *Session) measureCall(spec *command.Spec, argv [][]byte, d time.Duration) {
	s.countCall(&s.meter.calls, spec, argv, d)
}

// countCall records a call in t.
func (s *Session) countCall(t *callCounts, spec *command.Spec, argv [][]byte, d time.Duration) {
	c := &s.ctx
	s.meter.count(t, spec, d, c.Failed)
	if c.Failed {
		if !c.ErrorCounted {
			s.meter.lane().countError(c.ErrorText)
		}
		s.failed(spec, c.ErrorText, c.Cause != command.CauseData)
	}
	s.noteSlow(spec, argv, d)
}

// countParked counts a call that was blocked and has now ended. Its error, if there was one,
// is counted already.
func (s *Session) countParked(p *parked) {
	s.meter.lane().countCall(p.spec, int64(p.spent))
	s.shown.ran.Add(1)
}

// noteSlow reports a finished command to the slow log if it took long.
func (s *Session) noteSlow(spec *command.Spec, argv [][]byte, d time.Duration) {
	if thr := s.e.slowMicros(); thr >= 0 && int64(d) >= thr*1000 && spec.Flags&command.SkipSlowlog == 0 {
		if !s.rule().original && s.terms.gates&gate.Loading != 0 {
			return // it is replayed from the append-only file
		}
		addr, name := s.Origin()
		s.e.slowlog.Add(s.ctx.Now, int64(d)/1000, monitor.Redact(spec, argv), addr, name)
	}
}

func (e *Engine) slowMicros() int64 {
	if e.slowlog == nil {
		return -1
	}
	return e.slowlog.ThresholdMicros()
}

// publishCounts lets INFO and CLIENT LIST see the commands so far.
func (s *Session) publishCounts() {
	m := &s.meter
	if spec := m.calls.spec; spec != nil {
		s.shown.lastCmd.Store(spec)
	}
	if m.commands != 0 {
		s.shown.ran.Store(s.shown.ran.Load() + m.commands) // no other goroutine writes it
	}
	if m.changes != 0 {
		s.pending.noteChanged()
	}

	if s.script != nil {
		s.script.foldCalls()
	}
	m.publish(&s.ctx)
}

// sampleHot samples the commands of a batch for hot keys, unless they are the dashboard's own.
func (s *Session) sampleHot(batch []planned) {
	if s.ctx.NoTouch { // Origin is too slow to ask of every client
		if _, name := s.Origin(); name == resp.DashboardName {
			s.meter.skipSamples()
			return
		}
	}
	s.meter.sampleHot(batch)
}

// countCost counts the command that has run for HOTKEYS. mark is where its reply begins.
func (s *Session) countCost(costs *hotkeys.Costs, argv [][]byte, mark replyMark, nanos int64) {
	costs.Add(s.ctx.Keys, argv, nanos, int64(commandSize(argv))+max(s.replies.since(mark), 0))
}
